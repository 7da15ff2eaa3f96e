package brokertest

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Request sends one request on a connection of its own, which suits polling a node that restarts.
func (n *Node) Request(t testing.TB, req kmsg.Request, version int16) kmsg.Response {
	t.Helper()
	nc, err := net.DialTimeout("tcp", n.Addr, Patience)
	if err != nil {
		t.Fatalf("node %d: %v", n.ID, err)
	}
	defer nc.Close()
	return (&Conn{NetConn: nc, t: t}).Request(req, version)
}

// Metadata returns this node's view of the brokers and of the named topics.
func (n *Node) Metadata(t testing.TB, topics ...string) *kmsg.MetadataResponse {
	t.Helper()
	return n.Request(t, MetadataRequest(topics...), 12).(*kmsg.MetadataResponse)
}

// Partition is a node's view of one partition.
type Partition = kmsg.MetadataResponseTopicPartition

// AwaitPartition waits until this node knows the partition and cond holds for it. A nil cond always holds.
func (n *Node) AwaitPartition(t testing.TB, topic Topic, partition int32, cond func(Partition) bool) (p Partition) {
	t.Helper()
	reached := false
	defer func() {
		if !reached {
			t.Logf("last seen: %+v", p)
		}
	}()
	poll(t, fmt.Sprintf("node %d sees the awaited state of %s-%d", n.ID, topic.Name, partition), func() bool {
		all := n.Metadata(t, topic.Name).Topics[0].Partitions
		if i := slices.IndexFunc(all, func(p Partition) bool { return p.Partition == partition }); i >= 0 {
			p = all[i]
			reached = cond == nil || cond(p)
		}
		return reached
	})
	return p
}

// InSync reports whether a partition has a leader and all its replicas are in sync.
func InSync(p Partition) bool { return p.Leader >= 0 && len(p.ISR) == len(p.Replicas) }

// Controller waits until the given node names a running node as the controller, which is the Raft leader, and returns it.
func (c *Cluster) Controller(t testing.TB, asked *Node) (controller *Node) {
	t.Helper()
	poll(t, "there is a controller", func() bool {
		controller = c.Node(asked.Metadata(t).ControllerID)
		return controller != nil && controller.Alive()
	})
	return controller
}

// NewTopic creates a topic with one partition for each list of replicas, the first of which leads, and waits until every
// running node knows it. No node may be paused or cut off.
func (c *Cluster) NewTopic(t testing.TB, configs map[string]string, replicas ...[]int32) Topic {
	t.Helper()
	spec := NewTopicSpec(FreshName("cases"), -1, configs)
	spec.ReplicationFactor = -1
	for i, ids := range replicas {
		spec.ReplicaAssignment = append(spec.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: ids})
	}
	req := CreateTopicsRequest(false, spec)
	req.TimeoutMillis = int32(Patience.Milliseconds())
	running := slices.DeleteFunc(c.Others(), func(n *Node) bool { return !n.Alive() })
	created := running[0].Request(t, req, 7).(*kmsg.CreateTopicsResponse).Topics[0]
	if created.ErrorCode != 0 {
		t.Fatalf("create a topic on %v: error %d", replicas, created.ErrorCode)
	}
	topic := Topic{Name: spec.Topic, ID: created.TopicID}
	for _, n := range running {
		n.AwaitPartition(t, topic, 0, nil)
	}
	return topic
}

// poll is Eventually at a slower pace, for conditions that cost a connection.
func poll(t testing.TB, what string, cond func() bool) {
	t.Helper()
	Eventually(t, what, func() bool {
		if cond() {
			return true
		}
		time.Sleep(20 * time.Millisecond)
		return false
	})
}
