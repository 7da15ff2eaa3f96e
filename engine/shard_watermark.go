package engine

import (
	"math"
	"slices"
	"sort"
)

// Unreplicated is the replicated end of a shard without followers: the high watermark waits for nothing but fsyncs.
const Unreplicated int64 = math.MaxInt64

// SetReplicatedEnd says that all in-sync replicas have the log below end. From now on the high watermark rises to the
// lesser of end and the log end, unless it waits for an fsync, and the appends that it passes are acknowledged. It never falls, so an
// end of 0 holds it where it is. SetReplicatedEnd does not block, and calls the sinks before it returns.
func (sh *Shard) SetReplicatedEnd(end int64) {
	sh.changeRole(func(sh *Shard, d *deliverer) { sh.setReplicatedEndLocked(d, end) })
}

func (sh *Shard) setReplicatedEndLocked(d *deliverer, end int64) {
	sh.replicatedEnd = end
	moved := sh.raiseHighWatermarkLocked(d)
	if moved {
		d.advanced(sh)
		sh.noteChanged(0)
	}
}

// FailWaiting completes with err the appends that wait for the high watermark: those for which match returns true, or all if
// match is nil. It is used for timeouts and when the ISR shrinks. The records stay in the log, and appends that are still being
// written are not affected. match runs under the shard's lock. FailWaiting does not block, and calls the sinks before it
// returns.
func (sh *Shard) FailWaiting(err error, match func(*Append) bool) {
	sh.changeRole(func(sh *Shard, d *deliverer) { sh.failWaitingLocked(d, err, match) })
}

// FailUnreplicated is FailWaiting, except that it leaves appends alone that wait only for the disk.
func (sh *Shard) FailUnreplicated(err error, match func(*Append) bool) {
	sh.changeRole(func(sh *Shard, d *deliverer) {
		if sh.replicatedEnd != Unreplicated {
			sh.failWaitingLocked(d, err, match)
		}
	})
}

func (sh *Shard) failWaitingLocked(d *deliverer, err error, match func(*Append) bool) {
	sh.waiting = slices.DeleteFunc(sh.waiting, func(a *Append) bool {
		if match != nil && !match(a) {
			return false
		}
		d.complete(sh, a, err)
		return true
	})
}

// raiseHighWatermarkLocked moves the high watermark as far as allowed and acknowledges the waiting appends below it. If it passes known
// damage, the waiting appends of idempotent producers fail first, so that they are retried.
func (sh *Shard) raiseHighWatermarkLocked(d *deliverer) (moved bool) {
	high := min(sh.replicatedEnd, sh.heldAtLocked(), sh.logEnd.Load())
	if high <= sh.highWatermark.Load() {
		return false
	}

	if sh.damage.any.Load() {
		sh.retryBehindDamageLocked(d, high)
	}
	sh.highWatermark.Store(high)
	sh.transactions.SetHighWatermark(high)

	passed := 0
	for passed < len(sh.waiting) && sh.waiting[passed].LastOffset < high {
		d.complete(sh, sh.waiting[passed], nil)
		passed++
	}
	sh.waiting = slices.Delete(sh.waiting, 0, passed)
	return true
}

// holdLocked moves the appends of a published bundle that still need replication to sh.waiting, in offset order. It clears them in the
// bundle, so that the caller acknowledges only the others. During a handover of leadership, holdAcks makes every append wait.
func (sh *Shard) holdLocked(c *bundle) {
	high := sh.highWatermark.Load()
	if high == sh.logEnd.Load() {
		return
	}

	for i := range c.entries[:c.good] {
		e := &c.entries[i]
		if e.append == nil {
			continue
		}
		replicated := e.last < high //rule: a repeated batch waits for the watermark; off: e.last < high || e.append.Duplicate
		needsReplication := e.append.RequireHighWatermark || sh.holdAcks
		if replicated || !needsReplication {
			continue
		}

		e.append.Timing = c.timing
		e.append.Timing.held = sh.replicatedEnd != Unreplicated

		// The append's place is at the end, unless it is a duplicate, which has the offsets of its original.
		at := sort.Search(len(sh.waiting), func(i int) bool { return sh.waiting[i].LastOffset > e.last })
		sh.waiting = slices.Insert(sh.waiting, at, e.append)
		e.append = nil
	}
}

// cutHighWatermarkLocked adjusts the replication state after a truncation. Offsets from end on will be reused, so earlier
// confirmations of them no longer count.
func (sh *Shard) cutHighWatermarkLocked(d *deliverer, end int64) {
	sh.highWatermark.Store(min(sh.highWatermark.Load(), end))
	sh.epochStart.Store(min(sh.epochStart.Load(), end))
	if sh.replicatedEnd != Unreplicated {
		sh.replicatedEnd = min(sh.replicatedEnd, end)
	}
	sh.failWaitingLocked(d, ErrFencedEpoch, func(a *Append) bool { return a.LastOffset >= end })
}

// resumeReplication sets the high watermark and the replicated end of a shard that has no readers yet.
func (sh *Shard) resumeReplication(high, replicatedEnd int64) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.replicatedEnd = replicatedEnd
	sh.highWatermark.Store(min(max(high, sh.logStart.Load()), sh.logEnd.Load()))
	sh.transactions.SetHighWatermark(sh.highWatermark.Load())
}
