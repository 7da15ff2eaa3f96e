package checker

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// firstBulkyProducer and those after it mix large records with the small ones.
const firstBulkyProducer = 200

// NewAlone creates a topic on a single broker. Its clients hardly rest, so that a kill finds their requests in flight.
func NewAlone(t *testing.T, b *bt.Broker, partitions int32, configs map[string]string) *Workload {
	l := &lab.Lab{Cluster: &bt.Cluster{Nodes: []*bt.Node{{Broker: b, ID: 1}}}, T: t, Speedup: 8}
	w := &Workload{History: newHistory(), Lab: l, Topic: b.NewTopic(t, partitions, configs),
		Replicas: slices.Repeat([][]int32{{1}}, int(partitions)), Consumed: map[string][]atomic.Int64{}}
	return w.open()
}

// StartBulkyProducer writes with acks=all to a partition that was added to the topic, or with 0 to all that it began with.
func (w *Workload) StartBulkyProducer(idempotent bool, added int32) {
	first := RecordID{Producer: firstBulkyProducer + uint8(len(w.Producers)), Guarantee: atLeastOnce}
	if idempotent {
		first.Guarantee = ExactlyOnce
	}
	w.startProducer(first, func(id RecordID) *kgo.Record { return &kgo.Record{Partition: added, Value: id.Value()} })
}

// StartCommits commits offsets without a member, and keeps asking the broker for them, for the latest offsets and for records.
func (w *Workload) StartCommits() {
	w.startCommitter(w.WhileOpen)
	w.startObserver(w.WhileOpen, w.Lab.Nodes[0])
}

// VerifyRetained is Verify for a topic that may lose any number of its oldest records. Its producers must be idempotent and finished.
func (w *Workload) VerifyRetained() {
	w.Lab.T.Helper()
	c := bt.Dial(w.Lab.T, w.Lab.Nodes[0].Addr)
	defer c.NetConn.Close()
	acked, stored := w.Mark(), 0
	for p := range acked.Ends {
		start := c.LogStart(w.Topic, p)
		records := c.Records(w.Topic, p, start)
		log := make([]RecordID, start) // The history stands in for what is gone.
		w.mu.Lock()
		for offset := range start {
			log[offset] = w.Seen[LogSlot{p, offset}].ID
		}
		w.mu.Unlock()
		for _, r := range records {
			log = append(log, w.readRecord("the broker", LogSlot{p, r.Offset}, r))
		}
		w.finish(p, log)
		stored += len(log)
	}
	w.FailOnAnomaly()
	bt.Want(w.Lab.T, "records ever stored", stored, acked.Acked)
}
