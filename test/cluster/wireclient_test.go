package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// newPatientCluster prepares three nodes that notice a killed node but never a paused or slow one.
func newPatientCluster(t *testing.T, settings ...string) *bt.Cluster {
	return bt.NewCluster(t, 3, append(settings, "broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000",
		"group.initial.rebalance.delay.ms=0")...)
}

// sees compares values, joined by spaces, with the expected text.
func sees(t *testing.T, what, want string, got ...any) {
	t.Helper()
	if text := fmt.Sprintln(got...); text != want+"\n" {
		t.Fatalf("%s: want %s, got %s", what, want, text)
	}
}

func withMinISR(n int) map[string]string {
	return map[string]string{"min.insync.replicas": fmt.Sprint(n)}
}

func oneRecord() *bt.Batch { return bt.NewBatch(bt.Values(time.Now().UnixMilli(), "v")...) }

// wireClient sends single requests about partition 0 of a topic to one node.
type wireClient struct {
	t     *testing.T
	node  *bt.Node
	topic bt.Topic
}

func (w wireClient) produceRequest(acks int16, b *bt.Batch) *kmsg.ProduceRequest {
	req := bt.ProduceRequest(12, acks, w.topic, bt.Part{Records: b.Encode()})
	req.TimeoutMillis = 600_000
	return req
}

func producedPart(r kmsg.Response) kmsg.ProduceResponseTopicPartition {
	return r.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

func (w wireClient) produce(acks int16, b *bt.Batch) kmsg.ProduceResponseTopicPartition {
	return producedPart(w.node.Request(w.t, w.produceRequest(acks, b), 12))
}

// commit appends a record with acks=all.
func (w wireClient) commit() {
	w.t.Helper()
	sees(w.t, "produce", "0", w.produce(-1, oneRecord()).ErrorCode)
}

// longPoll builds a Fetch that outlasts the test unless something ends it.
func (w wireClient) longPoll(offset int64, rack string) *kmsg.FetchRequest {
	req := bt.FetchRequest(16, 600_000, w.topic, bt.FetchFrom{Offset: offset})
	req.Rack = rack
	return req
}

func fetchedPart(r kmsg.Response) kmsg.FetchResponseTopicPartition {
	return r.(*kmsg.FetchResponse).Topics[0].Partitions[0]
}

// begin sends a request and returns a function that waits for the response.
func (w wireClient) begin(req kmsg.Request) func() kmsg.Response {
	conn := w.dial()
	correlation := conn.Send(req, req.GetVersion())
	return func() kmsg.Response { return conn.Receive(req, correlation) }
}

func (w wireClient) dial() *bt.Conn { return bt.Dial(w.t, w.node.Addr) }

// logEnd returns the end of this node's replica, committed or not.
func (w wireClient) logEnd() int64 {
	req := bt.ListOffsetsRequest(w.topic, 0, -1)
	req.ReplicaID = -2
	return w.node.Request(w.t, req, 9).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

func (w wireClient) awaitLogEnd(end int64) {
	w.t.Helper()
	bt.Eventually(w.t, fmt.Sprint("the log ends at ", end), func() bool { return w.logEnd() == end })
}

func (w wireClient) awaitLeader(id int32) bt.Partition {
	w.t.Helper()
	return w.node.AwaitPartition(w.t, w.topic, 0, func(p bt.Partition) bool { return p.Leader == id })
}

// state returns leader, leader epoch, ISR and ELR.
func (w wireClient) state() []any {
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: w.topic.Name}}
	p := w.node.Request(w.t, req, 0).(*kmsg.DescribeTopicPartitionsResponse).Topics[0].Partitions[0]
	return []any{p.LeaderID, p.LeaderEpoch, p.ISR, p.EligibleLeaderReplicas}
}

func (w wireClient) endOfEpoch(epoch int32) []any {
	p := w.node.Request(w.t, bt.EpochRequest(w.topic, 0, -1, epoch), 4).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
	return []any{p.ErrorCode, p.LeaderEpoch, p.EndOffset}
}
