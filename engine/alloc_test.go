package engine

import (
	"errors"
	"testing"

	"millrace/engine/model"
	"millrace/engine/producers"
)

// plainSink hands back finished appends one by one without allocating.
type plainSink struct{ done chan *Append }

func (s *plainSink) Complete(done *Append, _ []*Shard) {
	for a := done; a != nil; {
		next := a.Next
		s.done <- a
		a = next
	}
}

func TestAppendDoesNotAllocate(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	for _, c := range []struct {
		name     string
		flush    int64
		producer bool
		journal  bool
	}{{"plain", 0, false, false}, {"idempotent", 0, true, false}, {"flush each", 1, true, false}, {"journal", 1, true, true}} {
		t.Run(c.name, func(t *testing.T) {
			o := testOptions(t, t.TempDir())
			if c.journal {
				o.JournalRoundMin = 1
			}
			s := openTest(t, o)
			sink := &plainSink{done: make(chan *Append, 64)}
			s.SetSinks([]Sink{sink})
			sh := s.shard(1, ShardConfig{FlushMessages: c.flush})
			sh.Watch(0)
			b := batchOf(100, 100, 1)
			if c.journal {
				b = batchOf(100, 16, 1)
			}
			a := appendOf(b)
			if c.producer {
				a.Header.ProducerID, a.Header.ProducerEpoch = 7, 0
			}
			run := func() {
				if c.producer {
					a.Header.BaseSequence = producers.NextSequence(a.Header.LastSequence, 1)
					a.Header.LastSequence = producers.NextSequence(a.Header.BaseSequence, 99)
				}
				if err := sh.Submit(a, b); err != nil {
					t.Fatal(err)
				}
				a = <-sink.done
				if a.Err != nil {
					t.Fatal(a.Err)
				}
			}
			for range 300 {
				run()
			}
			// The only allocation left is the occasional growth of the index, which has one entry per 64 KiB.
			if n := testing.AllocsPerRun(300, run); n >= 0.5 {
				t.Errorf("%v allocations an append", n)
			}
		})
	}
}

func TestReadDoesNotAllocate(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	s := openTest(t, testOptions(t, t.TempDir()))
	sh := s.shard(1, ShardConfig{})
	for i := range 200 {
		s.append(sh, batchOf(100, 100, int64(i)))
	}
	var sp Span
	if err := sh.Reader().ReadBlocking(&sp, 0, 1<<62, 1); err != nil {
		t.Fatal(err)
	}
	offset := int64(0)
	run := func() {
		err := sh.Reader().Read(&sp, offset, 1<<62, 100_000)
		if errors.Is(err, ErrNeedsLoad) || err == nil && !sp.Resident() { // the kernel may evict pages at any time
			err = sh.Reader().ReadLoaded(&sp, offset, 1<<62, 100_000)
		}
		if err != nil {
			t.Fatal(err)
		}
		var h model.AppendHeader
		if h.Parse(sp.Bytes(), sh.Identity()) != nil {
			t.Fatal("no append")
		}
		sp.EndBefore(offset + 200)
		offset = (offset + 777) % sh.State().LogEnd
		offset -= offset % 100
		sp.Release()
	}
	if n := testing.AllocsPerRun(1000, run); n != 0 {
		t.Errorf("%v allocations a read", n)
	}
	if n := testing.AllocsPerRun(1000, func() { sh.State(); s.Shard(sh.ID()) }); n != 0 {
		t.Errorf("%v allocations a look at the state", n)
	}
}
