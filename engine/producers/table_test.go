package producers

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/txnindex"
)

// testShard feeds a table as a shard does, under a budget of 1,000 states.
type testShard struct {
	Table
	index txnindex.Index
	next  int64
}

func (s *testShard) Shrink(remove func(*Table) int) { remove(&s.Table) }
func (*testShard) Leads() bool                      { return true }

func newTestShard() *testShard {
	s, budget := new(testShard), NewBudget(1000*producerBytes(1, false), time.Minute, 1)
	dir := NewDirectory(Options{Budget: budget, Evicted: new(atomic.Int64), Shards: func() []Shard { return []Shard{s} }})
	budget.Join(dir)
	s.index.Reset()
	s.Reset(dir, Home{Transactions: &s.index, CheckpointBytes: new(atomic.Int64)})
	return s
}

func (s *testShard) submit(h model.AppendHeader) {
	h.BaseOffset, h.LastOffset = s.next, s.next
	s.next++
	a := logstate.Append{Header: &h, Now: 1, Pending: true, Submitted: true}
	if h.Kind == model.KindControl {
		a.Stored = ondisk.AppendMarker(nil, h, false)
	}
	logstate.Set{&s.index, &s.Table}.Note(a)
}

func transactional(producer int64) *model.AppendHeader {
	return &model.AppendHeader{Kind: model.KindData, Flags: model.FlagTransactional, ProducerID: producer}
}

func TestTicketEndsWithAMarkerOrItsLeaderEpoch(t *testing.T) {
	s := newTestShard()
	f := func(name string, ticket *Ticket, want error) {
		t.Helper()
		if err := s.CheckTransaction(transactional(1), ticket, Leadership{Epoch: 3}); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
	ticket := s.Ticket(3)
	f("a fresh ticket", &ticket, nil)
	f("no ticket", nil, ErrNotEnrolled)
	f("an earlier leader epoch", new(s.Ticket(2)), ErrNotEnrolled)
	f("another shard", new(newTestShard().Ticket(3)), ErrNotEnrolled)

	s.submit((&Marker{ProducerID: 2}).Header())
	f("after the marker of another producer", &ticket, nil)
	s.submit((&Marker{ProducerID: 1}).Header())
	f("after its own marker", &ticket, ErrNotEnrolled)
}

func TestCheckpointLeavesOutPendingBatches(t *testing.T) {
	s := newTestShard()
	s.submit(model.AppendHeader{ProducerID: 1})
	s.submit(model.AppendHeader{ProducerID: 1, BaseSequence: 1, LastSequence: 1})
	for _, published := range []int{1, 2} {
		s.Confirm(int64(published))
		var c logstate.Checkpoint
		s.Checkpoint(&c)
		if saved, err := ParseInherited(c.Packed); err != nil || len(saved) != 1 || len(saved[0].batches) != published {
			t.Errorf("with %d published batches, the checkpoint has %x: %v", published, c.Packed, err)
		}
	}
}

func TestFloodOfProducersLeavesNoMemoryBehind(t *testing.T) {
	s := newTestShard()
	budget := s.budget
	s.submit(*transactional(0))
	for id := range int64(999) {
		s.submit(model.AppendHeader{ProducerID: 1 + id})
	}
	s.Confirm(s.next)
	if n := cap(s.journal); n > 2*journalOwned {
		t.Errorf("the table keeps room to undo %d appends", n)
	}

	budget.MakeRoom(time.Hour.Milliseconds())
	if budget.Evicting() || s.byID[0] == nil || s.byID[1] != nil {
		t.Errorf("%d states are left, the oldest of producer %d", len(s.byID), s.head.id)
	}
	if n := len(s.dropped); n != 0 {
		t.Errorf("%d states that were never stored wait for their deletion", n)
	}

	budget.Leave(s.dir)
	if bytes, tables := budget.Metrics.Bytes.Load(), budget.tables.Load(); bytes != 0 || tables != 0 {
		t.Errorf("%d bytes and %d tables are still counted", bytes, tables)
	}
}
