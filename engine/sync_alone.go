package engine

import (
	"math"
	"slices"
	"time"
)

// A shard that is alone in its ISR has no follower to vouch for a record, so its disk takes that part:
//
//   - An append that is promised to survive a failure is published like any other, and then holds the high watermark until it is
//     fsynced. Appends that wait for no watermark are acknowledged meanwhile, and no consumer reads a promised record that a power cut
//     could take back.
//   - When the last follower leaves the ISR, the log is fsynced. If appends were waiting for that follower, the high watermark
//     stays where it is until then.
//   - The hold of a failed fsync is never lifted.

// promised reports whether the acknowledgement of an append says that it survives any one failure.
func (a *Append) promised() bool { return a.RequireHighWatermark && !a.Volatile }

// flushesAlone reports whether promised appends need an fsync.
func (sh *Shard) flushesAlone() bool {
	return sh.alone.Load() && sh.config.Load().FlushAlone
}

// SetAlone says whether this leader is the only in-sync replica. It must come before the SetReplicatedEnd that stops waiting for the
// last follower. It does not block.
func (sh *Shard) SetAlone(alone bool) {
	sh.changeRole(func(sh *Shard, _ *deliverer) {
		wasAlone := sh.alone.Swap(alone)
		if wasAlone || !sh.flushesAlone() || len(sh.unsynced) == 0 {
			return
		}

		// What was acknowledged with two copies now has one that may lead.
		sh.store.flushTimer.schedule(sh, 0) //rule: the last in-sync replica fsyncs its log

		high := sh.highWatermark.Load()
		awaited := len(sh.waiting) > 0 || sh.busyLocked() // A retry in progress may be about to wait for its original.
		if awaited && high < sh.logEnd.Load() {           //rule: an append that loses its follower waits for an fsync; off: false
			c := sh.store.bundles.get(sh)
			c.promisedFrom = high
			sh.beginHoldLocked(c)
			sh.committer().enqueue(c)
		}
	})
}

// beginHoldLocked keeps the high watermark at or below c.promisedFrom until endHold. The caller passes c to the groupCommitter.
func (sh *Shard) beginHoldLocked(c *bundle) {
	c.holds = true
	c.flushes = true
	at, _ := slices.BinarySearch(sh.holds, c.promisedFrom)
	sh.holds = slices.Insert(sh.holds, at, c.promisedFrom)
	if len(c.parts) > 0 {
		sh.committing++
	}
}

// heldAtLocked returns the offset that the high watermark cannot pass before an fsync, or math.MaxInt64.
func (sh *Shard) heldAtLocked() int64 {
	if len(sh.holds) == 0 {
		return math.MaxInt64
	}
	return sh.holds[0]
}

// endHold lets the high watermark pass a bundle that was fsynced, or fails the appends that wait if err says that it was not. It recycles
// the bundle.
func (d *deliverer) endHold(c *bundle, synced time.Time, err error) {
	sh := c.shard.lockCurrent()
	if len(c.parts) > 0 {
		sh.committing--
		sh.signalLocked()
	}

	if err != nil {
		sh.failWaitingLocked(d, err, nil)
	} else {
		at, _ := slices.BinarySearch(sh.holds, c.promisedFrom)
		sh.holds = slices.Delete(sh.holds, at, at+1)
		for _, a := range sh.waiting {
			if a.LastOffset >= sh.heldAtLocked() {
				break
			}
			a.Timing.noteSynced(synced)
		}
		sh.setReplicatedEndLocked(d, sh.replicatedEnd)
		d.logMoved(sh) // Followers that have joined meanwhile need the high watermark.
	}
	sh.mu.Unlock()
	d.recycle(c, nil)
}
