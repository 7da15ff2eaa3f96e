package producers

import (
	"sync"
	"sync/atomic"
)

// Options are what the tables of one data directory have in common. All are required.
type Options struct {
	Budget *Budget
	// StatesMax is the size of a table from which a new state replaces an idle one.
	StatesMax int
	// CheckpointBytes is what a new state counts toward its shard's next checkpoint.
	CheckpointBytes int64
	// Evicted counts the states that are evicted in this directory.
	Evicted *atomic.Int64
	// Now returns the time in milliseconds, and Cutoff the time before which a producer's last append counts as expired.
	Now, Cutoff func() int64
	// Shards lists the directory's shards.
	Shards func() []Shard
}

// Shard is how eviction and expiry reach a table. Appends do not use it.
type Shard interface {
	// Shrink calls remove under the shard's lock, and schedules a checkpoint if that has removed any states.
	Shrink(remove func(*Table) (removed int))
	Leads() bool
}

// Directory is shared by the tables of one data directory.
type Directory struct {
	FirstBatches FirstBatches

	opts         Options
	floor        Rank      // the highest rank of a state that is not loaded
	undoJournals sync.Pool // see journalOwned
}

// NewDirectory returns a directory whose tables load all their states.
func NewDirectory(o Options) *Directory {
	return &Directory{opts: o, floor: lowestRank()}
}

// LoadAbove makes the tables load only the states above floor, the result of Budget.EndCensus. No table may be loading meanwhile.
func (d *Directory) LoadAbove(floor Rank) { d.floor = floor }

// LoadAll ends LoadAbove.
func (d *Directory) LoadAll() { d.floor = lowestRank() }

// Expire removes the states of the producers that have been idle for too long.
func (d *Directory) Expire() {
	d.FirstBatches.expire(d.opts.Now())

	before := d.opts.Cutoff()
	for _, sh := range d.opts.Shards() {
		// The shard's lock is released between steps. A step that removes less than its limit was the last.
		for n := evictionStep; n == evictionStep; {
			sh.Shrink(func(l *Table) int {
				n = l.Expire(before, evictionStep)
				return n
			})
		}
	}
}
