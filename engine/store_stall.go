package engine

import (
	"sync/atomic"
	"time"
)

// stallFlags is what a store has been told about its disk, by whoever measures its Delay.
type stallFlags struct {
	slow        atomic.Bool // see SetSlow
	refuses     atomic.Bool // see RefuseAppends
	reads       atomic.Bool // see SetReadsStalled
	avoidsRings atomic.Bool // see AvoidRings
}

// SetSlow records whether an operation of the disk is taking long.
func (s *Store) SetSlow(on bool) { s.stall.slow.Store(on) }

// Slow reports whether an operation of the disk is taking long.
func (s *Store) Slow() bool { return s.stall.slow.Load() }

// RefuseAppends sets whether Submit returns ErrStalled.
func (s *Store) RefuseAppends(on bool) { s.stall.refuses.Store(on) }

// Stalled returns ErrStalled while the store refuses appends, and otherwise nil.
func (s *Store) Stalled() error {
	if s.stall.refuses.Load() {
		return ErrStalled
	}
	return nil
}

// SetReadsStalled records whether reads from the disk hang.
func (s *Store) SetReadsStalled(on bool) { s.stall.reads.Store(on) }

// ReadsStalled reports whether a read that misses the page cache would hold up its caller. The store still carries it out.
func (s *Store) ReadsStalled() bool { return s.stall.reads.Load() }

// AbandonUnwritten completes with err the matching appends of all shards that wait for the disk. See Shard.Abandon.
func (s *Store) AbandonUnwritten(err error, match func(*Append) bool) {
	for _, sh := range s.all() {
		sh.changeRole(func(sh *Shard, d *deliverer) {
			if len(sh.holds) > 0 {
				sh.failWaitingLocked(d, err, match)
			}
			sh.abandonUnwrittenLocked(d, err, match)
		})
	}
}

// Abandon is FailWaiting that also completes the appends that wait for the disk. Their records are still written if it recovers,
// so an idempotent retry finds them.
func (sh *Shard) Abandon(err error, match func(*Append) bool) {
	sh.changeRole(func(sh *Shard, d *deliverer) {
		sh.failWaitingLocked(d, err, match)
		sh.abandonUnwrittenLocked(d, err, match)
	})
}

// abandonUnwrittenLocked completes with err the unpublished appends that match, or all if match is nil. Their records stay in their
// bundles and are still written, but are not acknowledged again.
func (sh *Shard) abandonUnwrittenLocked(d *deliverer, err error, match func(*Append) bool) {
	abandon := func(c *bundle) {
		for i := range c.entries {
			e := &c.entries[i]
			if e.append != nil && (match == nil || match(e.append)) {
				d.complete(sh, e.append, err)
				e.append = nil
			}
		}
	}

	for _, c := range sh.pending {
		abandon(c)
	}
	if sh.gather != nil {
		abandon(sh.gather)
	}
}

// AvoidRings sets whether the store uses only ordinary system calls. The workers of io_uring and their file hash belong to the
// submitting thread and not to the ring, so writes to a healthy disk may queue behind those to one that hangs.
func (s *Store) AvoidRings(on bool) { s.stall.avoidsRings.Store(on) }

// RescueRingWrites requests the cancellation of the writes that went to io_uring before a time. Those that the kernel has not begun are
// repeated later with ordinary system calls. It reports whether there are any such writes, and does not wait for the disk.
func (s *Store) RescueRingWrites(before time.Time) (found bool) {
	for _, l := range s.loopList() {
		found = l.ring.rescue(before) || found
	}
	return found
}
