package engine

import (
	"testing"
)

func TestSealedSegmentReturnsItsPreallocationAfterItsFsync(t *testing.T) {
	const size = 4 << 20
	f := func(name string, beforeRoll func(*testReplica)) {
		t.Run(name, func(t *testing.T) {
			r := newReplica(t, 1, ShardConfig{SegmentBytes: 1 << 30})
			r.Lead(0, Unreplicated)
			r.put(valueOfSize(size))
			r.s.preallocator.serve(r.active)
			beforeRoll(r)
			sealed := r.list.Load().active()
			before, _ := r.disk.Free("/data")
			released := func() bool {
				free, _ := r.disk.Free("/data")
				return free > before+size/2
			}

			roll(r.Shard)
			r.put("a=1")
			r.s.fileReaper.releaseTails()
			if released() && sealed.dirty() {
				t.Error("the file was truncated before its fsync")
			}

			r.must(r.s.Close())
			if !released() {
				t.Error("the preallocation stays")
			}
			r.open()
		})
	}
	f("in one run", func(*testReplica) {})
	f("after a restart", func(r *testReplica) {
		r.must(r.s.Close())
		r.open()
		r.Lead(1, Unreplicated)
	})
}

func TestBacklogOfANewReplicaCausesNoPreallocation(t *testing.T) {
	const backlog, live = 4 << 20, 512 << 10
	leader, r := newPair(t, ShardConfig{SegmentBytes: 1 << 30})
	leader.put(valueOfSize(backlog))
	r.ExpectBacklog(leader.State().LogEnd)
	r.catchUp(leader)

	leader.put(valueOfSize(live))
	r.catchUp(leader)
	s := r.list.Load().active()
	r.s.preallocator.serve(s)
	if tail := s.allocated.Load() - s.written.Load(); tail < live || tail > 2*live {
		t.Errorf("%d bytes are preallocated, want about %d", tail, live)
	}
}
