package limits

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// With 270,000 bytes, partitionBudget has room for about 100 replicas.
const partitionBudget = "millrace.partitions.bytes.max"

func create(c *bt.Conn, name string, partitions int32, replicas int16) kmsg.CreateTopicsResponseTopic {
	spec := bt.NewTopicSpec(name, partitions, nil)
	spec.ReplicationFactor = replicas
	return c.Request(bt.CreateTopicsRequest(false, spec), 7).(*kmsg.CreateTopicsResponse).Topics[0]
}

func TestPartitionsHaveABudget(t *testing.T) {
	b := bt.Start(t, map[string]string{partitionBudget: "270000", "num.partitions": "50"})
	c := bt.Dial(t, b.Addr)
	if refused := create(c, "huge", 100_000, 1); refused.ErrorCode != 44 || !strings.Contains(*refused.ErrorMessage, partitionBudget) {
		t.Errorf("%+v", refused)
	}
	bt.Want(t, "a topic that fits", create(c, "fits", 80, 1).ErrorCode, bt.ErrNone)
	grow := &kmsg.CreatePartitionsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "fits", Count: 200}}}
	bt.Want(t, "more partitions", c.Request(grow, 3).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode, 44)
	auto := bt.MetadataRequest("auto")
	auto.AllowAutoTopicCreation = true
	c.Request(auto, 9)
	bt.Want(t, "an automatic topic", c.TopicExists("auto"), false)
	bt.Want(t, "refusals", b.Metric(t, `millrace_budget_refusals_total{budget="partitions"}`), 3)
	c.Request(bt.DeleteTopicsRequest("fits"), 5)
	bt.Want(t, "after a deletion", create(c, "again", 100, 1).ErrorCode, bt.ErrNone)
	bt.Want(t, "the topic that MQTT needs", create(c, "mqtt", 4, 1).ErrorCode, bt.ErrNone)

	b.Kill(t)
	b = bt.Start(t, map[string]string{partitionBudget: "70000", "log.dirs": b.DataDir})
	bt.Want(t, "a topic beyond a lowered budget", bt.Dial(t, b.Addr).TopicExists("again"), true)
}

func TestEachNodeGuardsItsOwnPartitionBudget(t *testing.T) {
	cluster := bt.NewCluster(t, 3)
	small := cluster.Node(3)
	small.Settings[partitionBudget] = "270000"
	cluster.Start(t)
	var created atomic.Int32
	var all sync.WaitGroup
	for _, n := range cluster.Others() {
		bt.Eventually(t, "three brokers", func() bool { return len(n.Metadata(t).Brokers) == 3 })
	}
	for _, n := range cluster.Others() {
		c := bt.Dial(t, n.Addr)
		all.Go(func() {
			if create(c, bt.FreshName("race"), 60, 3).ErrorCode == bt.ErrNone {
				created.Add(1)
			}
		})
	}
	all.Wait()
	bt.Want(t, "topics of which one fits", created.Load(), 1)

	replicas := make([][]int32, 60)
	for p := range replicas {
		replicas[p] = []int32{1}
	}
	topic := cluster.NewTopic(t, nil, replicas...)
	move := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic.Name}
	for p := range int32(len(replicas)) {
		move.Partitions = append(move.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: p, Replicas: []int32{3}})
	}
	req := &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 30_000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{move}}
	moved := cluster.Node(1).Request(t, req, 0).(*kmsg.AlterPartitionAssignmentsResponse).Topics[0].Partitions[0]
	if moved.ErrorCode != 44 || !strings.Contains(*moved.ErrorMessage, "node 3 has memory for") {
		t.Errorf("a move to the small node: %+v", moved)
	}
}
