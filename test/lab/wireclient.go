package lab

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func WithMinISR(n int) map[string]string {
	return map[string]string{"min.insync.replicas": fmt.Sprint(n)}
}

func OneRecord() *bt.Batch { return bt.NewBatch(bt.Values(time.Now().UnixMilli(), "v")...) }

// WireClient sends single requests about partition 0 of a topic to one node.
type WireClient struct {
	T     *testing.T
	Node  *bt.Node
	Topic bt.Topic
}

func (w WireClient) ProduceRequest(acks int16, b *bt.Batch) *kmsg.ProduceRequest {
	req := bt.ProduceRequest(12, acks, w.Topic, bt.Part{Records: b.Encode()})
	req.TimeoutMillis = 600_000
	return req
}

func ProducedPart(r kmsg.Response) kmsg.ProduceResponseTopicPartition {
	return r.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

func (w WireClient) Produce(acks int16, b *bt.Batch) kmsg.ProduceResponseTopicPartition {
	return ProducedPart(w.Node.Request(w.T, w.ProduceRequest(acks, b), 12))
}

// Commit appends a record with acks=all.
func (w WireClient) Commit() {
	w.T.Helper()
	bt.RequireCode(w.T, "Produce with acks=all", w.Produce(-1, OneRecord()).ErrorCode, bt.ErrNone)
}

// LongPoll builds a Fetch that outlasts the test unless something ends it.
func (w WireClient) LongPoll(offset int64, rack string) *kmsg.FetchRequest {
	req := bt.FetchRequest(16, 600_000, w.Topic, bt.FetchFrom{Offset: offset})
	req.Rack = rack
	return req
}

func FetchedPart(r kmsg.Response) kmsg.FetchResponseTopicPartition {
	return r.(*kmsg.FetchResponse).Topics[0].Partitions[0]
}

// FetchOutcome says whether a node has served a Fetch, refused it, or sent the client to another replica.
type FetchOutcome struct {
	ErrorCode        int16
	PreferredReplica int32 // -1 unless the client is sent elsewhere
	HasRecords       bool
}

// OutcomeOf summarizes the answer for one partition.
func OutcomeOf(p kmsg.FetchResponseTopicPartition) FetchOutcome {
	return FetchOutcome{ErrorCode: p.ErrorCode, PreferredReplica: p.PreferredReadReplica, HasRecords: len(p.RecordBatches) > 0}
}

// RequireOutcome stops the test at the first field in which got differs from want.
func RequireOutcome(t *testing.T, what string, got, want FetchOutcome) {
	t.Helper()
	bt.RequireCode(t, what, got.ErrorCode, want.ErrorCode)
	bt.Require(t, what+": the preferred replica", got.PreferredReplica, want.PreferredReplica)
	bt.Require(t, what+": whether it has records", got.HasRecords, want.HasRecords)
}

// Begin sends a request and returns a function that waits for the response.
func (w WireClient) Begin(req kmsg.Request) func() kmsg.Response {
	conn := w.Dial()
	correlation := conn.Send(req, req.GetVersion())
	return func() kmsg.Response { return conn.Receive(req, correlation) }
}

func (w WireClient) Dial() *bt.Conn { return bt.Dial(w.T, w.Node.Addr) }

// LogEnd returns the end of this node's replica, committed or not.
func (w WireClient) LogEnd() int64 {
	req := bt.ListOffsetsRequest(w.Topic, 0, -1)
	req.ReplicaID = -2
	return w.Node.Request(w.T, req, 9).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

func (w WireClient) AwaitLogEnd(end int64) {
	w.T.Helper()
	bt.Eventually(w.T, fmt.Sprint("the log ends at ", end), func() bool { return w.LogEnd() == end })
}

func (w WireClient) AwaitLeader(id int32) bt.Partition {
	w.T.Helper()
	return w.Node.AwaitPartition(w.T, w.Topic, 0, func(p bt.Partition) bool { return p.Leader == id })
}

// PartitionState is what a node reports of a partition's leadership.
type PartitionState struct {
	Leader      int32
	LeaderEpoch int32
	ISR         []int32
	ELR         []int32
}

// State asks the node with DescribeTopicPartitions.
func (w WireClient) State() PartitionState {
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: w.Topic.Name}}
	p := w.Node.Request(w.T, req, 0).(*kmsg.DescribeTopicPartitionsResponse).Topics[0].Partitions[0]
	return PartitionState{Leader: p.LeaderID, LeaderEpoch: p.LeaderEpoch, ISR: p.ISR, ELR: p.EligibleLeaderReplicas}
}

// EndOfEpoch asks the node with OffsetForLeaderEpoch where a leader epoch ends.
func (w WireClient) EndOfEpoch(epoch int32) kmsg.OffsetForLeaderEpochResponseTopicPartition {
	return w.Node.Request(w.T, bt.EpochRequest(w.Topic, 0, -1, epoch), 4).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
}
