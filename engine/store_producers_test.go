package engine

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/producers"
)

// stateBytes is what a producer with one batch is charged.
const stateBytes = 152

// budgeted is a broker's stores under one producers.Budget, with a clock that moves only when told to.
type budgeted struct {
	*testing.T
	disk   *disktest.Disk
	now    atomic.Int64
	budget *producers.Budget
	stores []*testStore
	nextID int64
	log    logText
}

func newBudgeted(t *testing.T, states int64, dirs ...string) *budgeted {
	b := &budgeted{T: t, disk: disktest.New(1), nextID: 1000}
	b.now.Store(1e9)
	b.open(states, dirs...)
	return b
}

func (b *budgeted) open(states int64, dirs ...string) {
	b.budget, b.stores = producers.NewBudget(states*stateBytes, time.Minute, len(dirs)), make([]*testStore, len(dirs))
	var opening sync.WaitGroup
	for i, dir := range dirs {
		opening.Go(func() {
			b.stores[i] = simStore(b.T, b.disk, func(o *Options) {
				o.Dir, o.Producers, o.Now = dir, b.budget, func() time.Time { return time.UnixMilli(b.now.Load()) }
				o.Logger = slog.New(slog.NewTextHandler(&b.log, nil))
			})
		})
	}
	opening.Wait()
}

func (b *budgeted) close() {
	for _, s := range b.stores {
		if err := s.Close(); err != nil {
			b.Fatal(err)
		}
	}
}

// pass moves the clock, and evicts as the evictor would.
func (b *budgeted) pass(d time.Duration) { b.budget.MakeRoom(b.now.Add(d.Milliseconds())) }

func producerAppend(id int64, sequence int32) *Append {
	return &Append{ExpectedEpoch: -1, Refusable: true,
		Header: model.AppendHeader{ProducerID: id, BaseSequence: sequence, LastSequence: sequence}}
}

func (b *budgeted) storeOf(sh *Shard) *testStore {
	if sh.store == b.stores[0].Store {
		return b.stores[0]
	}
	return b.stores[1]
}

func (b *budgeted) submit(sh *Shard, a *Append) (*Append, error) {
	if err := sh.Submit(a, batchOf(1, 16, 1)); err != nil {
		return nil, err
	}
	return a, b.storeOf(sh).sink.wait(b, 1)[0].Err
}

func (b *budgeted) send(sh *Shard, id int64, sequence int32) (*Append, error) {
	return b.submit(sh, producerAppend(id, sequence))
}

// flood sends one batch for each of n new producers, and returns how many were accepted.
func (b *budgeted) flood(sh *Shard, n int) (accepted int) {
	for range n {
		b.nextID++
		if err := sh.Submit(producerAppend(b.nextID, 0), batchOf(1, 16, 1)); err == nil {
			accepted++
		} else if !errors.Is(err, ErrTooManyProducers) {
			b.Fatal(err)
		}
	}
	b.storeOf(sh).sink.wait(b, accepted)
	return accepted
}

// copyTo gives a follower one batch for each of n new producers.
func (b *budgeted) copyTo(sh *Shard, n int64) {
	var stored []byte
	var builder model.Builder
	for i := range n {
		b.nextID++
		h, base := producerAppend(b.nextID, 0).Header, sh.State().LogEnd+i
		h.Kind = model.KindData
		builder.Begin(make([]byte, 0, 256), sh.identity, &h, base)
		_ = batchOf(1, 16, 1).EncodeAppend(&builder, base)
		stored = append(stored, builder.Finish(&h)...)
	}
	if err := appendStored(sh, stored); err != nil {
		b.Fatal(err)
	}
}

func (b *budgeted) knows(sh *Shard, id int64) bool {
	return slices.ContainsFunc(sh.Producers(), func(p producers.Description) bool { return p.ID == id })
}

func (b *budgeted) wantPercent(from, to int64) {
	b.Helper()
	if used := b.budget.Metrics.Bytes.Load() * 100 / b.budget.Limit(); used < from || used > to {
		b.Fatalf("%d%% of the budget are used, want %d to %d", used, from, to)
	}
}

func TestD17LongestIdleProducersOfAllDirectoriesAreEvicted(t *testing.T) {
	b, ok := newBudgeted(t, 1000, "/a", "/b"), expect(t, nil)
	old, recent := b.stores[0].shard(1, ShardConfig{}), b.stores[1].shard(2, ShardConfig{})
	open := producerAppend(1, 0)
	open.Header.Flags, open.Ticket = model.FlagTransactional, new(old.Ticket())
	ok(b.submit(old, open))
	ok(b.send(old, 2, 0))
	ok(b.send(old, 3, 0))
	b.flood(old, 300)
	b.pass(time.Hour)
	b.flood(recent, 300)
	b.pass(time.Hour)
	ok(b.send(old, 2, 0)) // a retry
	b.flood(recent, 250)
	eventually(t, "the evictor is woken", func() bool { return !b.budget.Evicting() })
	b.pass(0)
	b.wantPercent(81, 83)
	if !b.knows(old, 1) || !b.knows(old, 2) || b.knows(old, 3) || len(recent.Producers()) != 550 {
		t.Fatalf("%d and %d producers, the oldest %+v", len(old.Producers()), len(recent.Producers()), old.Producers()[:3])
	}
	ok(b.send(old, 3, 7)) // An evicted producer goes on.
	if m := &b.budget.Metrics; m.EvictedInUse.Load() != 0 || m.States.Load() != int64(len(old.Producers())+550) {
		t.Errorf("%d states, %d evicted in use", m.States.Load(), m.EvictedInUse.Load())
	}
}

func TestD18NewProducersAreRefusedWhileAllAreInUse(t *testing.T) {
	b, ok, refused := newBudgeted(t, 1000, "/a"), expect(t, nil), expect(t, ErrTooManyProducers)
	flooded, quiet := b.stores[0].shard(1, ShardConfig{}), b.stores[0].shard(2, ShardConfig{})
	ok(b.send(flooded, 1, 0))
	b.pass(time.Hour)
	ok(b.send(flooded, 2, 0))
	b.flood(flooded, 860)
	b.pass(0)
	b.flood(flooded, 2000)
	b.pass(59 * time.Second)
	b.wantPercent(90, 90)
	refused(b.send(flooded, 1e6, 0))
	if a := ok(b.send(flooded, 2, 0)); !a.Duplicate || b.knows(flooded, 1) {
		t.Fatalf("the retry: %+v", a)
	}
	ok(b.send(flooded, 2, 1))
	ok(b.send(flooded, 1, 1)) // It was evicted, and is no newcomer.
	if n := b.flood(quiet, 100); n < 20 || n > 30 {
		t.Errorf("another partition takes %d producers, want half of the reserve", n)
	}
	own := producerAppend(1e6, 0)
	own.Refusable = false
	ok(b.submit(flooded, own))
	b.pass(time.Second)
	ok(b.send(flooded, 1e6+1, 0))
}

func TestD19FollowerThatCatchesUpDisplacesOnlyItsOwnProducers(t *testing.T) {
	b := newBudgeted(t, 1000, "/a")
	s := b.stores[0]
	led, steady, behind := s.shard(1, ShardConfig{}), s.shard(2, ShardConfig{}), s.shard(3, ShardConfig{})
	steady.Follow(0)
	behind.Follow(0)
	b.flood(led, 500)
	b.copyTo(steady, 100)
	for range 5 {
		b.copyTo(behind, 1000)
		b.wantPercent(92, 100)
	}
	b.pass(0)
	b.wantPercent(92, 94)
	if len(led.Producers()) != 500 || len(steady.Producers()) != 100 || b.budget.Metrics.EvictedInUse.Load() < 4600 {
		t.Fatalf("%d and %d producers", len(led.Producers()), len(steady.Producers()))
	}
	behind.Lead(1, Unreplicated)
	if a := expect(t, nil)(b.send(behind, b.nextID-200, 0)); !a.Duplicate {
		t.Errorf("a recent producer's retry at the new leader: %+v", a)
	}
}

func (b *budgeted) storedProducers() (n int) {
	for _, s := range b.stores {
		for _, sh := range s.all() {
			if err := s.index.ScanKind(producers.Key, sh.id, func(_, _ []byte) error { n++; return nil }); err != nil {
				b.Fatal(err)
			}
		}
	}
	return n
}

func TestD20StartLoadsTheMostRecentProducersThatFit(t *testing.T) {
	b, ok := newBudgeted(t, 10_000, "/a", "/b"), expect(t, nil)
	shards := func() (*Shard, *Shard) {
		return b.stores[0].shard(1, ShardConfig{}), b.stores[1].shard(2, ShardConfig{})
	}
	old, recent := shards()
	open := producerAppend(1, 0)
	open.Header.Flags, open.Ticket = model.FlagTransactional, new(old.Ticket())
	ok(b.submit(old, open))
	b.flood(old, 1500)
	b.pass(time.Second)
	b.flood(recent, 1500)
	b.pass(time.Second)
	ok(b.send(old, 1100, 1)) // Its id lies among those that are left.
	b.close()

	b.open(1000, "/a", "/b")
	old, recent = shards()
	b.wantPercent(94, 95)
	if len(old.Producers()) != 2 || !b.knows(old, 1) || !b.knows(old, 1100) || !b.knows(recent, b.nextID-900) {
		t.Fatalf("%d and %d producers", len(old.Producers()), len(recent.Producers()))
	}
	if stored, loaded := b.storedProducers(), b.budget.Metrics.States.Load(); int64(stored) != loaded {
		t.Errorf("%d states are stored and %d loaded", stored, loaded)
	}
	b.pass(time.Hour)
	ok(b.send(old, 1100, 2))
	b.close()
	b.open(10_000, "/a", "/b")
	b.wantPercent(7, 9)
}

func TestD20ReplayOfAWholeLogStaysWithinTheBudget(t *testing.T) {
	b := newBudgeted(t, 10_000, "/a")
	b.flood(b.stores[0].shard(1, ShardConfig{}), 3000)
	b.close()
	if err := b.disk.PebbleFS().RemoveAll("/a/" + indexstore.DirName); err != nil {
		t.Fatal(err)
	}
	b.open(500, "/a")
	b.wantPercent(92, 93)
	sh := b.stores[0].shard(1, ShardConfig{})
	if a := expect(t, nil)(b.send(sh, b.nextID-400, 0)); !a.Duplicate {
		t.Errorf("the retry of a recent producer: %+v", a)
	}
}

func TestD20ReplayKeepsTheRecentProducersOfEveryShard(t *testing.T) {
	const shards, recent = 6, 120
	b, lastID := newBudgeted(t, 20_000, "/a"), map[int]int64{}
	for i := range shards {
		b.flood(b.stores[0].shard(1+i, ShardConfig{}), 2000)
		lastID[1+i] = b.nextID
	}
	b.close()
	if err := b.disk.PebbleFS().RemoveAll("/a/" + indexstore.DirName); err != nil {
		t.Fatal(err)
	}
	b.open(1000, "/a")
	b.wantPercent(85, 99)
	for i, last := range lastID {
		if a := expect(t, nil)(b.send(b.stores[0].shard(i, ShardConfig{}), last-recent, 0)); !a.Duplicate {
			t.Errorf("shard %d has stored the retry of a recent producer again", i)
		}
	}
}

func TestD22StartCountsAndLogsTheStatesInUseThatItEvicts(t *testing.T) {
	b := newBudgeted(t, 10_000, "/a")
	sh := b.stores[0].shard(1, ShardConfig{})
	b.flood(sh, 300)
	b.pass(time.Hour)
	b.flood(sh, 1200)
	b.close()
	b.open(1000, "/a")
	m := &b.budget.Metrics
	if want := 1200 - m.States.Load(); want <= 0 || m.EvictedInUse.Load() != want || m.Evicted.Load() != want+300 {
		t.Errorf("%d states are loaded, %d evicted, and %d of those in use", m.States.Load(), m.Evicted.Load(), m.EvictedInUse.Load())
	}
	eventually(t, "a warning", func() bool { return b.log.has("in use were evicted") })
}

func TestD23ProducerInATransactionIsAdmittedToAFullBudget(t *testing.T) {
	b, ok := newBudgeted(t, 1000, "/a"), expect(t, nil)
	sh := b.stores[0].shard(1, ShardConfig{})
	b.flood(sh, 2000)
	for id := int64(1e6); id < 1e6+100; id++ {
		expect(t, ErrTooManyProducers)(b.send(sh, id, 0))
		a := producerAppend(id, 0)
		a.Header.Flags = model.FlagTransactional
		expect(t, ErrNotEnrolled)(b.submit(sh, a))
		a.Ticket = new(sh.Ticket())
		ok(b.submit(sh, a))
	}
	b.wantPercent(99, 101)
}

func TestProducersOfShardsOutOfUseAreNotCounted(t *testing.T) {
	b := newBudgeted(t, 1000, "/a", "/b")
	s := b.stores[0]
	dropped, reset, moved := s.shard(1, ShardConfig{}), s.shard(2, ShardConfig{}), s.shard(3, ShardConfig{})
	for _, sh := range []*Shard{dropped, reset, moved} {
		b.flood(sh, 100)
	}
	err := errors.Join(s.DropShards(dropped.id), reset.Reset(0), moved.Move(t.Context(), b.stores[1].Store, nil, new(MoveProgress)))
	if err != nil || len(dropped.producers.Describe())+len(moved.producers.Describe()) != 0 || len(moved.Producers()) != 100 {
		t.Fatalf("%v; the moved shard has %d producers", err, len(moved.Producers()))
	}
	b.wantPercent(10, 10)
	b.close()
	if m := &b.budget.Metrics; m.Bytes.Load() != 0 || m.States.Load() != 0 {
		t.Errorf("%d bytes and %d states are left", m.Bytes.Load(), m.States.Load())
	}
}

func TestManyNewProducersBringTheCheckpointForward(t *testing.T) {
	b := newBudgeted(t, 100_000, "/a")
	b.flood(b.stores[0].shard(1, ShardConfig{}), 1<<14)
	eventually(t, "a checkpoint", func() bool { return b.stores[0].metrics.Checkpoints.Load() > 0 })
}
