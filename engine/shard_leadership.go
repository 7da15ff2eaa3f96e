package engine

import (
	"sync/atomic"

	"millrace/engine/epochs"
)

// role is a shard's part in replication. It changes under Shard.mu. A shard that was moved to another directory forwards
// changes to its successor, so none is lost to a race with the move.
type role struct {
	assumed         atomic.Bool // the shard has a role; a start runs background work on shards that have none yet
	following       atomic.Bool
	alone           atomic.Bool  // see SetAlone
	epochStart      atomic.Int64 // see EpochStart
	retryWindowFrom atomic.Int64 // in milliseconds; see openRetryWindow
	tombstoneBound  atomic.Int64
	backedUp        atomic.Int64
	observer        atomic.Pointer[Observer]
	successor       atomic.Pointer[Shard] // the shard's copy in the directory that it was moved to
	holdAcks        bool                  // see HoldAcks
	stopsAppends    bool                  // see StopAppends
}

// Observer watches a shard's log for replication.
type Observer interface {
	// LogMoved is called after the log end or log start moved, or the shard was dropped or moved. It must not block, and
	// may call the shard's non-blocking methods.
	LogMoved()
}

// Current returns the shard that replaced this one in moves between directories, or the shard itself.
func (sh *Shard) Current() *Shard {
	for next := sh.successor.Load(); next != nil; next = sh.successor.Load() {
		sh = next
	}
	return sh
}

// lockCurrent returns the current shard with its lock held.
func (sh *Shard) lockCurrent() *Shard {
	sh.mu.Lock()
	for sh.successor.Load() != nil {
		sh.mu.Unlock()
		sh = sh.Current()
		sh.mu.Lock()
	}
	return sh
}

// changeRole runs change under the lock of the current shard, then delivers what it completed.
func (sh *Shard) changeRole(change func(*Shard, *deliverer)) {
	sh = sh.lockCurrent()
	d := sh.store.deliverers.Get().(*deliverer)
	change(sh, d)
	sh.mu.Unlock()

	d.flush()
	sh.store.deliverers.Put(d)
}

// Lead makes the shard a leader that accepts appends under epoch, sets the replicated end, and returns EpochStart. A call with
// an epoch below State().LeaderEpoch changes nothing. If the shard is already the leader, waiting appends keep waiting, since
// their records stay in the log. Lead does not block, and must not overlap AppendStored, Truncate or Reset. It also ends HoldAcks.
func (sh *Shard) Lead(epoch int32, replicatedEnd int64) (epochStart int64) {
	sh.changeRole(func(sh *Shard, d *deliverer) {
		known := sh.leaderEpoch.Load()
		if epoch >= known {
			if epoch > known || sh.following.Load() {
				sh.epochStart.Store(sh.next)
				sh.leaderEpoch.Store(epoch)
				sh.epochsLocked().begin(epoch, sh.next)
				sh.following.Store(false)
				if replicatedEnd != Unreplicated {
					sh.openRetryWindow() //rule: an election opens the retry window
				}
				d.advanced(sh)
			}
			sh.setReplicatedEndLocked(d, replicatedEnd)
			sh.holdAcksLocked(d, false)
		}
		epochStart = sh.epochStart.Load()
	})
	return epochStart
}

// Follow makes the shard a follower, raises its leader epoch to epoch, and freezes the high watermark until SetReplicatedEnd.
// Appends that are waiting or being written fail with ErrNotLeader, although their records stay in the log. A follower's epoch
// history comes from its records alone, and it applies retention only to a threatened disk. Follow does not block.
func (sh *Shard) Follow(epoch int32) {
	sh.changeRole(func(sh *Shard, d *deliverer) {
		sh.following.Store(true)
		sh.alone.Store(false)
		sh.leaderEpoch.Store(max(epoch, sh.leaderEpoch.Load()))
		sh.epochsLocked().Undo(sh.next)
		sh.replicatedEnd = 0
		sh.holdAcks = false

		sh.failWaitingLocked(d, ErrNotLeader, nil)
		sh.abandonUnwrittenLocked(d, ErrNotLeader, nil)
		d.advanced(sh)
	})
}

// Leads reports whether the shard accepts appends from producers. One that EnsureShard has not claimed yet does not, since it may
// turn out to be a follower. It does not block.
func (sh *Shard) Leads() bool {
	sh = sh.Current()
	hasRole := sh.assumed.Load() //rule: a shard without a role does not lead; off: true
	return hasRole && !sh.following.Load()
}

// EpochStart returns the log end at which leadership last began. That is above the epoch's first record if the shard
// resumed an epoch after a restart: any record before may have been committed. It does not block.
func (sh *Shard) EpochStart() int64 { return sh.Current().epochStart.Load() }

// HoldAcks makes every append that is published from now on wait for the high watermark, so that a planned handover loses
// none. It returns the log end: nothing above it was acknowledged. Switching it off acknowledges the held appends.
func (sh *Shard) HoldAcks(on bool) (logEnd int64) {
	sh.changeRole(func(sh *Shard, d *deliverer) {
		sh.holdAcksLocked(d, on)
		logEnd = sh.logEnd.Load()
	})
	return logEnd
}

func (sh *Shard) holdAcksLocked(d *deliverer, on bool) {
	if sh.holdAcks && !on {
		// With a nil error, this acknowledges the appends that waited only because of HoldAcks.
		sh.failWaitingLocked(d, nil, func(a *Append) bool { return !a.RequireHighWatermark })
	}
	sh.holdAcks = on
}

// StopAppends makes a leader that is about to leave refuse producers with ErrNotLeader, for good. It does not block.
func (sh *Shard) StopAppends() {
	sh.changeRole(func(sh *Shard, _ *deliverer) { sh.stopsAppends = true })
}

// SetObserver replaces the observer; nil removes it.
func (sh *Shard) SetObserver(o Observer) {
	boxed := &o
	if o == nil {
		boxed = nil
	}
	sh.changeRole(func(sh *Shard, _ *deliverer) { sh.observer.Store(boxed) })
}

// Observer returns the observer, or nil. It does not block.
func (sh *Shard) Observer() Observer {
	if o := sh.observer.Load(); o != nil {
		return *o
	}
	return nil
}

// Tail returns the log end and the leader epoch of the last record, -1 if the log is empty. idle says that no write is
// pending. It does not block.
func (sh *Shard) Tail() (end int64, lastEpoch int32, idle bool) {
	sh = sh.Current()
	sh.mu.Lock()
	defer sh.mu.Unlock()

	end = sh.logEnd.Load()
	lastEpoch = -1
	if end > sh.logStart.Load() {
		lastEpoch = sh.epochsLocked().At(end - 1)
	}
	idle = sh.gather == nil && len(sh.pending) == 0
	return end, lastEpoch, idle
}

// assumeRole gives a shard its first role, before it is shared.
func (sh *Shard) assumeRole(spec ShardSpec) {
	defer sh.assumed.Store(true) // Background work must not see a follower as a leader meanwhile.
	if spec.Replicated {
		sh.tombstoneBound.Store(0)
		sh.Follow(spec.LeaderEpoch)
		return
	}

	sh.alone.Store(true)
	sh.resumeReplication(sh.logEnd.Load(), Unreplicated)
	sh.Lead(spec.LeaderEpoch, Unreplicated)
}

// handOver retires a moved shard in one step. Its copy, which is not shared yet, takes over the role and the waiting appends. Known
// damage is not copied, but queued to be located again in the copy.
func (sh *Shard) handOver(to *Shard) {
	for _, d := range sh.Damage() {
		to.suspectRange(d.Base, d.End)
	}

	sh.mu.Lock()
	defer sh.mu.Unlock()
	to.resumeReplication(sh.highWatermark.Load(), sh.replicatedEnd)

	to.mu.Lock()
	defer to.mu.Unlock()
	to.leaderEpoch.Store(sh.leaderEpoch.Load())
	to.epochsLocked().List = append(epochs.List(nil), sh.epochsLocked().List...)
	to.following.Store(sh.following.Load())
	to.alone.Store(sh.alone.Load())
	to.assumed.Store(sh.assumed.Load())
	to.epochStart.Store(sh.epochStart.Load())
	// The move has refused appends.
	to.openRetryWindow() //rule: a move opens the retry window
	to.tombstoneBound.Store(sh.tombstoneBound.Load())
	to.purged.Raise(sh.purged.Offset())
	to.observer.Store(sh.observer.Load())
	to.unrepairable.Store(sh.unrepairable.Load())
	to.gapsEnd.Store(sh.gapsEnd.Load())
	to.holdAcks = sh.holdAcks
	to.stopsAppends = sh.stopsAppends
	to.waiting = sh.waiting
	sh.waiting = nil
	to.holds = sh.holds
	sh.holds = nil

	sh.successor.Store(to)
	sh.deleted.Store(true)
	sh.producers.Clear()
	sh.invalidateCaches()
}
