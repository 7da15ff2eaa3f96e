package session

import (
	"iter"
	"math"
)

// Order keeps a subscriber that reads several partitions, identified by P, from getting an older message of a name after
// a newer one. The order within each partition is not enough in two cases:
//   - The retained messages of a new subscription are a snapshot as of the log ends at that moment, which are called its
//     barrier. The backlog below the barrier is delivered before them, and everything from the barrier on after them.
//   - Added partitions and changed claims move names between partitions, so a backlog that spans such a change is merged
//     by timestamp. Other backlogs are not, because a merge waits for its slowest partition.
//
// The zero Order and a nil one admit everything.
type Order[P comparable] struct {
	barrier func(P) int64 // nil unless retained messages are owed

	heads map[P]int64 // The timestamp of each partition's waiting message, or nil unless merging.
	until int64       // The merge ends once every head is later than this.
	turn  P           // The partition that may continue.
	upTo  int64       // The timestamp up to which it may continue, or noTurn if no partition may.
}

const noTurn = math.MinInt64

// RetainedIsDue reports whether a retained message that was published at an offset belongs to the snapshot at a barrier. A
// later one is delivered as a live message instead. A negative barrier means that the barrier is unknown.
func RetainedIsDue(offset, barrier int64) bool { return barrier < 0 || offset < barrier }

// SetBarrier sets the barrier of the oldest subscription that is owed retained messages. nil removes the barrier.
func (o *Order[P]) SetBarrier(barrier func(P) int64) { o.barrier, o.upTo = barrier, noTurn }

// Merge starts merging by timestamp, because names moved between partitions while the subscriber was behind. until is the
// latest time at which they may have moved.
func (o *Order[P]) Merge(until int64) { o.heads, o.until, o.upTo = map[P]int64{}, until, noTurn }

// Merging reports whether the backlog is still being merged by timestamp.
func (o *Order[P]) Merging() bool { return o != nil && o.heads != nil }

// Idle reports whether the Order admits everything.
func (o *Order[P]) Idle() bool { return o == nil || o.barrier == nil && o.heads == nil }

// Holds reports whether an offset is at or past the barrier. Once that is so for the next offset of every partition,
// the retained messages are due.
func (o *Order[P]) Holds(p P, offset int64) bool {
	return o != nil && o.barrier != nil && (offset >= o.barrier(p) || o.barrier(p) <= 0)
}

// Needs returns the offset up to which a partition must be read before the subscriber counts as caught up there. end is the
// partition's high watermark.
func (o *Order[P]) Needs(p P, end int64) int64 {
	switch {
	case o.Merging():
		return end
	case o.Idle():
		return 0
	}
	return min(o.barrier(p), end)
}

// Waits reports whether reading a partition from an offset is pointless at present, because nothing would be admitted.
func (o *Order[P]) Waits(p P, offset int64) bool {
	if o.Idle() {
		return false
	}
	_, waits := o.heads[p]
	return waits || o.Holds(p, offset)
}

// Admits reports whether the subscriber may be given its next message of a partition. If not, it stays at that offset.
func (o *Order[P]) Admits(p P, offset, timestamp int64) bool {
	switch {
	case o.Holds(p, offset):
		return false
	case !o.Merging(), p == o.turn && o.upTo != noTurn && timestamp <= o.upTo:
		return true
	}
	o.heads[p] = timestamp
	if p == o.turn {
		o.upTo = noTurn
	}
	return false
}

// Advance lets the partition with the oldest waiting message continue, once all partitions of a merge are waiting. behind
// yields the partitions that have not caught up, with their next offsets; among equal timestamps the first wins. Advance
// reports whether a waiting partition may now continue.
func (o *Order[P]) Advance(behind iter.Seq2[P, int64]) bool {
	if !o.Merging() {
		return false
	}
	var oldest P
	first, second, found, held := int64(math.MaxInt64), int64(math.MaxInt64), false, false
	for p, offset := range behind {
		switch head, known := o.heads[p]; {
		case o.Holds(p, offset):
			held = true
		case !known:
			return false
		case !found || head < first:
			oldest, first, second, found = p, head, first, true
		default:
			second = min(second, head)
		}
	}
	if !held && first > o.until {
		o.heads = nil
	} else if found {
		o.turn, o.upTo = oldest, max(second, noTurn+1)
		delete(o.heads, oldest)
	}
	return found
}
