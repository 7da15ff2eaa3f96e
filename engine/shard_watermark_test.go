package engine

import (
	"context"
	"errors"
	"slices"
	"testing"

	"millrace/diskio/disktest"
)

// submitAll submits one record of producer 7 with acks=all, then one with acks=1, which must overtake it.
func (s *testStore) submitAll(sh *Shard, sequence int32) *Append {
	s.t.Helper()
	b := batchOf(1, 16, 50)
	a := appendOf(b)
	a.RequireHighWatermark = true
	a.Header.ProducerID, a.Header.ProducerEpoch, a.Header.BaseSequence, a.Header.LastSequence = 7, 0, sequence, sequence
	if err := submitPastMaintenance(sh, a, b); err != nil {
		s.t.Fatal(err)
	}
	if first := s.append(sh, batchOf(1, 16, 60)); first.RequireHighWatermark || first.Err != nil {
		s.t.Fatalf("answered above the high watermark: %+v", first)
	}
	return a
}

// wantCompleted checks that exactly these appends have completed, with err.
func (s *testStore) wantCompleted(err error, want ...*Append) {
	s.t.Helper()
	s.sink.mu.Lock()
	defer s.sink.mu.Unlock()
	if !slices.Equal(s.sink.done, want) {
		s.t.Fatalf("completed %v, want %v", s.sink.done, want)
	}
	s.sink.done = nil
	for _, a := range want {
		if !errors.Is(a.Err, err) {
			s.t.Fatalf("completed with %v, want %v", a.Err, err)
		}
	}
}

func TestAcksAllWaitsForHighWatermark(t *testing.T) {
	for _, flush := range []int64{0, 1} {
		s := openSimulated(t, disktest.New(1))
		sh := s.shard(0, ShardConfig{FlushMessages: flush})
		s.append(sh, batchOf(1, 16, 1))
		sh.SetReplicatedEnd(0)
		sh.Watch(0)
		first, second, retry := s.submitAll(sh, 0), s.submitAll(sh, 1), s.submitAll(sh, 0)
		st := sh.State()
		if st.HighWatermark != 1 || st.LastStable != 1 || st.LogEnd != 6 || s.sink.advanced[sh] != 0 {
			t.Fatalf("%+v, %d wake-ups", st, s.sink.advanced[sh])
		}
		var sp Span
		if err := sh.Reader().ReadBlocking(&sp, 1, st.HighWatermark, 1<<20); err != nil || sp.Len() != 0 {
			t.Errorf("read %d bytes above the high watermark: %v", sp.Len(), err)
		}
		if offset, _, _, found, err := sh.Reader().OffsetForTimestamp(0, 1050); found || err != nil {
			t.Errorf("found offset %d by time: %v", offset, err)
		}
		if offset, _, _, _, err := sh.Reader().MaxTimestamp(0); offset != 0 || err != nil {
			t.Errorf("largest timestamp at offset %d: %v", offset, err)
		}
		sh.SetReplicatedEnd(3)
		s.wantCompleted(nil, first, retry)
		sh.SetReplicatedEnd(Unreplicated)
		s.wantCompleted(nil, second)
		if st := sh.State(); st.HighWatermark != 6 || s.sink.advanced[sh] != 2 {
			t.Errorf("%+v, %d wake-ups", st, s.sink.advanced[sh])
		}
	}
}

func TestWaitingAppendIsAlwaysAnswered(t *testing.T) {
	f := func(name string, want error, event func(*testStore, *Shard) error) {
		t.Run(name, func(t *testing.T) {
			s := openSimulated(t, disktest.New(1))
			sh := s.shard(0, ShardConfig{})
			sh.SetReplicatedEnd(0)
			a := s.submitAll(sh, 0)
			if err := event(s, sh); err != nil {
				t.Fatal(err)
			}
			s.wantCompleted(want, a)
		})
	}
	f("new leader", ErrNotLeader, func(_ *testStore, sh *Shard) error { sh.Follow(1); return nil })
	f("new epoch", nil, func(_ *testStore, sh *Shard) error { sh.Lead(1, 0); sh.SetReplicatedEnd(2); return nil })
	f("truncation", ErrFencedEpoch, func(_ *testStore, sh *Shard) error { return sh.Truncate(0) })
	f("deletion", ErrShardDeleted, func(s *testStore, sh *Shard) error { return s.DropShards(sh.id) })
	f("close", ErrClosed, func(s *testStore, _ *Shard) error { return s.Close() })
	f("timeout", context.DeadlineExceeded, func(s *testStore, sh *Shard) error {
		s.submitAll(sh, 1)
		sh.FailWaiting(context.DeadlineExceeded, func(a *Append) bool { return a.BaseOffset == 0 })
		return nil
	})
	f("move", nil, func(s *testStore, sh *Shard) error {
		to := openSimulated(t, disktest.New(2))
		to.SetSinks([]Sink{s.loopList()[0].sink})
		err := sh.Move(context.Background(), to.Store, nil, new(MoveProgress))
		if err == nil && to.Shard(sh.id).State().HighWatermark != 0 {
			return errors.New("the move raised the high watermark")
		}
		sh.SetReplicatedEnd(2)
		return err
	})
}

func TestUnreplicatedRecordsStayUncommitted(t *testing.T) {
	disk := disktest.New(1)
	s := openSimulated(t, disk)
	sh := s.shard(0, ShardConfig{})
	keepNothing := sh.Config()
	keepNothing.RetentionBytes = 0
	sh.SetConfig(&keepNothing)
	check := func(after string, err error) {
		t.Helper()
		if st := sh.State(); err != nil || st.LogStart > 1 || st.HighWatermark != 1 || st.LogEnd != 2 {
			t.Fatalf("after %s: %+v, %v", after, st, err)
		}
	}
	sh.SetReplicatedEnd(2)
	s.append(sh, batchOf(1, 16, 1))
	s.append(sh, batchOf(1, 16, 2))
	err := sh.Truncate(1)
	s.append(sh, batchOf(1, 16, 3))
	check("a truncation", err)
	check("retention", sh.retain(0, false))
	check("a stop", s.Close())
	// A start that never ensures the shard still checkpoints it.
	s = openSimulated(t, disk)
	if err := errors.Join(s.checkpointer.checkpointAll(s.all()), s.Close()); err != nil {
		t.Fatal(err)
	}
	sh, err = openSimulated(t, disk).EnsureShard(sh.id, ShardSpec{Replicated: true})
	check("a restart", err)
}
