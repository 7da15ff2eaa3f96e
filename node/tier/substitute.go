package tier

import (
	"errors"
	"slices"
	"sync/atomic"
	"syscall"

	"millrace/engine"
	"millrace/engine/model"
)

// If the leader cannot read local records that are also in the object store, it serves the store's copy in their place. A "rewrite" is
// compaction's replacement of a segment.

// substitutesMax limits the offsets that are remembered. Forgetting one costs its next reader another local attempt.
const substitutesMax = 256

// substitute is a local offset at which a read has failed, and that is therefore read from the store.
type substitute struct {
	logKey
	offset   int64
	revision int64 // see engine.Shard.Revision; after the next one the store may have records that the log dropped
	cause    error
	absent   bool // the store does not have the records either: they were damaged before their upload
}

func (s *substitute) appliesTo(shard *engine.Shard) bool {
	return s.shard == shard && s.revision == shard.Revision() && s.epoch == shard.State().LeaderEpoch
}

// substitutes is a copy-on-write list, replaced under Service.mu, so that every read can consult it without a lock.
type substitutes struct{ list atomic.Pointer[[]substitute] }

func (s *substitutes) all() []substitute {
	if list := s.list.Load(); list != nil {
		return *list
	}
	return nil
}

// find returns the newest entry for an offset, or nil. It does not allocate.
func (s *substitutes) find(shard *engine.Shard, offset int64) *substitute {
	all := s.all()
	for i := len(all) - 1; i >= 0; i-- {
		if all[i].offset == offset && all[i].appliesTo(shard) {
			return &all[i]
		}
	}
	return nil
}

func (s *substitutes) addLocked(next substitute) {
	all := s.all()
	s.list.Store(new(slices.Concat(all[max(len(all)+1-substitutesMax, 0):], []substitute{next})))
}

// first describes the earliest recorded of the local offsets of a partition that are served from the store, or returns nil.
func (s *substitutes) first(l logView) *localDamage {
	for _, e := range s.all() {
		if newest := s.find(l.shard, e.offset); newest != nil && !newest.absent && e.offset >= l.state.LogStart {
			return &localDamage{e.offset, e.offset, newest.cause, "they are served from the object store; check the disk"}
		}
	}
	return nil
}

// substituted reports whether a local offset is read from the store. The topic must be tiered.
func (l Log) substituted(offset int64) bool {
	e := l.tiers.substitutes.find(l.Shard, offset)
	return e != nil && !e.absent
}

// FallBack is called by a reader whose span from Read has failed at offset. It reports whether the object store has the
// records; if so, the next Read of that offset gets them from there. It does not block.
func (l Log) FallBack(sp *engine.Span, offset int64, cause error) bool {
	if cause == nil || sp.Remote() || !unreadable(cause) {
		return false
	}
	l.Shard.Suspect(offset) // This has the records repaired.

	s := l.tiers
	if s == nil {
		return false
	}
	if e := s.substitutes.find(l.Shard, offset); e != nil {
		return !e.absent
	}

	// This is read before hasCopy, so that a rewrite in between voids the entry.
	revision := l.Shard.Revision()
	at, leads := s.leading(l.Shard.ID())
	if !leads || !s.hasCopy(at, offset) {
		return false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	known := slices.ContainsFunc(s.substitutes.all(), func(e substitute) bool { return e.appliesTo(l.Shard) })
	s.substitutes.addLocked(substitute{logKey: at.key(), offset: offset, revision: revision, cause: cause})
	if p := s.partitions[at.id]; p != nil && !known {
		s.o.Logger.Error("local records cannot be read: trying their copy in the object store", "topic", p.topic,
			"partition", p.id.Partition, "offset", offset, "err", cause)
	}
	return true
}

// unreadable reports whether an error says that stored bytes are damaged, or that the disk cannot read them.
func unreadable(err error) bool {
	for _, kind := range [...]error{engine.ErrCorrupt, model.ErrChecksum, model.ErrNotAppend, model.ErrForeign, model.ErrMalformed,
		model.ErrShort, model.ErrVersion} {
		if errors.Is(err, kind) {
			return true
		}
	}
	hostIsShort := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
	return errors.Is(err, engine.ErrStorage) && !hostIsShort
}

// hasCopy reports whether the store has exactly the records that the log should have at an offset. In a compacted range it may have more,
// and would bring deleted keys back. There it counts only if nothing is evicted and a comparison has shown that it matches the log (see
// holdsRemoved). A foreign chain never counts.
func (s *Service) hasCopy(l logView, offset int64) bool {
	if offset < l.tier.Start || offset >= l.tier.End || l.foreign() {
		return false
	}
	if !l.compacted() {
		return true
	}
	// A replica cannot know how far the log that it copied had been compacted.
	if _, p := s.image().Partition(l.id); p != nil && len(p.Replicas) == 1 && offset >= l.shard.CompactionProgress().End {
		return true
	}
	return l.whollyLocal() && !s.holdsRemoved(l)
}

// giveUpSubstitute makes an offset be read locally again, so that its reader learns of the damage instead of skipping it.
func (l Log) giveUpSubstitute(e substitute) {
	e.absent = true
	l.tiers.locked(func() { l.tiers.substitutes.addLocked(e) })
}
