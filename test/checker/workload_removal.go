package checker

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

const OneDay = 24 * time.Hour

// StartTrimmed runs a topic whose oldest records are constantly deleted, by DeleteRecords and by an ever shorter retention.
func StartTrimmed(l *lab.Lab, with func(map[string]string) map[string]string) *Workload {
	w := NewWorkload(l, 1, with(map[string]string{"retention.ms": "-1", "segment.ms": "2000", "message.timestamp.type": "CreateTime"}))
	w.finishSparse, w.removal = w.finishTrimmed, "deletion"
	w.startProducer(RecordID{Guarantee: atLeastOnce}, func(id RecordID) *kgo.Record {
		return &kgo.Record{Value: id.Value(), Timestamp: time.UnixMilli(id.day() * OneDay.Milliseconds())}
	})
	client := w.Client()
	lab.RepeatUntilDone(w.WhileProducing, &w.Producing, time.Second, func() {
		ctx, cancel := context.WithTimeout(w.WhileProducing, lab.BeyondSession)
		defer cancel()
		if rand.IntN(2) == 0 {
			w.deleteRecords(ctx, client)
		} else {
			w.shortenRetention(ctx, kadm.NewClient(client))
		}
	})
	for _, n := range l.Nodes {
		w.watchLogStarts(n)
	}
	return w
}

// deleteRecords skips partition 0, which only retention trims.
func (w *Workload) deleteRecords(ctx context.Context, client *kgo.Client) {
	partition := 1 + rand.Int32N(int32(len(w.Replicas)-1))
	below := LogSlot{partition, max(0, w.Mark().Ends[partition]-rand.Int64N(100))}
	w.allowDeletion(below)
	epoch := w.healthyEpoch(ctx, client, partition)
	resp, err := kadm.NewClient(client).DeleteRecords(ctx,
		kadm.Offsets{w.Topic.Name: {partition: {Topic: w.Topic.Name, Partition: partition, At: below.Offset}}})
	// As in Kafka, only live replicas are waited for. Below min.insync.replicas, one that is down may lead later.
	if p, ok := resp.Lookup(w.Topic.Name, partition); err == nil && ok && p.Err == nil &&
		epoch >= 0 && epoch == w.healthyEpoch(ctx, client, partition) {
		w.deleted(below)
		w.Count("DeleteRecords acknowledged", 1)
	}
}

// healthyEpoch returns the leader epoch of a partition that has two in-sync replicas, or -1.
func (w *Workload) healthyEpoch(ctx context.Context, client *kgo.Client, partition int32) int32 {
	if resp, err := brokertest.MetadataRequest(w.Topic.Name).RequestWith(ctx, client); err == nil {
		for _, p := range resp.Topics[0].Partitions {
			if p.Partition == partition && p.Leader >= 0 && len(p.ISR) >= 2 {
				return p.LeaderEpoch
			}
		}
	}
	return -1
}

// shortenRetention puts the retention limit at noon, further from every record's timestamp than any clock error.
func (w *Workload) shortenRetention(ctx context.Context, admin *kadm.Client) {
	day := RecordID{Number: uint32(w.Mark().Acked)}.day() - rand.Int64N(10)
	w.allowExpiry(day)
	retention := fmt.Sprint(time.Now().UnixMilli() - day*OneDay.Milliseconds() - OneDay.Milliseconds()/2)
	resp, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: &retention}}, w.Topic.Name)
	if err == nil && len(resp) == 1 && resp[0].Err == nil {
		w.Count("changes of retention.ms acknowledged", 1)
	}
}

func (w *Workload) watchLogStarts(n *brokertest.Node) {
	by, node := fmt.Sprint("node ", n.ID), w.Direct(n)
	lab.RepeatUntilDone(w.WhileOpen, &w.Reading, w.Lab.Paced(300*time.Millisecond), func() {
		before := w.Mark()
		resp, err := w.listOffsetsRequest(-2).RequestWith(w.WhileOpen, node)
		if err != nil {
			return
		}
		for _, p := range resp.Topics[0].Partitions {
			if p.ErrorCode != 0 {
				continue
			}
			w.listedEarliest(by, LogSlot{p.Partition, p.Offset})
			if deleted := before.deletedBelow[p.Partition]; p.Offset < deleted && w.Lab.UpToDate(n) {
				w.reportStale("earliest fell back", "%s starts partition %d at %d after a deletion below %d",
					by, p.Partition, p.Offset, deleted)
			}
		}
	})
}

// StartCompacted runs a topic that is compacted every few seconds, and soon drops its tombstones.
func StartCompacted(l *lab.Lab, with func(map[string]string) map[string]string) *Workload {
	w := NewWorkload(l, 1, with(map[string]string{
		"cleanup.policy":            "compact",
		"segment.ms":                "5000",
		"min.cleanable.dirty.ratio": "0.1",
		"delete.retention.ms":       "1000",
	}))
	w.finishSparse, w.removal = w.finishCompacted, "compaction"
	w.startProducer(RecordID{Guarantee: ExactlyOnce}, func(id RecordID) *kgo.Record {
		r := &kgo.Record{Key: fmt.Append(nil, id.key()), Value: id.Value()}
		if id.tombstone() {
			r.Value, r.Headers = nil, []kgo.RecordHeader{{Key: "value", Value: r.Value}}
		}
		return r
	})
	return w
}

// readSparse reads a node's replica of a partition until two passes agree, since records may be deleted during a pass.
func (w *Workload) readSparse(n *brokertest.Node, partition int32, end int64) (log sparseLog) {
	c := brokertest.Dial(w.Lab.T, n.Addr)
	defer c.NetConn.Close()
	w.Await(fmt.Sprintf("node %d serves partition %d of %s up to %d", n.ID, partition, w.Topic.Name, end), func() bool {
		previous := log
		log = w.tryReadSparse(fmt.Sprint("node ", n.ID), c, partition, end)
		return log != nil && maps.Equal(log, previous)
	})
	return log
}

func (w *Workload) tryReadSparse(by string, c *brokertest.Conn, partition int32, end int64) sparseLog {
	earliest := brokertest.ListOffsetsRequest(w.Topic, partition, -2)
	earliest.ReplicaID = -2 // so that a follower answers too
	log := sparseLog{}
	for next := c.Request(earliest, 7).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset; next < end; {
		from := next
		p := w.fetchReplica(c, brokertest.FetchRequest(12, 0, w.Topic, brokertest.FetchFrom{Partition: partition, Offset: from}))
		for _, batch := range w.decode(by, partition, p.HighWatermark, p.RecordBatches) {
			for _, r := range batch.Records {
				if r.Offset >= from {
					log[r.Offset] = w.readRecord(by, LogSlot{partition, r.Offset}, r)
				}
			}
			next = max(next, batch.BaseOffset+int64(batch.LastOffsetDelta)+1)
		}
		if next == from {
			return nil
		}
	}
	return log
}
