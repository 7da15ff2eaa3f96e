package lab

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// Partition is a topic with one partition on all three nodes of a lab.
type Partition struct {
	*Lab
	Topic bt.Topic
}

// NewPartition returns a partition whose replicas all hold the record "first". configs alternates names and values.
func (l *Lab) NewPartition(leader *bt.Node, configs ...string) Partition {
	l.T.Helper()
	all := map[string]string{"min.insync.replicas": "2"}
	for pair := range slices.Chunk(configs, 2) {
		all[pair[0]] = pair[1]
	}
	others := l.Others(leader)
	p := Partition{l, l.NewTopic(l.T, all, []int32{leader.ID, others[0].ID, others[1].ID})}
	p.Write(leader, "first")
	return p
}

func (p Partition) ProduceRequest(acks int16, value string) *kmsg.ProduceRequest {
	batch := bt.NewBatch(bt.Values(time.Now().UnixMilli(), value)...)
	req := bt.ProduceRequest(9, acks, p.Topic, bt.Part{Records: batch.Encode()})
	req.TimeoutMillis = 60_000
	return req
}

func (p Partition) Produce(n *bt.Node, acks int16, value string) error {
	return p.ErrorOf(n.Request(p.T, p.ProduceRequest(acks, value), 9))
}

func (Partition) ErrorOf(resp kmsg.Response) error {
	if offsets, ok := resp.(*kmsg.ListOffsetsResponse); ok {
		return kerr.ErrorForCode(offsets.Topics[0].Partitions[0].ErrorCode)
	}
	return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

// Write produces with acks=all to a node that leads or is about to.
func (p Partition) Write(n *bt.Node, value string) {
	p.T.Helper()
	p.Await("the record is taken", func() bool { return p.Produce(n, -1, value) == nil })
}

// Values returns what a node serves, separated by blanks.
func (p Partition) Values(n *bt.Node) string {
	var values []string
	for {
		req := bt.FetchRequest(12, 0, p.Topic, bt.FetchFrom{Offset: int64(len(values))})
		batches, err := bt.DecodeBatches(n.Request(p.T, req, 12).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
		p.Check(err)
		if len(batches) == 0 {
			return strings.Join(values, " ")
		}
		for _, batch := range batches {
			for _, r := range batch.Records {
				values = append(values, string(r.Value))
			}
		}
	}
}

// AwaitEverywhere waits until all replicas are in sync and serve exactly these values.
func (p Partition) AwaitEverywhere(want string) {
	p.T.Helper()
	for _, n := range p.Nodes {
		n.AwaitPartition(p.T, p.Topic, 0, bt.InSync)
		p.Await(fmt.Sprintf("node %d serves %q", n.ID, want), func() bool {
			got := p.Values(n)
			if !strings.HasPrefix(want, got) {
				p.T.Fatalf("node %d serves %q, want %q", n.ID, got, want)
			}
			return got == want
		})
	}
}

// AwaitSuccessor waits until a node other than old leads.
func (p Partition) AwaitSuccessor(old *bt.Node) *bt.Node {
	p.T.Helper()
	began := time.Now()
	state := p.Others(old)[0].AwaitPartition(p.T, p.Topic, 0,
		func(s bt.Partition) bool { return s.Leader >= 0 && s.Leader != old.ID })
	p.T.Logf("another node leads after %v", time.Since(began).Round(time.Millisecond))
	return p.Node(state.Leader)
}

// ForBothRoles calls f with a node that is not the controller, and then with the controller.
func (l *Lab) ForBothRoles(f func(*bt.Node)) {
	l.StartAll()
	f(l.Others(l.Controller(l.T, l.Nodes[0]))[0])
	l.StartAll()
	f(l.Controller(l.T, l.Nodes[0]))
}

var errLeaderless = errors.New("the partition has no leader")

func (p Partition) CurrentLeader() *bt.Node {
	return p.Node(p.Nodes[0].Metadata(p.T, p.Topic.Name).Topics[0].Partitions[0].Leader)
}

// Offer makes one attempt to write a record of the given size at whichever node leads. Its bytes are random, since a broker that is
// short of space compresses what it can at once.
func (p Partition) Offer(acks int16, bytes int) error {
	leader := p.CurrentLeader()
	if leader == nil {
		return errLeaderless
	}

	value := make([]byte, bytes)
	_, _ = rand.Read(value) // It never fails.
	req := p.ProduceRequest(acks, string(value))
	req.TimeoutMillis = 1000
	return p.ErrorOf(leader.Request(p.T, req, 9))
}

// FillWithRecords writes until the disks of the given nodes are full. If too few replicas are left it goes on with acks=1, so the
// log ends with records that are not committed.
func (p Partition) FillWithRecords(bytes int, nodes ...*bt.Node) {
	p.T.Helper()
	p.Await("the disks are full", func() bool {
		for range 20 {
			err := p.Offer(-1, bytes)
			if errors.Is(err, kerr.NotEnoughReplicas) {
				err = p.Offer(1, bytes)
			}
			if err != nil {
				break
			}
		}
		return !slices.ContainsFunc(nodes, func(n *bt.Node) bool { return !p.SpaceLow(n) })
	})
}

func (p Partition) AwaitISR(size int) {
	p.T.Helper()
	p.Nodes[0].AwaitPartition(p.T, p.Topic, 0, func(state bt.Partition) bool { return len(state.ISR) == size })
}

func (p Partition) SetConfig(name, value string) {
	p.T.Helper()
	p.Await(name+" is set", func() bool {
		resp := p.Nodes[0].Request(p.T, bt.AlterTopicRequest(p.Topic.Name, bt.Change(name, 0, &value)), 1)
		return resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode == 0
	})
}

// DeleteCommittedRequest deletes the records below the high watermark of partition 0.
func DeleteCommittedRequest(topic bt.Topic) *kmsg.DeleteRecordsRequest {
	return &kmsg.DeleteRecordsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: topic.Name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}},
	}}
}

func (p Partition) DeleteCommitted() {
	p.T.Helper()
	req := DeleteCommittedRequest(p.Topic)
	p.Await("the records are deleted", func() bool {
		leader := p.CurrentLeader()
		return leader != nil && leader.Request(p.T, req, 2).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
}
