package fetchsession

import (
	"errors"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"millrace/engine/model"
)

func TestEpochsKeepBothSidesInStep(t *testing.T) {
	c := NewCache(10, 1<<20)
	s := c.Create(0, true, 1, "")
	mustFail := func(id, epoch int32, ids bool, want error) {
		t.Helper()
		if got, err := c.Continue(0, id, epoch, ids); !errors.Is(err, want) {
			t.Fatalf("session %d epoch %d: %v %v, want %v", id, epoch, got, err, want)
		}
	}
	mustGo := func(epoch int32) {
		t.Helper()
		got, err := c.Continue(0, s.ID, epoch, true)
		if err != nil || got != s {
			t.Fatalf("epoch %d: %v", epoch, err)
		}
		got.Unlock()
	}
	mustFail(0, 5, true, ErrNotFound)
	mustFail(s.ID, 1, false, ErrTopicID)
	mustFail(s.ID, 2, true, ErrInvalidEpoch)
	mustGo(1)
	mustFail(s.ID, 1, true, ErrInvalidEpoch)
	mustGo(2)
	s.epoch = math.MaxInt32
	mustGo(math.MaxInt32)
	mustGo(1)
	c.Close(s.ID)
	mustFail(s.ID, 2, true, ErrNotFound)
}

func TestSlotsAreBoundedAndIdleOnesGiveWay(t *testing.T) {
	c := NewCache(2, 1<<20)
	a, b := c.Create(0, true, 1, ""), c.Create(1000, true, 1, "")
	if a == nil || b == nil || c.Create(idleMillis, true, 1, "") != nil {
		t.Fatal("a third session must wait until one has been idle")
	}
	if c.Create(idleMillis+1, true, 1, "") == nil || c.Len() != 2 || c.Evicted() != 1 {
		t.Fatalf("the idle session keeps its slot: %d sessions, %d evicted", c.Len(), c.Evicted())
	}
	if _, err := c.Continue(0, a.ID, 1, true); !errors.Is(err, ErrNotFound) {
		t.Fatalf("the evicted session answers %v", err)
	}
}

func TestAbandonedSessionsMakeRoomForPartitions(t *testing.T) {
	c := NewCache(10, 2*bytesOf(2))
	for range 2 {
		s := c.Create(0, true, 2, "")
		s.Put(nil, model.TopicID{}, 0, 0, 1, -1, -1)
		s.Put(nil, model.TopicID{}, 1, 0, 1, -1, -1)
	}
	if c.Create(idleMillis, true, 1, "") != nil || c.Create(idleMillis+1, true, 9, "") != nil || c.Evicted() != 0 {
		t.Fatal("a session has displaced one that is in use, or although it can never fit")
	}
	if c.Create(idleMillis+1, true, 3, "") == nil || c.Evicted() != 2 {
		t.Errorf("%d sessions, %d evicted", c.Len(), c.Evicted())
	}
}

func TestChangedTellsOfNewsOnly(t *testing.T) {
	p := &Partition{sentHighWatermark: -1, sentLogStart: -1}
	step := func(want bool, code int16, bytes int, hw, start int64) {
		t.Helper()
		if got := p.Changed(code, bytes, hw, start); got != want {
			t.Fatalf("code %d bytes %d hw %d start %d: %v", code, bytes, hw, start, got)
		}
	}
	step(true, 0, 0, 5, 0)
	step(false, 0, 0, 5, 0)
	step(true, 0, 10, 5, 0)
	step(true, 0, 0, 6, 0)
	step(true, 0, 0, 6, 1)
	step(false, 0, 0, 6, 1)
	step(true, 3, 0, 6, 1)
	step(true, 3, 0, 6, 1)
	step(true, 0, 0, 6, 1)
}

func TestServedPartitionsGoToTheEnd(t *testing.T) {
	s := NewCache(1, 1<<20).Create(0, false, 1, "")
	for i := range int32(4) {
		s.Put([]byte("t"), model.TopicID{}, i, 0, 1, -1, -1)
	}
	s.Put([]byte("t"), model.TopicID{}, 1, 7, 1, -1, -1)
	s.active()[0].Changed(0, 100, 1, 0)
	s.active()[1].Changed(0, 100, 1, 0)
	s.Rotate()
	s.Forget([]byte("t"), model.TopicID{}, 3)
	s.Forget([]byte("u"), model.TopicID{}, 3)
	var got []int32
	for _, p := range s.active() {
		got = append(got, p.Index)
	}
	if len(got) != 3 || got[0] != 2 || got[1] != 0 || got[2] != 1 || s.active()[2].FetchOffset != 7 {
		t.Fatalf("order %v", got)
	}
}

func TestRequestsTakeExactlyThePartitionsThatAreNotParked(t *testing.T) {
	r, c := rand.New(rand.NewPCG(1, 2)), NewCache(1, 1<<20)
	s, watcher := c.Create(0, true, 0, ""), 0
	known, parked := map[int32]*Partition{}, map[int32]bool{}
	for epoch := int32(1); epoch < 5000; epoch++ {
		if _, err := c.Continue(0, s.ID, epoch, true); err != nil || !s.Latest(epoch) || s.Latest(epoch-1) {
			t.Fatal(epoch, err)
		}
		switch i, step := r.Int32N(20), r.IntN(40); {
		case step < 12:
			known[i], parked[i] = s.Put(nil, model.TopicID{}, i, 0, 1, -1, -1), false
		case step < 15:
			s.Forget(nil, model.TopicID{}, i)
			delete(known, i)
		case step == 15:
			s.WakeAll()
			clear(parked)
		case step == 16:
			watcher++
			s.Park(watcher, nil)
			clear(parked)
		case known[i] == nil:
		case step < 22:
			s.Wake(known[i])
			parked[i] = false
		default:
			s.Park(watcher, []*Partition{known[i]})
			parked[i] = true
		}
		taken := map[int32]int{}
		for range 2 {
			for p := range s.Take {
				taken[p.Index]++
			}
		}
		for i := range int32(20) {
			if want := known[i] != nil && !parked[i]; want != (taken[i] == 1) || taken[i] > 1 || s.Len() != len(known) {
				t.Fatalf("epoch %d: partition %d was taken %d times; wanted: %v", epoch, i, taken[i], want)
			}
		}
		s.Unlock()
	}
}

func TestOneUserCannotKeepAllSessions(t *testing.T) {
	c := NewCache(10, 1<<20)
	for range 10 {
		c.Create(0, true, 1, "greedy")
	}
	got := 0
	for range 10 {
		if c.Create(0, true, 1, "other") != nil {
			got++
		}
	}
	if got != 3 || c.Len() != 10 || c.Create(0, true, 1, "greedy") != nil {
		t.Errorf("another user gets %d of %d sessions", got, c.Len())
	}
}

func TestAbandonedSessionsLeaveRoomToGrow(t *testing.T) {
	c := NewCache(1_000_000, 1000*bytesOf(1))
	var s *Session
	for i := range int64(5000) {
		s = c.Create(i*1000, true, 1, "")
	}
	for i := range int32(1000) {
		if s.Put(nil, model.TopicID{}, i, 0, 1, -1, -1) == nil {
			t.Fatalf("no room for partition %d beside %d sessions", i, c.Len())
		}
	}
}

func TestForgottenPartitionsStayChargedUntilTheSessionEnds(t *testing.T) {
	c := NewCache(10, bytesOf(100))
	s := c.Create(0, true, 1, "")
	for round := range int32(3) {
		for i := range int32(100) {
			if s.Put(nil, model.TopicID{}, 100*round+i, 0, 1, -1, -1) == nil {
				t.Fatalf("round %d: no room for partition %d", round, i)
			}
		}
		for i := range int32(100) {
			s.Forget(nil, model.TopicID{}, 100*round+i)
		}
	}
	if c.Follows(s.ID) != 0 || c.Capacity() != 1 || c.Create(0, true, 1, "") != nil {
		t.Errorf("%d partitions, and room for %d sessions", c.Follows(s.ID), c.Capacity())
	}

	c.Close(s.ID)
	if c.bytes.Load() != 0 || len(c.usersByName) != 0 || c.Capacity() != 10 {
		t.Errorf("%d bytes and %d users are left, and room for %d sessions", c.bytes.Load(), len(c.usersByName), c.Capacity())
	}
}

// fullCache returns a cache whose budget is taken by sessions of a user each.
func fullCache(sessions int) (*Cache, []*Session) {
	c := NewCache(1_000_000, int64(sessions)*bytesOf(1))
	all := make([]*Session, sessions)
	for i := range all {
		all[i] = c.Create(0, true, 1, strconv.Itoa(i))
	}
	return c, all
}

func TestRefusalLooksAtOneSampleAndLaterOnesFindTheRest(t *testing.T) {
	const sessions = 100 * sampleSize
	c, all := fullCache(sessions)
	for _, s := range all[:sessions-1] {
		s.usedMillis.Store(idleMillis)
	}
	c.sessions.next = 0

	refusals := 0
	for refusals < sessions && c.Create(idleMillis+1, true, 1, "new") == nil {
		refusals++
	}
	if refusals != 99 || c.Evicted() != 1 || c.find(all[sessions-1].ID) != nil {
		t.Errorf("%d sessions are evicted after %d refusals", c.Evicted(), refusals)
	}
	if allocations := testing.AllocsPerRun(100, func() { c.Create(0, true, 1, "new") }); allocations > 0 {
		t.Errorf("a refusal allocates %v times", allocations)
	}
}

func TestUserWhoseSessionHasGrownIsFoundAmongMany(t *testing.T) {
	c, all := fullCache(10 * sampleSize)
	for _, s := range all[:10] {
		c.Close(s.ID)
	}
	grown := all[100]
	for i := int32(0); grown.Put(nil, model.TopicID{}, i, 0, 1, -1, -1) != nil; {
		i++
	}

	for range 10 {
		c.Create(0, true, 1, "new")
	}
	if c.Evicted() != 1 || c.find(grown.ID) != nil {
		t.Errorf("%d sessions are evicted", c.Evicted())
	}
}

func BenchmarkRefusal(b *testing.B) {
	for _, sessions := range []int{1000, 50_000} {
		b.Run(strconv.Itoa(sessions), func(b *testing.B) {
			c, _ := fullCache(sessions)
			for b.Loop() {
				if c.Create(0, true, 1, "new") != nil {
					b.Fatal("a session was created")
				}
			}
		})
	}
}
