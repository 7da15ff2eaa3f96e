//go:build invariants

package engine

import (
	"errors"
	"fmt"
	"slices"

	"millrace/internal/invariant"
)

// checkInvariantsLocked panics if the shard's structures contradict each other. Most such bugs only leak memory or repeat work, so
// no client would notice them.
func (sh *Shard) checkInvariantsLocked() {
	err := errors.Join(sh.checkOffsets(), sh.checkSegments(), sh.checkEpochs(), sh.producers.CheckLinks(), sh.transactions.CheckOrder())
	invariant.Check(err == nil, "shard %s: %v", sh.id, err)
}

func (sh *Shard) checkOffsets() error {
	high, end := sh.highWatermark.Load(), sh.logEnd.Load()
	if high > end || end > sh.next {
		return fmt.Errorf("the high watermark is %d, the log end %d and the next offset %d", high, end, sh.next)
	}

	for _, a := range sh.waiting {
		if a.LastOffset < high {
			return fmt.Errorf("the append at offset %d still waits for the high watermark, or behind offset %d", a.LastOffset, high)
		}
		high = a.LastOffset
	}
	return nil
}

// checkSegments reports segments that are out of order, or whose flags contradict each other or the shard's queue for fsyncs.
func (sh *Shard) checkSegments() error {
	list := sh.list.Load().segments
	for i, s := range list {
		switch {
		case s.previous != nil:
			return fmt.Errorf("%s keeps its predecessor in memory", s.path)
		case i > 0 && (!list[i-1].sealed.Load() || list[i-1].base > s.base):
			return fmt.Errorf("%s follows a segment that is active or begins later", s.path)
		case s.firstWritten.Load() != 0 && !s.empty() && !s.compressed && s.inherited.Load():
			return fmt.Errorf("%s was written, and may lose the descriptor that would report a failed writeback", s.path)
		case s.unsynced && !slices.Contains(sh.unsynced, s):
			return fmt.Errorf("%s is not queued for its fsync", s.path)
		case s.index.Pins() < 0:
			return fmt.Errorf("the index of %s was unpinned more often than pinned, so it may be unloaded under a reader", s.path)
		}
	}

	for i, s := range sh.unsynced {
		if !s.unsynced || slices.Index(sh.unsynced, s) != i {
			return fmt.Errorf("%s stays queued after its fsync", s.path)
		}
	}
	return nil
}

// checkEpochs reports a history of leader epochs that is out of order, or contradicts the log start or the shard's own epoch.
func (sh *Shard) checkEpochs() error {
	epochs := sh.epochsLocked().List
	for i := 1; i < len(epochs); i++ {
		if epochs[i-1].Epoch >= epochs[i].Epoch || epochs[i-1].Start >= epochs[i].Start {
			return fmt.Errorf("the epochs %v do not increase", epochs)
		}
	}

	if start := sh.logStart.Load(); len(epochs) > 0 && epochs[0].Start < start {
		return fmt.Errorf("the epochs %v begin below the log start %d", epochs, start)
	}
	if known := sh.leaderEpoch.Load(); known < epochs.Latest() {
		return fmt.Errorf("the leader epoch %d is below the epochs %v", known, epochs)
	}
	return nil
}
