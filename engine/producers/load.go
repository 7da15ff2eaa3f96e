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

func lowestRank() Rank { return Rank{seen: math.MinInt64, offset: math.MinInt64} }

func (r Rank) compare(other Rank) int {
	return cmp.Or(cmp.Compare(r.seen, other.seen), cmp.Compare(r.offset, other.offset))
}

func (p *state) rank() Rank {
	r := Rank{seen: p.seen, offset: -1}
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
	room int64 // the bytes that the loaded states may take

	mu      sync.Mutex
	ended   sync.Cond
	pending int               // the stores that are still counting
	floor   Rank              // the highest rank that is known not to fit
	above   []countedProducer // the states counted so far that rank above floor
	bytes   int64             // the sum over above
	scratch state
}

type countedProducer struct {
	Rank
	bytes int64
}

func (c *producerCensus) init(room int64, stores int) {
	c.room = room
	c.pending = stores
	c.floor = lowestRank()
	c.ended.L = &c.mu
}

// CountStored counts a stored state. One that is damaged is left for its shard to report.
func (b *Budget) CountStored(value []byte) {
	c := &b.census
	c.mu.Lock()
	defer c.mu.Unlock()

	p := &c.scratch
	err := p.parse(value)
	if err != nil || p.rank().compare(c.floor) <= 0 {
		return
	}

	bytes := producerBytes(batchCapacity(len(p.batches)), p.marker != nil)
	c.above = append(c.above, countedProducer{Rank: p.rank(), bytes: bytes})
	c.bytes += bytes
	if c.bytes/2 > c.room { // Waiting for twice the room amortizes the sort.
		c.raiseFloorLocked()
	}
}

// raiseFloorLocked drops the states of the lowest ranks until the rest fit.
func (c *producerCensus) raiseFloorLocked() {
	if c.bytes <= c.room {
		return
	}

	slices.SortFunc(c.above, func(a, b countedProducer) int { return a.compare(b.Rank) })
	n := 0
	for ; c.bytes > c.room; n++ {
		c.floor = c.above[n].Rank
		c.bytes -= c.above[n].bytes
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
	c.above = nil
	c.bytes = 0
	return c.floor
}

// Load implements logstate.State.
func (l *Table) Load(c *logstate.Checkpoint) error {
	if !c.Stored {
		return nil
	}
	return l.LoadBelow(math.MaxInt64)
}

// LoadBelow loads the states that fit and lie wholly below an offset, and deletes the others. A producer with an open transaction
// always counts as fitting.
func (l *Table) LoadBelow(end int64) error {
	var kept []*state
	var p state
	deleter := stateDeleter{dir: l.dir, home: l.home}
	budget := l.dir.opts.Budget
	now := l.dir.opts.Now()

	err := l.home.Store.ScanKind(Key, l.home.Shard, func(key, value []byte) error {
		if err := p.parseEntry(key, value); err != nil {
			return err
		}

		rank := p.rank()
		pastEnd := rank.offset >= end
		fits := rank.compare(l.dir.floor) > 0 || l.pinned(&p)
		if pastEnd || !fits {
			l.evictedBelow = max(l.evictedBelow, p.id+1)
			if !pastEnd && p.idleFor(now) < budget.idleMin {
				budget.Metrics.EvictedInUse.Add(1)
			}
			return deleter.add(p.id)
		}

		kept = append(kept, p.clone())
		deleter.endRun()
		return nil
	})
	if err != nil {
		return err
	}

	deleter.endRun()
	if err := deleter.commit(); err != nil {
		return err
	}

	slices.SortFunc(kept, func(a, b *state) int { return a.rank().compare(b.rank()) })
	for _, p := range kept {
		p.saved = true
		l.insert(p)
	}
	return nil
}

// stateDeleter deletes the states that a shard does not load. They would miss its truncations, and be wrong at a later start.
type stateDeleter struct {
	dir     *Directory
	home    Home
	run     []int64                 // ids that are adjacent in the index store; of a long run, the first deletedRunMax-1 and the last
	entries []indexstore.StateEntry // deletions that are not committed yet
	states  int64                   // how many states were added since the last commit
}

const (
	deletedRunMax     = 256  // From this length on a run is deleted as a range, which costs Pebble more than a few keys.
	deletedEntriesMax = 4096 // This many deletions are committed together.
)

// add extends the current run by the producer that is next in the index store.
func (d *stateDeleter) add(id int64) error {
	if len(d.run) == deletedRunMax {
		d.run[deletedRunMax-1] = id
	} else {
		d.run = append(d.run, id)
	}
	d.states++

	if len(d.entries) < deletedEntriesMax {
		return nil
	}
	return d.commit()
}

// endRun turns the current run into deletions. It must be called at each state that is kept, so that no range covers that state.
func (d *stateDeleter) endRun() {
	if n := len(d.run); n == deletedRunMax {
		afterLast := append(producerKey(d.run[n-1]), 0)
		d.entries = append(d.entries, indexstore.StateEntry{Key: producerKey(d.run[0]), UpTo: afterLast})
	} else {
		for _, id := range d.run {
			d.entries = append(d.entries, indexstore.StateEntry{Key: producerKey(id)})
		}
	}
	d.run = d.run[:0]
}

// commit writes the deletions to the index store. It does not fsync: the commit of a later truncation does, and covers this one. It
// also counts the states as evicted.
func (d *stateDeleter) commit() error {
	d.dir.opts.Evicted.Add(d.states)
	d.dir.opts.Budget.Metrics.Evicted.Add(d.states)
	d.states = 0
	if len(d.entries) == 0 {
		return nil
	}

	b := d.home.Store.NewBatch()
	for _, e := range d.entries {
		b.SetState(Key, d.home.Shard, e)
	}
	d.entries = d.entries[:0]
	return d.home.Store.Commit(b, false /* sync */)
}
