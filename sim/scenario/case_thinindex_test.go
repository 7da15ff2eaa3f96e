//go:build sim

package scenario

import (
	"strings"
	"testing"
	"time"

	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// writeStrides appends 100 records, each by itself, which span several entries of the sparse index.
func writeStrides(w lab.WireClient) {
	for range 100 {
		bt.Want(w.T, "error code", w.Produce(1, bt.BatchOf(strings.Repeat("v", 5000))).ErrorCode, bt.ErrNone)
	}
}

func wantIndexWhole(w lab.WireClient) {
	for offset := w.LogEnd() - 10; offset > 1; offset -= 10 {
		bt.Want(w.T, "error code", w.Dial().Fetch(w.Topic, 0, offset).ErrorCode, bt.ErrNone)
	}
	if strings.Contains(w.Node.Log(), "segment index is wrong") {
		w.T.Error("the broker reports damage, and there is none")
	}
}

func TestIndexIsWholeAfterAKillThatFollowsACheckpoint(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.Set("millrace.cache.bytes", "0")
		s.Set("log.retention.check.interval.ms", "50")
		s.StartAlone()
		n := s.Nodes[0]
		w := lab.WireClient{T: s.T, Node: n, Topic: s.NewTopic(s.T, map[string]string{"segment.ms": "10000"}, []int32{n.ID})}
		w.Commit()
		time.Sleep(11 * time.Second)
		kernel.SetCalm(true)
		writeStrides(w)
		time.Sleep(2 * time.Second) // The indexer stores these entries, and its next round comes after the kill.
		writeStrides(w)
		n.Request(s.T, bt.DeleteRecordsRequest(w.Topic, 0, 1), 2) // The removal of a segment needs a checkpoint.
		s.Await("the first segment is gone", func() bool { return len(segmentsOfTopic(n, w.Topic.ID)) == 1 })
		s.kill(n)
		s.StartAlone()
		wantIndexWhole(w)
	})
}
