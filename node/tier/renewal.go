package tier

import (
	"fmt"
	"maps"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/tierformat"
)

// Objects are immutable, so records that compaction has removed from the log leave the store only by a renewal of the whole chain. The
// renewal that replaces a bad object begins at that object: all later ones name it in their manifests.

// renewBytesMin is the size below which a renewal is not worth the space that it frees.
const renewBytesMin = 1 << 20

// chainState is what a leader has learned about a partition's chain in one leader epoch. Service.mu guards it.
type chainState struct {
	logKey
	compared int64 // the shard's rewrite count when the chain was last compared with the log, or -1
	differs  bool  // whether that comparison found a difference
	// dirtySince is the log's engine.CompactionProgress.DirtySince when the chain last matched the log, or 0 if unknown. Any
	// record removed from the log since then was superseded after that time.
	dirtySince int64
	compareAt  time.Time // when to repeat a comparison that the store has failed
	growth     float64   // the size of the appends that were last uploaded, relative to their size in the log

	skipped   *localDamage // the last records that were left out of the chain
	preserved *localDamage // damaged records that may be intact only in the chain, which rules out a renewal
	bad       *badObject   // an object that has failed its verification, until the next attempt to replace it has ended
}

func (l logView) key() logKey { return logKey{l.shard, l.state.LeaderEpoch} }

// chainStateLocked returns the partition's chainState for the current leader epoch, creating it if necessary.
func (s *Service) chainStateLocked(l logView) *chainState {
	u := &s.uploads
	if chain := u.chains[l.id]; chain != nil && chain.logKey == l.key() {
		return chain
	}

	if u.chains == nil {
		u.chains = map[model.ShardID]*chainState{}
	}
	if len(u.chains) > 2*len(s.partitions) {
		maps.DeleteFunc(u.chains, func(id model.ShardID, _ *chainState) bool { return s.partitions[id] == nil })
	}
	u.chains[l.id] = &chainState{logKey: l.key(), compared: -1, growth: 1}
	return u.chains[l.id]
}

// whollyLocal reports whether nothing is evicted, so that nobody reads the objects.
func (l logView) whollyLocal() bool { return l.state.LogStart <= l.tier.LogStart(l.state.LogStart) }

// backup reports whether the objects are only a backup of the log, because the partition is compacted and wholly local.
func (l logView) backup() bool { return l.config.CleanupCompact && l.whollyLocal() }

// foreign reports whether the backup is foreign, as after an unclean election.
func (l logView) foreign() bool {
	if !l.backup() || !l.tier.Holds() {
		return false
	}
	epoch := l.shard.EpochAt(l.tier.End - 1)
	return epoch >= 0 && epoch < l.tier.LastEpoch
}

// compacted reports whether the log may lack records that it once had, whatever cleanup.policy is now.
func (l logView) compacted() bool {
	return l.config.CleanupCompact || l.shard.CompactionProgress().End > l.state.LogStart
}

// comparisonDue reports whether compaction may have changed the log since c.differs was computed.
func (c *chainState) comparisonDue(l logView) bool {
	return c.compared != l.shard.Revision() && l.whollyLocal() && l.compacted()
}

// renewalDue reports whether the chain must be replaced: because it comes from a different history, consists mostly of superseded records,
// or holds compacted-away records that violate max.compaction.lag.ms or that an eviction would expose to consumers again. The log must be
// able to replace all of it, so nothing may be evicted, and the last stable offset, at which uploads stop, must have reached the chain's
// end.
func (c *chainState) renewalDue(l logView, now time.Time) bool {
	t := l.tier
	switch {
	case !l.whollyLocal() || !t.Holds() || l.state.LastStable < t.End:
		return false
	case l.foreign():
		return true
	case c.preserved.within(l):
		return false
	case !l.config.CleanupCompact:
		return c.differs
	}

	late := now.UnixMilli()-c.dirtySince >= l.config.MaxCompactionLag.Milliseconds()
	return c.differs && (late || (t.Bytes > renewBytesMin && t.Bytes > 2*c.renewedBytes(l)))
}

// renewedBytes estimates the Tier.Bytes of a new chain. An upload unpacks what is still packed in the log.
func (c *chainState) renewedBytes(l logView) (bytes int64) {
	for _, s := range l.shard.Reader().Segments() {
		if s.Compressed {
			bytes += s.LogBytes
		} else {
			bytes += int64(c.growth * float64(s.LogBytes))
		}
	}
	return bytes
}

// repairDueLocked reports whether a bad object is to be replaced now. It is not while local damage among the records to upload awaits
// another replica, since the upload would only fail.
func (s *Service) repairDueLocked(l logView) bool {
	bad := s.chainStateLocked(l).bad
	if bad == nil || l.state.LogStart >= l.tier.End || !l.tier.Holds() || l.state.LastStable < l.tier.End {
		return false
	}
	d, corrupt := l.shard.DamageFrom(bad.base)
	return !corrupt || d.Base >= l.tier.End || !s.awaitsReplica(l, d.Base)
}

// planRenewal returns the offset at which a renewal begins, and the manifest of the objects that it keeps. It also marks the partition
// as renewing, which nextUpload ends.
func (s *Service) planRenewal(p *partition, l logView) (base int64, kept tierformat.Manifest, err error) {
	start := l.tier.LogStart(l.state.LogStart)
	base = max(start, l.state.LogStart)
	s.locked(func() {
		// Keep tombstones meanwhile: if one were purged, its key's old value would remain in the new chain.
		p.renewing = true
		l.shard.SetBackedUp(0)
		// A repair begins at the bad object, or at the local log start if that is higher. A compacted log of which nothing is evicted
		// is uploaded whole, since the earlier objects may have old values whose tombstones the log has dropped.
		if bad := s.chainStateLocked(l).bad; bad != nil && !(l.whollyLocal() && l.compacted()) {
			base = max(base, bad.base)
		}
	})
	if base == start {
		return start, nil, nil
	}

	kept, err = s.objects.manifestBelow(s.ctx, l.id, l.tier, base)
	switch {
	// A manifest is missing or damaged, but the log has every record, so the whole chain is replaced.
	case missingOrDamaged(err) && l.whollyLocal():
		return start, nil, nil
	case missingOrDamaged(err):
		err = fmt.Errorf("no manifest leads to the evicted records: put the object back, or give them up with "+
			"`millrace topic delete-records` below offset %d: %w", l.state.LogStart, err)
	}
	return base, kept, err
}

// noteComparison records the result of comparing the chain with the log at the given compaction progress.
func (c *chainState) noteComparison(progress engine.CompactionProgress, differs bool) {
	c.compared = progress.Revision
	c.differs = differs
	if !differs {
		c.dirtySince = progress.DirtySince
	}
}

// holdsRemoved reports whether the chain may have records that compaction has removed from the log. Nothing may be evicted
// then, or consumers would read them again.
func (s *Service) holdsRemoved(l logView) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	chain := s.chainStateLocked(l)
	return l.whollyLocal() && (chain.differs || chain.comparisonDue(l))
}
