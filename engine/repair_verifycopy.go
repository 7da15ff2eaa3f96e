package engine

import (
	"errors"
	"slices"
	"time"

	"millrace/engine/copies"
	"millrace/engine/ondisk"
)

// verifyCopyTime is how long one call of VerifyCopy reads, so that another node can wait for the answer.
const verifyCopyTime = 250 * time.Millisecond

// VerifyCopy reads the committed records at the offsets [from, end) from the device, or the first of them, so that another copy
// may go. What it lists is fsynced. It records the damage that it finds, blocks, and gives way to clients.
func (sh *Shard) VerifyCopy(from, end int64) (v copies.Verification, err error) {
	if err := errors.Join(sh.store.Failed(), sh.needsNewCopy(), sh.unusable()); err != nil {
		return v, err
	}

	truncations := sh.truncations.Load()
	state := sh.State()
	v = copies.Verification{Next: max(from, state.LogStart), HighWatermark: state.HighWatermark, LogEnd: state.LogEnd}
	end = min(end, state.HighWatermark)
	if v.Next < end {
		err = sh.verifyInto(&v, end)
	}
	if err == nil && sh.truncations.Load() != truncations {
		err = errLogChanged
	}

	v.LogStart = sh.logStart.Load()
	v.Repairing = slices.ContainsFunc(sh.Damage(), func(d Damage) bool { return d.State == DamageRepairing })
	return v, err
}

// verifyInto adds the intact ranges of [v.Next, end) to v, and advances v.Next, for about verifyCopyTime at most. If some of them are
// not fsynced yet, it takes a checkpoint.
func (sh *Shard) verifyInto(v *copies.Verification, end int64) error {
	background := backgroundIO{store: sh.store}
	defer background.Close()

	began := time.Now()
	durable := true
	more := true
	err := sh.scanBy(background.fromDevice, v.Next, func(s *segment, e *ondisk.Extent, _ []byte) bool {
		if e.End <= v.Next {
			return true
		}
		intact := e.Base // Compaction has removed the offsets before the extent.
		if e.Err == nil && !e.Header.Lost() {
			intact = e.End
		}

		for from := max(e.After, v.Next); from < min(intact, end); {
			epoch := sh.EpochAt(from)
			until := sh.sameEpochUntil(epoch, from, min(intact, end))
			v.Add(copies.Range{From: from, End: until, Epoch: max(epoch, 0)})
			from = until
		}

		v.Next = e.End
		durable = durable && s.dirEntrySynced.Load() && e.To <= s.synced.Load()
		more = v.Next < end && time.Since(began) < verifyCopyTime
		return more
	})

	// The scan has run out of segments or failed, so there is no place to continue from.
	if more {
		v.Next = end
	}
	if err == nil && !durable {
		err = sh.store.checkpointer.checkpointAll([]*Shard{sh})
	}
	return err
}
