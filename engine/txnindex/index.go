package txnindex

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/model"
)

// Index is the logstate.State that keeps a transactionTable in step with the log. Its checkpoints include pending appends,
// which recovery undoes in Cut.
type Index struct {
	// stable is an upper bound on the last stable offset. It is lowered before the high watermark can pass a new transaction.
	stable atomic.Int64

	// mu lets readers access the table without Shard.mu, which is held while records are encoded. Changes need both locks.
	mu sync.Mutex
	transactionTable
	archive archive

	store     *indexstore.Store
	shard     model.ShardID
	blockSize int

	changed bool    // since the last checkpoint
	saved   int     // at least ended[:saved] is in the index store
	deleted []int64 // marker offsets of the transactions to delete from the index store

	staleBlocks bool // the index store has blocks outside the archive
	cutting     bool // a truncation is prepared, so nothing is archived
}

// Init names the index store that has the shard's archive, and the number of transactions in a block of it. Reset must follow.
func (l *Index) Init(store *indexstore.Store, shard model.ShardID, blockSize int) {
	l.store = store
	l.shard = shard
	l.blockSize = blockSize
}

// Reset makes the index that of an empty log.
func (l *Index) Reset() {
	l.change(func() {
		l.transactionTable = transactionTable{}
		l.archive = archive{cuts: l.archive.cuts + 1}
	})

	l.changed = false
	l.saved = 0
	l.deleted = nil
	l.staleBlocks = false
	l.cutting = false
}

// StableBound returns an upper bound on the last stable offset, or math.MaxInt64 if no transaction holds that back. It needs no lock.
func (l *Index) StableBound() int64 { return l.stable.Load() }

// Lookup returns a producer's open transaction. Unlike OpenOf, it does not need the shard's lock.
func (l *Index) Lookup(producer int64) (_ Open, open bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.OpenOf(producer)
}

// Skip lets recovery pass the offsets [base, end), which cannot be read. It forgets the open transactions, and returns the offset
// from which outcomes are unknown. See Replay.Skip.
func (l *Index) Skip(base, end int64) (unknownFrom int64) {
	l.change(func() { unknownFrom = l.skip(base, end) })
	return unknownFrom
}

// change runs f under mu, marks the index for the next checkpoint, and publishes the new bound on the last stable offset.
func (l *Index) change(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
	l.changed = true
	l.stable.Store(l.firstUnstable())
}

// Note implements logstate.State.
func (l *Index) Note(a logstate.Append) {
	if a.Header.Flags&model.FlagTransactional != 0 {
		l.change(func() { l.apply(a.Header, a.Stored) })
	}
}

// SetHighWatermark releases the transactions whose markers are below high.
func (l *Index) SetHighWatermark(high int64) {
	if len(l.ending) > 0 && l.ending[0].marker < high {
		l.change(func() { l.completeBelow(high) })
	}
}

// Confirm implements logstate.State.
func (*Index) Confirm(int64) {}

// Undo implements logstate.State.
func (l *Index) Undo(end int64) { l.takeBack(end, nil) }

// takeBack undoes the appends from end on. reopened are the transactions that a replay has found open at end, which the table may
// have forgotten.
func (l *Index) takeBack(end int64, reopened []transaction) {
	if len(l.open)+len(l.ending)+len(l.ended) == 0 && l.forgottenEnd <= end {
		return
	}

	l.change(func() {
		removed := l.rewind(end)
		l.deleteStored(removed)
		l.saved = min(l.saved, len(l.ended))
		for _, x := range reopened {
			l.reopen(x)
		}
	})
}

// deleteStored makes the next checkpoint delete completed transactions from the index store.
func (l *Index) deleteStored(list []transaction) {
	for _, x := range list {
		l.deleted = append(l.deleted, x.marker)
	}
}

// Replace takes the result of a replay of the whole log. The next checkpoint replaces what the index store has.
// It applies the high watermark in the same step, or readers would see the last stable offset go back.
func (l *Index) Replace(r *Replay, high int64) {
	l.change(func() {
		l.deleteStored(l.ended)
		l.transactionTable = r.transactionTable
		l.archive = archive{cuts: l.archive.cuts + 1}
		l.saved = 0
		l.staleBlocks = true
		l.completeBelow(high)
	})
}

// Cut prepares a truncation, and returns the function that applies it and reopens the transactions whose markers it removes. It replays
// the log only if the table has forgotten some of those, which needs markers below the high watermark, as after an unclean election. If
// the archive cannot be read, it sets c.Err and returns nil.
func (l *Index) Cut(c *logstate.Cut) func() {
	l.cutting = true
	if err := l.unarchive(c.End, c.Unlocked); err != nil {
		c.Err = err
		l.cutting = false
		return nil
	}

	var replayed Replay
	if c.End < l.forgottenEnd {
		from := l.ReplayStart(c.End)
		for i, s := range c.Segments {
			if i == len(c.Segments)-1 || s.End > from {
				s.Replay(func(h model.AppendHeader, stored []byte) {
					replayed.TrackOpen(&h, stored)
				})
			}
		}
	}

	return func() {
		l.takeBack(c.End, replayed.open)
		l.cutting = false
	}
}

// AbandonCut lets archiving resume after a truncation that Cut has prepared, but that will not be applied.
func (l *Index) AbandonCut() { l.cutting = false }

// Trim forgets the transactions that ended below start, because their records were deleted or compacted away.
func (l *Index) Trim(start int64) {
	l.trimArchive(start)
	if n := fromMarker(l.ended, start); n > 0 {
		l.change(func() {
			l.deleteStored(l.ended[:n])
			l.forgottenEnd = max(l.forgottenEnd, l.ended[n-1].marker+1)
			l.ended = slices.Clone(l.ended[n:])
			l.saved = max(l.saved-n, 0)
		})
	}
}

// Inspect implements logstate.State.
func (l *Index) Inspect() (lines []string) {
	aborted, err := l.AllAborted(math.MaxInt64)
	if err != nil {
		lines = append(lines, err.Error())
	}

	for _, a := range aborted {
		lines = append(lines, fmt.Sprintf("producer %d: aborted at offsets %d-%d", a.ProducerID, a.First, a.Last))
	}
	for _, x := range l.open {
		lines = append(lines, fmt.Sprintf("producer %d epoch %d: open from offset %d", x.producer, x.epoch, x.first))
	}
	return lines
}
