package producers

import (
	"cmp"
	"math"
	"slices"
	"sync"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
)

// The index stores may hold far more producer states than fit, after an upgrade or with less memory. A start therefore reads
// them twice: a census of all stores finds the most recent that fit, and each shard then loads those and deletes the others.

// Rank orders states by their last activity. The offset separates those that one scan has stamped with the same time.
type Rank struct{ seen, offset int64 }

func lowestRank() Rank { return Rank{math.MinInt64, math.MinInt64} }

func (r Rank) compare(other Rank) int {
	return cmp.Or(cmp.Compare(r.seen, other.seen), cmp.Compare(r.offset, other.offset))
}

func (p *state) rank() Rank {
	r := Rank{p.seen, -1}
	if n := len(p.batches); n > 0 {
		r.offset = p.batches[n-1].lastOffset
	}
	if p.marker != nil {
		r.offset = max(r.offset, p.marker.offset)
	}
	return r
}

// producerCensus finds the rank above which the stored states fit.
type producerCensus struct {
	room int64

	mu      sync.Mutex
	ended   sync.Cond
	pending int // the stores that are still counting
	floor   Rank
	above   []countedProducer
	bytes   int64 // of above
	scratch state
}

type countedProducer struct {
	Rank
	bytes int64
}

func (c *producerCensus) init(room int64, stores int) {
	c.room, c.pending, c.floor, c.ended.L = room, stores, lowestRank(), &c.mu
}

// CountStored counts a stored state. One that is damaged is left for its shard to report.
func (b *Budget) CountStored(value []byte) {
	c := &b.census
	c.mu.Lock()
	defer c.mu.Unlock()
	p := &c.scratch
	if p.parse(value) != nil || p.rank().compare(c.floor) <= 0 {
		return
	}
	bytes := producerBytes(batchCapacity(len(p.batches)), p.marker != nil)
	c.above, c.bytes = append(c.above, countedProducer{p.rank(), bytes}), c.bytes+bytes
	if c.bytes/2 > c.room {
		c.raiseFloorLocked()
	}
}

func (c *producerCensus) raiseFloorLocked() {
	if c.bytes <= c.room {
		return
	}
	slices.SortFunc(c.above, func(a, b countedProducer) int { return a.compare(b.Rank) })
	n := 0
	for ; c.bytes > c.room; n++ {
		c.floor, c.bytes = c.above[n].Rank, c.bytes-c.above[n].bytes
	}
	c.above = slices.Delete(c.above, 0, n)
}

// EndCensus reports that a store has counted its states, or has failed. It waits for the other stores, and returns the highest rank that
// does not fit.
func (b *Budget) EndCensus() Rank {
	c := &b.census
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending--
	c.ended.Broadcast()
	for c.pending > 0 {
		c.ended.Wait()
	}
	c.raiseFloorLocked()
	c.above, c.bytes = nil, 0
	return c.floor
}

// Load implements logstate.State.
func (l *Table) Load(c *logstate.Checkpoint) error {
	if !c.Stored {
		return nil
	}
	return l.LoadBelow(math.MaxInt64)
}

// LoadBelow loads the states that fit and lie wholly below an offset, and deletes the others.
func (l *Table) LoadBelow(end int64) error {
	var kept []*state
	var p state
	left := leftProducers{dir: l.dir, home: l.home}
	budget, now := l.dir.opts.Budget, l.dir.opts.Now()
	err := l.home.Store.ScanKind(Key, l.home.Shard, func(key, value []byte) error {
		if err := p.parseEntry(key, value); err != nil {
			return err
		}
		if rank := p.rank(); rank.offset >= end || rank.compare(l.dir.floor) <= 0 && !l.pinned(&p) {
			l.evictedBelow = max(l.evictedBelow, p.id+1)
			if rank.offset < end && p.idleFor(now) < budget.idleMin {
				budget.Metrics.EvictedInUse.Add(1)
			}
			return left.add(p.id)
		}
		kept = append(kept, p.clone())
		left.endRun()
		return nil
	})
	if left.endRun(); err == nil {
		err = left.commit()
	}
	if err != nil {
		return err
	}
	slices.SortFunc(kept, func(a, b *state) int { return a.rank().compare(b.rank()) })
	for _, p := range kept {
		p.saved = true
		l.insert(p)
	}
	return nil
}

// leftProducers deletes the states that a shard does not load. They would miss its truncations, and be wrong at a later start.
type leftProducers struct {
	dir     *Directory
	home    Home
	run     []int64 // adjacent in the index store; of a long run, the first leftRunMax-1 and the last
	entries []indexstore.StateEntry
	states  int64
}

const (
	leftRunMax     = 256 // From this length on a run is deleted as a range, which costs Pebble more than a few keys.
	leftEntriesMax = 4096
)

func (l *leftProducers) add(id int64) error {
	l.run, l.states = append(l.run[:min(len(l.run), leftRunMax-1)], id), l.states+1
	if len(l.entries) < leftEntriesMax {
		return nil
	}
	return l.commit()
}

func (l *leftProducers) endRun() {
	if n := len(l.run); n == leftRunMax {
		l.entries = append(l.entries, indexstore.StateEntry{Key: producerKey(l.run[0]), UpTo: append(producerKey(l.run[n-1]), 0)})
	} else {
		for _, id := range l.run {
			l.entries = append(l.entries, indexstore.StateEntry{Key: producerKey(id)})
		}
	}
	l.run = l.run[:0]
}

// commit does not fsync. The commit of a later truncation does, and covers this one.
func (l *leftProducers) commit() error {
	l.dir.opts.Evicted.Add(l.states)
	l.dir.opts.Budget.Metrics.Evicted.Add(l.states)
	l.states = 0
	if len(l.entries) == 0 {
		return nil
	}
	b := l.home.Store.NewBatch()
	for _, e := range l.entries {
		b.SetState(Key, l.home.Shard, e)
	}
	l.entries = l.entries[:0]
	return l.home.Store.Commit(b, false)
}
