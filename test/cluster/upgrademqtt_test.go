package cluster

import (
	"fmt"
	"os"
	"testing"

	"millrace/mqtt/packet"
	"millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// Whichever node is the preferred leader of mqtt.sessions, the order of the restarts has each release coordinate for the other.
func TestN62RollingUpgradeServesMQTTThroughout(t *testing.T) {
	released := os.Getenv("MILLRACE_TEST_RELEASED")
	if released == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name the last release: make test-upgrade")
	}
	// A node that is fenced for being slow drops its clients, and the probes do not reconnect.
	c := brokertest.NewCluster(t, 3, fmt.Sprint("num.partitions=", checker.MQTTPartitions),
		"millrace.net.loops=2", "broker.session.timeout.ms=60000")
	o, l := operated{t, c}, &lab.Lab{Cluster: c, T: t}
	for _, n := range c.Nodes {
		n.Binary, n.Settings["millrace.mqtt.listeners"] = released, checker.MQTTAddr(n)
	}
	l.StartAll()
	probes := c.NewTopic(t, nil, []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
	w := checker.StartMQTTLoad(l)
	check := func() {
		o.awaitOutput("cluster status --json", `"healthy": true`)
		o.cli(0, "topic elect --all")
		w.AwaitTraffic()
		probeEveryNode(t, c, probes)
	}
	roll := func(binary string, id int32) {
		n := c.Node(id)
		n.Stop(t)
		w.AwaitTraffic()
		n.Binary = binary
		n.Restart(t)
		check()
	}
	check()
	roll("", 1)
	roll("", 2)
	roll(released, 1)
	roll("", 3)
	roll("", 1)
	o.raiseLevel() // Coming from 0.2.0, the links change their protocol under load.
	check()
	roll("", 2)
	log := w.VerifyDeliveries()
	w.VerifyRetained(log)
	t.Logf("no anomaly among %d acknowledged messages and %d retained names", len(log.Slots), len(log.Retained))
}

// probeEveryNode checks that every node does its share of the work. Each takes a session over from its neighbour, receives the
// messages published through all nodes, and shows on its admin page a partition that another node leads.
func probeEveryNode(t *testing.T, c *brokertest.Cluster, topic brokertest.Topic) {
	t.Helper()
	connect := func(n *brokertest.Node, id string) *brokertest.MQTT {
		client := brokertest.DialMQTT(t, checker.MQTTAddr(n), packet.V311)
		client.Send(brokertest.MQTTConnect(packet.Connect{Version: packet.V311, ClientID: []byte(id), CleanStart: true})).Expect("20 0000")
		return client
	}
	var subscribers []*brokertest.MQTT
	for i, n := range c.Nodes {
		id := fmt.Sprint("probe-", n.ID)
		evicted := connect(c.Nodes[(i+1)%len(c.Nodes)], id)
		subscribers = append(subscribers, connect(n, id).Subscribe("$kafka/"+topic.Name+"/#", 0))
		evicted.Expect("closed")
	}
	for _, n := range c.Nodes {
		publisher := connect(n, "probe")
		for key := range 6 { // enough for every partition
			m := packet.Publish{
				Name:    fmt.Appendf(nil, "$kafka/%s/%d", topic.Name, key),
				Payload: []byte(brokertest.FreshName("probe")),
				QoS:     1,
				ID:      1,
			}
			publisher.Publish(m)
			for _, s := range subscribers {
				if got := s.Next(); string(got.Payload) != string(m.Payload) {
					t.Fatalf("%s delivered %s for the message %s to node %d", s.RemoteAddr(), got, m.Payload, n.ID)
				}
			}
		}
		publisher.Disconnect()
	}
	for i, n := range c.Nodes {
		subscribers[i].Disconnect()
		next := (i + 1) % len(c.Nodes)
		awaitOutput(t, adminCall(n, fmt.Sprintf("/api/records?topic=%s&partition=%d", topic.Name, next)),
			`"text":"probe`, fmt.Sprintf(`"source":%d,`, next+1))
	}
}
