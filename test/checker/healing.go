package checker

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// healingRoundsMax is how many restarts may pass until self-healing has replaced a node.
const healingRoundsMax = 30

// CrashUntilReplaced kills and starts a node, each time after a pause that must be shorter than the delay of self-healing, until it
// has no replicas. A throttle keeps it from catching up. It stays down in the end.
func (m *Moving) CrashUntilReplaced(n *brokertest.Node, pause time.Duration) {
	m.T.Helper()
	var replicas []string
	for i := range m.Partitions() {
		replicas = append(replicas, fmt.Sprintf("%d:%d", i, n.ID))
	}
	m.set(kmsg.ConfigResourceTypeTopic, m.Topic, "follower.replication.throttled.replicas", strings.Join(replicas, ","))
	m.set(kmsg.ConfigResourceTypeBroker, "", "follower.replication.throttled.rate", "1")

	n.Kill(m.T)
	m.repeatUntilReplaced(n, func() {
		time.Sleep(pause)
		n.Restart(m.T)
		time.Sleep(pause)
		n.Kill(m.T)
	})
}

// RollUntilReplaced stops a node, and then restarts whichever node is the controller, with a pause that must be shorter than the
// delay of self-healing, until the stopped node has no replicas.
func (m *Moving) RollUntilReplaced(lost *brokertest.Node, pause time.Duration) {
	m.T.Helper()
	lost.Stop(m.T) // It passes its vote on, so the quorum can spare another node.
	m.repeatUntilReplaced(lost, func() {
		controller := m.Controller(m.T, m.Others(lost)[0])
		controller.Stop(m.T)
		controller.Restart(m.T)
		time.Sleep(pause)
	})
}

func (m *Moving) repeatUntilReplaced(n *brokertest.Node, round func()) {
	m.T.Helper()
	rounds := 0
	for ; m.On(n) > 0; rounds++ {
		if rounds == healingRoundsMax {
			m.T.Fatalf("node %d still has replicas after %d restarts: %s", n.ID, rounds, m.Placement())
		}
		round()
	}
	m.T.Logf("node %d was replaced after %d restarts", n.ID, rounds)
}

func (m *Moving) set(kind kmsg.ConfigResourceType, owner, name, value string) {
	m.T.Helper()
	req := brokertest.AlterTopicRequest(owner, brokertest.Change(name, int8(kmsg.IncrementalAlterConfigOpSet), &value))
	req.Resources[0].ResourceType = kind
	resp := m.Nodes[0].Request(m.T, req, 1).(*kmsg.IncrementalAlterConfigsResponse)
	m.Check(kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}
