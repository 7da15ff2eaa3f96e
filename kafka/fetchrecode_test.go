package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine"
	"millrace/kafka/errcode"
	"millrace/node/work"
)

// A shard forgets an aborted transaction with its records. A piece that outlives them would be sent without it, and be taken for committed.
func TestPieceIsNotServedOnceTheLogHasLostItsRecords(t *testing.T) {
	for name, lose := range map[string]func(*engine.Shard) error{
		"deleted":   func(sh *engine.Shard) error { _, err := sh.DeleteRecords(1); return err },
		"truncated": func(sh *engine.Shard) error { return sh.Truncate(0) },
	} {
		t.Run(name, func(t *testing.T) {
			n := newNetworkTest(t)
			h := n.handlerTest
			sh := n.s.node.Replica(n.create("t", 2), 0)
			for partition := range int32(2) {
				produce := produceOneRecord("t", 1)
				produce.Topics[0].Partitions[0].Partition = partition
				n.send(produce)
				n.receive(1)
			}
			equal(h, "naming a codec", h.replace(topicKind, "t", "compression.type", "lz4"), errcode.None)
			req := fetchOften("t", 1, 0)
			req.IsolationLevel = 1
			equal(h, "the first fetch has records", len(n.fetch(req).Topics[0].Partitions[0].RecordBatches) > 0, true)

			// Partition 1 has no piece yet, so the fetch waits for a worker after it has resolved both.
			release := n.hold(work.Busy)
			second := req.Topics[0].Partitions[0]
			second.Partition = 1
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, second)
			n.send(req)
			for poll := time.Tick(time.Millisecond); n.s.node.Work.Loads()[work.Busy].Waiting == 0; <-poll {
			}
			err := lose(sh)
			release()
			equal(h, "losing the records", err, nil)

			resp := kmsg.FetchResponse{Version: req.Version}
			equal(h, "decoding", resp.ReadFrom(n.receive(1)[5:]), nil)
			equal(h, "bytes of lost records", len(resp.Topics[0].Partitions[0].RecordBatches), 0)
			equal(h, "the other partition has records", len(resp.Topics[0].Partitions[1].RecordBatches) > 0, true)
		})
	}
}
