package mqtt

import (
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// startApart runs three nodes. Node 1 and the given followers have the sessions, and only node 2 the messages.
func startApart(t *testing.T, followers ...int32) (c *bt.Cluster, first, third *fixture) {
	bt.Long(t)
	t.Parallel()
	c = bt.NewCluster(t, 3, "min.insync.replicas=1")
	for _, n := range c.Nodes {
		maps.Copy(n.Settings, settings())
	}
	c.Start(t)
	quorum := kmsg.NewPtrDescribeQuorumRequest()
	partitions := make([]kmsg.DescribeQuorumRequestTopicPartition, 1)
	quorum.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: partitions}}
	bt.Eventually(t, "there are three voters", func() bool {
		topics := c.Node(1).Request(t, quorum, 1).(*kmsg.DescribeQuorumResponse).Topics
		return len(topics) == 1 && len(topics[0].Partitions[0].CurrentVoters) == 3
	})
	tables := append([]int32{1}, followers...)
	for name, replicas := range map[string][]int32{"mqtt": {2}, "mqtt.sessions": tables, "mqtt.retained": tables} {
		spec := bt.NewTopicSpec(name, -1, nil)
		spec.ReplicationFactor, spec.ReplicaAssignment = -1, []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}
		created := c.Node(1).Request(t, bt.CreateTopicsRequest(false, spec), 7).(*kmsg.CreateTopicsResponse)
		if code := created.Topics[0].ErrorCode; code != 0 {
			t.Fatalf("create %s: error %d", name, code)
		}
	}
	return c, on(t, c.Node(1).Broker), on(t, c.Node(3).Broker)
}

// reconnect repeats a CONNECT until it is accepted.
func (f *fixture) reconnect(p packet.Connect) (c *bt.MQTT) {
	bt.Eventually(f, "the client is accepted", func() bool {
		c = f.connect(p)
		answer := c.Next()
		return answer.First == packet.TypeConnack && answer.Body[1] == 0
	})
	return c
}

func TestThawedNodeDoesNotStoreQoS2Again(t *testing.T) {
	cluster, first, third := startApart(t)
	device, once := persistent(v5, "device"), message("a", "once", 2)
	old := third.connect(device, newSession)
	cluster.Node(2).Stop(t)
	send(old, once).Ping() // answered when the message has been stuck for a while
	cluster.Node(3).Pause(t)
	cluster.Node(2).Restart(t)
	first.reconnect(device).Publish(once)
	cluster.Node(3).Resume(t)
	for old.Next().First != 0 {
	}
	for range 2 { // once on each event loop
		third.reconnect(device).Publish(message("b", "later", 1))
	}
	first.equal(on(t, cluster.Node(2).Broker).stored("mqtt", "a"), "once")
}

// After an early PUBCOMP and a crash, the next equal message with that identifier would be dropped as a repeat.
func TestPubcompWaitsForTheSession(t *testing.T) {
	cluster, _, third := startApart(t)
	c, ahead := third.connect(persistent(v5, "device"), newSession), message("a", "ahead", 0)
	send(c, message("a", "once", 2)).Expect("50 0001")
	cluster.Node(1).Pause(t)
	c.Send(packet.AppendAck(ahead.Append(nil, v5), v5, packet.TypePubrel, 1, packet.Success))
	c.SetReadDeadline(time.Now().Add(time.Second / 2))
	if n, _ := c.Read(make([]byte, 1)); n > 0 {
		t.Fatal("PUBREL was answered without the coordinator")
	}
	cluster.Node(1).Resume(t)
	c.Expect("70 0001")
}

func TestQoS2IsNotStoredAgainAfterItsNameMoves(t *testing.T) {
	f := own(t)
	device, claimed, rehashed := persistent(v5, "device"), message("claimed", "once", 2), message("a", "once", 2)
	rehashed.ID = 2
	send(send(f.connect(device, newSession), claimed), rehashed).Expect("50 0001", "50 0002")
	f.restart(f.broker.Kill) // before the session has noted that they are stored
	f.broker.CreateTopic(t, "claim", 1, map[string]string{"mqtt.topics": "claimed"})
	conn, _ := f.kafka("mqtt")
	grown := []kmsg.CreatePartitionsRequestTopic{{Topic: "mqtt", Count: 3}}
	conn.Request(&kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, Topics: grown}, 2)
	watcher := f.client(v3).Subscribe("#", 0)
	f.connect(device, oldSession).Publish(claimed, rehashed)
	f.nothingMore(watcher, "a")
	f.equal(f.stored("mqtt", "a")+f.stored("claim", "claimed"), "once")
}

func TestThawedCoordinatorDoesNotPublishAStaleWill(t *testing.T) {
	cluster, first, third := startApart(t, 3)
	device := persistent(v5, "device")
	old, other := third.connect(withWill(device, "state"), newSession), first.client(v5)
	cluster.Node(2).Stop(t)
	old.Disconnect(byte(packet.DisconnectWithWill))
	send(other, message("a", "x", 1)).Ping() // by now the will is stuck as well
	cluster.Node(1).Pause(t)
	cluster.Node(2).Restart(t)
	third.reconnect(device).Publish(message("state", "back", 1))
	cluster.Node(1).Resume(t)
	for other.Next().First != 0 {
	}
	for range 2 { // once on each event loop
		first.reconnect(device).Publish(message("b", "later", 1))
	}
	first.equal(on(t, cluster.Node(2).Broker).stored("mqtt", "state"), "gone; back")
}
