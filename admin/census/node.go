package census

import (
	"millrace/internal/escape"
	"millrace/meta/cluster"
	"millrace/mqtt"
	"millrace/netio"
	"millrace/node"
	"millrace/perf/diagnosis"
)

// RaftLeader returns the node id of the Raft leader, or cluster.NoLeader if none is known.
func RaftLeader(n *node.Node) int32 {
	if id := n.ControllerID(); id != n.ID || n.Raft.IsLeader() {
		return id
	}
	return cluster.NoLeader
}

// LoopTotals returns the load of each event loop, of Kafka and then of MQTT.
func LoopTotals(kafka *netio.Metrics, devices *mqtt.Server) (loops []diagnosis.Loop) {
	add := func(protocol string, m *netio.Metrics) {
		for i := range m.Loops {
			load := m.Loops[i].Load()
			loops = append(loops, diagnosis.Loop{
				Protocol: protocol, Index: i, BusySeconds: load.Busy.Seconds(), Connections: load.Connections,
				BusiestFraction: load.BusiestFraction,
				BusiestUser:     escape.ID(load.BusiestUser), BusiestClient: escape.ID(load.BusiestClient),
			})
		}
	}
	add("kafka", kafka)
	if m := devices.Metrics().Net; m != nil {
		add("mqtt", m)
	}
	return loops
}
