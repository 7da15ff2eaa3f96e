package checker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// FailOnAnomaly stops the test if the history has an anomaly.
func (w *Workload) FailOnAnomaly() {
	w.Lab.T.Helper()
	for kind, cases := range w.Found() {
		w.Lab.T.Errorf("%s:\n%s", kind, strings.Join(cases, "\n"))
	}
	if w.Lab.T.Failed() {
		w.Lab.T.FailNow()
	}
}

func (w *Workload) Await(what string, cond func() bool) {
	w.Lab.T.Helper()
	w.Lab.Await(what, func() bool {
		w.FailOnAnomaly()
		return cond()
	})
}

// AwaitProgress waits for a new acknowledgement in every partition, and a new commit.
func (w *Workload) AwaitProgress() {
	w.Lab.T.Helper()
	before := w.Mark()
	for p := range int32(len(w.Replicas)) {
		w.Await(fmt.Sprintf("partition %d takes records", p), func() bool { return w.Mark().Ends[p] > before.Ends[p] })
	}
	w.Await("commits are taken", func() bool { return !w.commits || w.Mark().committed > before.committed })
}

func (w *Workload) AwaitInSync() {
	w.Lab.T.Helper()
	for _, n := range w.Lab.Nodes {
		for p, replicas := range w.Replicas {
			n.AwaitPartition(w.Lab.T, w.Topic, int32(p), func(state brokertest.Partition) bool {
				return brokertest.InSync(state) && slices.Equal(state.Replicas, replicas)
			})
		}
	}
}

// ReadReplica reads a node's copy of a partition from offset 0 until it has reached end.
func (w *Workload) ReadReplica(n *brokertest.Node, partition int32, end int64) (log []RecordID) {
	w.Lab.T.Helper()
	by, c := fmt.Sprint("node ", n.ID), brokertest.Dial(w.Lab.T, n.Addr)
	defer c.NetConn.Close()
	for int64(len(log)) < end {
		from := int64(len(log))
		w.Await(fmt.Sprintf("%s serves offset %d of partition %d", by, from, partition), func() bool {
			req := brokertest.FetchRequest(12, 0, w.Topic, brokertest.FetchFrom{Partition: partition, Offset: from})
			log = append(log, w.readFetched(by, w.fetchReplica(c, req), from)...)
			return int64(len(log)) > from
		})
	}
	return log
}

const sealKey = "seal"

// Seal appends one last record with acks=all, which commits all before it, and returns the log end.
func (w *Workload) Seal(partition int32) (end int64) {
	id := RecordID{Producer: 255, Guarantee: atLeastOnce}
	batch := brokertest.NewBatch(brokertest.Record{Key: []byte(sealKey), Value: id.Value(), Timestamp: time.Now().UnixMilli()}).Encode()
	w.Await("the last record is taken", func() bool {
		leader := w.Lab.Node(w.Lab.Nodes[0].AwaitPartition(w.Lab.T, w.Topic, partition, brokertest.InSync).Leader)
		req := brokertest.ProduceRequest(9, -1, w.Topic, brokertest.Part{Partition: partition, Records: batch})
		p := leader.Request(w.Lab.T, req, 9).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		end = p.BaseOffset + 1
		return p.ErrorCode == 0
	})
	return end
}

// FinishProducing stops the producers, and waits until all their records are acknowledged.
func (w *Workload) FinishProducing() {
	w.Lab.T.Helper()
	w.StopProducing()
	w.Producing.Wait()
	ctx, cancel := context.WithTimeout(w.Lab.T.Context(), brokertest.Patience)
	defer cancel()
	for _, producer := range w.Producers {
		w.Lab.Check(producer.Flush(ctx))
	}
}

// Verify stops the producers and checks the history against every replica. All nodes must be up.
func (w *Workload) Verify() {
	w.Lab.T.Helper()
	w.FinishProducing()
	for p := range w.Replicas {
		end := w.Seal(int32(p))
		w.VerifyReplicas(int32(p), end)
		for group, next := range w.Consumed {
			for at := next[p].Load(); at < end; at = next[p].Load() { // With tiny fetches it may take minutes in all.
				w.Await(fmt.Sprintf("%s reads on in partition %d", group, p), func() bool { return next[p].Load() >= min(end, at+100) })
			}
		}
	}
	w.FailOnAnomaly()
	acked := w.Mark().Acked
	w.Count("records acknowledged with acks=all", acked)
	w.Lab.T.Logf("no anomaly among %d records acknowledged with acks=all", acked)
}

func (w *Workload) VerifyReplicas(partition int32, end int64) {
	var logs [][]RecordID
	for _, id := range w.Replicas[partition] {
		searches := w.searchReplica(w.Lab.Node(id), partition, end)
		if w.finishSparse == nil {
			logs = append(logs, w.ReadReplica(w.Lab.Node(id), partition, end)[:end])
			w.Count("records read from replicas", int(end))
			w.checkSearches(append(searches, w.searched()...), partition, end, func(int64) bool { return true })
			continue
		}
		log := w.readSparse(w.Lab.Node(id), partition, end)
		w.checkSearches(searches, partition, end, func(offset int64) bool { _, kept := log[offset]; return kept })
		w.finishSparse(fmt.Sprint("node ", id), partition, log)
		w.Count("records read from replicas", len(log))
		w.Count("records that replicas had removed by "+w.removal, int(end)-len(log))
	}
	if logs != nil {
		w.finish(partition, logs...)
	}
}
