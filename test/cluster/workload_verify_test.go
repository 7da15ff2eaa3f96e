package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// failOnAnomaly stops the test if the history has an anomaly.
func (w *workload) failOnAnomaly() {
	w.l.t.Helper()
	for kind, cases := range w.found() {
		w.l.t.Errorf("%s:\n%s", kind, strings.Join(cases, "\n"))
	}
	if w.l.t.Failed() {
		w.l.t.FailNow()
	}
}

func (w *workload) await(what string, cond func() bool) {
	w.l.t.Helper()
	w.l.await(what, func() bool {
		w.failOnAnomaly()
		return cond()
	})
}

// awaitProgress waits for a new acknowledgement in every partition, and a new commit.
func (w *workload) awaitProgress() {
	w.l.t.Helper()
	before := w.mark()
	for p := range int32(len(w.replicas)) {
		w.await(fmt.Sprintf("partition %d takes records", p), func() bool { return w.mark().ends[p] > before.ends[p] })
	}
	w.await("commits are taken", func() bool { return !w.commits || w.mark().committed > before.committed })
}

func (w *workload) awaitInSync() {
	w.l.t.Helper()
	for _, n := range w.l.Nodes {
		for p, replicas := range w.replicas {
			n.AwaitPartition(w.l.t, w.topic, int32(p), func(state brokertest.Partition) bool {
				return brokertest.InSync(state) && slices.Equal(state.Replicas, replicas)
			})
		}
	}
}

// readReplica reads a node's copy of a partition from offset 0 until it has reached end.
func (w *workload) readReplica(n *brokertest.Node, partition int32, end int64) (log []recordID) {
	w.l.t.Helper()
	by, c := fmt.Sprint("node ", n.ID), brokertest.Dial(w.l.t, n.Addr)
	defer c.NetConn.Close()
	for int64(len(log)) < end {
		from := int64(len(log))
		w.await(fmt.Sprintf("%s serves offset %d of partition %d", by, from, partition), func() bool {
			req := brokertest.FetchRequest(12, 0, w.topic, brokertest.FetchFrom{Partition: partition, Offset: from})
			log = append(log, w.readFetched(by, w.fetchReplica(c, req), from)...)
			return int64(len(log)) > from
		})
	}
	return log
}

// seal appends one last record with acks=all, which commits all before it, and returns the log end.
func (w *workload) seal(partition int32) (end int64) {
	id := recordID{Producer: 255, Guarantee: atLeastOnce}
	batch := brokertest.NewBatch(brokertest.Record{Key: []byte("seal"), Value: id.value(), Timestamp: time.Now().UnixMilli()}).Encode()
	w.await("the last record is taken", func() bool {
		leader := w.l.Node(w.l.Nodes[0].AwaitPartition(w.l.t, w.topic, partition, brokertest.InSync).Leader)
		req := brokertest.ProduceRequest(9, -1, w.topic, brokertest.Part{Partition: partition, Records: batch})
		p := leader.Request(w.l.t, req, 9).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		end = p.BaseOffset + 1
		return p.ErrorCode == 0
	})
	return end
}

// finishProducing stops the producers, and waits until all their records are acknowledged.
func (w *workload) finishProducing() {
	w.l.t.Helper()
	w.stopProducing()
	w.producing.Wait()
	ctx, cancel := context.WithTimeout(w.l.t.Context(), brokertest.Patience)
	defer cancel()
	for _, producer := range w.producers {
		w.l.check(producer.Flush(ctx))
	}
}

// verify stops the producers and checks the history against every replica. All nodes must be up.
func (w *workload) verify() {
	w.l.t.Helper()
	w.finishProducing()
	for p := range w.replicas {
		end := w.seal(int32(p))
		w.verifyReplicas(int32(p), end)
		for group, next := range w.consumed {
			w.await(fmt.Sprintf("%s reads all of partition %d", group, p), func() bool { return next[p].Load() >= end })
		}
	}
	w.failOnAnomaly()
	acked := w.mark().acked
	w.count("records acknowledged with acks=all", acked)
	w.l.t.Logf("no anomaly among %d records acknowledged with acks=all", acked)
}

func (w *workload) verifyReplicas(partition int32, end int64) {
	var logs [][]recordID
	for _, id := range w.replicas[partition] {
		if w.finishSparse == nil {
			logs = append(logs, w.readReplica(w.l.Node(id), partition, end))
			w.count("records read from replicas", int(end))
			continue
		}
		log := w.readSparse(w.l.Node(id), partition, end)
		w.finishSparse(fmt.Sprint("node ", id), partition, log)
		w.count("records read from replicas", len(log))
		w.count("records that replicas had removed by "+w.removal, int(end)-len(log))
	}
	if logs != nil {
		w.finish(partition, logs...)
	}
}
