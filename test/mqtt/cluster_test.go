package mqtt

import (
	"maps"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// startCluster runs three nodes. Node 1 leads the server's topics and node 2 follows, so node 3 has no replica.
func startCluster(t *testing.T, withoutListener int32) *bt.Cluster {
	t.Parallel()
	c := bt.NewCluster(t, 3, "min.insync.replicas=1")
	for _, n := range c.Others(c.Node(withoutListener)) {
		maps.Copy(n.Settings, settings())
	}
	c.Start(t)
	for name, policy := range map[string]string{"mqtt": "delete", "mqtt.sessions": "compact", "mqtt.retained": "compact"} {
		spec := bt.NewTopicSpec(name, -1, map[string]string{"cleanup.policy": policy})
		spec.ReplicationFactor, spec.ReplicaAssignment = -1, []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}}
		created := c.Node(1).Request(t, bt.CreateTopicsRequest(false, spec), 7).(*kmsg.CreateTopicsResponse)
		if code := created.Topics[0].ErrorCode; code != 0 {
			t.Fatalf("create %s: error %d", name, code)
		}
	}
	return c
}

func TestSessionIsFoundAfterItsNodeDies(t *testing.T) {
	cluster := startCluster(t, 2)
	first, third := on(t, cluster.Node(1).Broker), on(t, cluster.Node(3).Broker)
	device, once := persistent(v5, "device"), message("once", "x", 2)
	old := third.connect(device, newSession).Subscribe("a", 1)
	moved := first.connect(device, oldSession)
	third.disconnected(old, "8e")
	send(moved, once).Expect("50 0001")

	live, worker := third.client(v3).Subscribe("a", 1), third.client(v3).Subscribe("$share/g/a", 1)
	wills := third.client(v3).Subscribe("will", 0)
	first.client(v3).Subscribe("$share/g/a", 1)
	first.connect(withWill(packet.Connect{Version: v5, KeepAlive: 1}, "will"), newSession)
	c := third.client(v3).Publish(retained("r", "x"))
	third.publishRange(c, "a", 0, 1000)
	send(c, message("a", "1000", 1))
	cluster.Node(1).Kill(t)
	c.Expect("40 0001")
	third.publishRange(c, "a", 1001, 2000)

	third.expectRange(live, "a", 0, 2000)
	back := third.connect(device, oldSession)
	third.expectRange(back, "a", 0, 2000)
	back.Publish(once)
	third.equal((&fixture{T: t, broker: cluster.Node(2).Broker}).stored("mqtt", "once"), "x")
	for seen := map[string]bool{}; len(seen) < 2000; {
		p := worker.Expect("a *")
		seen[string(p.Payload)] = true
		worker.Ack(packet.TypePuback, p.ID)
	}
	third.client(v3).Subscribe("r", 1).Expect("r x q1 retain")
	wills.Expect("will gone q0")
}

func TestFrozenNodeGivesUpItsSessions(t *testing.T) {
	bt.Long(t)
	cluster := startCluster(t, 0)
	first, third := on(t, cluster.Node(1).Broker), on(t, cluster.Node(3).Broker)
	device := persistent(v5, "device")
	old, c := first.connect(device, newSession).Subscribe("a", 1), third.client(v3)
	cluster.Node(1).Pause(t)
	third.publishRange(c, "a", 0, 100)
	moved := third.connect(device, oldSession)
	third.expectRange(moved, "a", 0, 100)
	cluster.Node(1).Resume(t)
	for old.Next().First != 0 {
	}
	third.nothingMore(moved, "a")
}

func TestClientsOfOtherNodesRideOutRestarts(t *testing.T) {
	bt.Long(t)
	t.Parallel()
	cluster := bt.StartCluster(t, 3, "millrace.mqtt.listeners=127.0.0.1:0", "num.partitions=3")
	next, present := 0, newSession
	for round := range 6 {
		victim := cluster.Nodes[round%3]
		a, b := on(t, cluster.Others(victim)[0].Broker), on(t, cluster.Others(victim)[1].Broker)
		c, s := a.client(v3), b.connect(persistent(v3, "s"), present).Subscribe("a", 1)
		for i := 0; i < 3 || victim.Alive(); i, next = i+1, next+500 {
			if pid := victim.Pid; i == 1 {
				time.AfterFunc(time.Millisecond, func() { syscall.Kill(pid, []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM}[round%2]) })
			}
			a.publishRange(c, "a", next, next+500)
			b.expectRange(s, "a", next, next+500)
		}
		s.Disconnect()
		present = oldSession
		victim.Restart(t)
		for name, partitions := range map[string]int32{"mqtt": 3, "mqtt.sessions": 1, "mqtt.retained": 1} {
			for i := range partitions {
				victim.AwaitPartition(t, bt.Topic{Name: name}, i, bt.InSync)
			}
		}
	}
}
