package tier

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/retention"
	"millrace/engine/tierformat"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// A tiered topic has two retentions. The total one deletes records altogether, by a commit of a higher Tier.Start; the sweeper deletes
// their objects later. The local one evicts.

// manifestTimeout limits how long a failing store can delay one round of retention.
const manifestTimeout = 5 * time.Second

// limits is a retention policy evaluated at one moment.
type limits struct {
	retention.Limits
	now int64 // milliseconds
}

func (m limits) expired(time int64) bool { return m.Expired(time, m.now) }

// takesAll reports whether a tier's totals show that all its objects go. pending is the number of bytes that exist only locally.
func (m limits) takesAll(t cluster.Tier, pending int64) bool {
	return m.expired(t.NewestTime) || m.Exceeded(pending)
}

// keepsAll reports whether they show that none goes.
func (m limits) keepsAll(t cluster.Tier, pending int64) bool {
	return t.OldestTime != 0 && !m.expired(t.OldestTime) && !m.Exceeded(min(t.Bytes, t.ObjectBytes)+pending)
}

// cut returns the offset below which segments are to be deleted, given that those below from already are. timeOf returns the
// time by which a segment's age is measured.
func (m limits) cut(segments []engine.SegmentInfo, from, highWatermark int64, timeOf func(engine.SegmentInfo) int64) int64 {
	var rest int64

	for _, s := range segments {
		rest += s.DiskBytes
	}
	for _, s := range segments {
		rest -= s.DiskBytes
		if s.End <= from {
			continue
		}
		if s.LogBytes == 0 || (!m.expired(timeOf(s)) && !m.Exceeded(rest)) {
			break
		}
		if s.End > highWatermark { // The followers that would commit the rest may be waiting for the space of the committed part.
			return max(from, highWatermark)
		}
		from = s.End
	}
	return from
}

// retain applies the total and the local retention to the tiered partitions that this node leads. Ages are ignored for some rounds after a
// jump of the wall clock. While retention is on hold only the local one applies, since an eviction loses no record.
func (s *Service) retain(clock *engine.ClockWatch) {
	now := time.Now()
	byAge := clock.Trusted(now, now)
	storeUp := true
	held := s.o.Held()
	at := func(age time.Duration, bytes int64) limits {
		if !byAge {
			age = engine.Forever
		}
		return limits{retention.Limits{Age: age, Bytes: bytes}, now.UnixMilli()}
	}

	for _, p := range s.all() {
		l, leads := s.leading(p.id)
		if !leads || !l.config.RemoteStorage || s.ctx.Err() != nil {
			continue
		}

		total := at(engine.Forever, -1)
		if l.config.CleanupDelete {
			total = at(l.config.RetentionAge, l.config.RetentionBytes)
		}
		var err error
		if !held && s.mayApplyRetention(p, retentionOf(&l.config)) {
			err = s.expire(p, l, total, &storeUp)
		}

		// expire may have committed a new start.
		l, leads = s.leading(p.id)
		if leads && l.config.RemoteStorage {
			err = errors.Join(err, s.evict(p, l, at(l.config.LocalRetentionAge, l.config.LocalRetentionBytes)))
		}
		if err != nil && !errors.Is(err, errOvertaken) && s.ctx.Err() == nil {
			s.report(p, slog.LevelWarn, "retention failed", "err", err)
		}
	}
}

// retentionOf returns a partition's retention settings, whatever its cleanup.policy.
func retentionOf(c *config.Topic) retention.Limits {
	return retention.Limits{Age: c.RetentionAge, Bytes: c.RetentionBytes}
}

// mayApplyRetention reports whether retention settings may be applied. An old copy of the cluster state may have a shorter
// retention than the original had in the end, so settings from before the start are not applied until the state is verified.
func (s *Service) mayApplyRetention(p *partition, r retention.Limits) bool {
	return s.o.Bucket == nil || p.retentionAtStart == nil || *p.retentionAtStart != r || s.o.Bucket.Verified()
}

// expire commits the log start that follows from the total retention. It reads manifests only if the tier's totals do not show which
// objects expire. If the store fails, it clears *storeUp, which spares the other partitions of this round the wait.
func (s *Service) expire(p *partition, l logView, m limits, storeUp *bool) error {
	t := l.tier
	localFrom := func(offset int64) int64 {
		rest := m
		if m.Bytes > 0 {
			offset = max(offset, min(l.shard.RetainedFrom(m.Bytes), l.state.HighWatermark))
			rest.Bytes = -1
		}
		return rest.cut(l.shard.Reader().Segments(), offset, l.state.HighWatermark, func(s engine.SegmentInfo) int64 { return s.Time })
	}

	start := t.LogStart(l.state.LogStart)
	var pending int64
	var err error
	if m.Bytes >= 0 {
		pending, err = s.localOnlyBytes(p, l)
		if err != nil {
			return err
		}
	}

	switch {
	case !t.Holds() || l.backup(): // the objects of a backup also have superseded records, which must not count
		if cut := localFrom(start); cut > start {
			return s.raiseStart(s.ctx, l.id, l.state.LeaderEpoch, cut)
		}
		// A backup is the store's copy of a compacted log that is wholly local, so only the segments decide what expires. Without limits,
		// the steps below only recompute totals that raise has left as upper bounds.
		m = limits{Limits: retention.Limits{Age: engine.Forever, Bytes: -1}}
	case m.takesAll(t, pending):
		// All objects expire, and perhaps local segments after them.
		return s.raiseStart(s.ctx, l.id, l.state.LeaderEpoch, localFrom(t.End))
	}

	if !t.Holds() || !*storeUp || m.keepsAll(t, pending) {
		return nil
	}

	ctx, cancel := context.WithTimeout(s.ctx, manifestTimeout)
	defer cancel()
	kept, err := s.keptObjects(ctx, l, m, pending)
	if err != nil {
		*storeUp = permanent(err)
		return err
	}
	return s.trim(l, kept)
}

// localOnlyBytes returns what the records that exist only locally count against retention.bytes: the space of those that have their final
// size. Plain ones do not while uploads work and shrink, or a burst would push out many times its size of compressed history.
func (s *Service) localOnlyBytes(p *partition, l logView) (int64, error) {
	var failing bool
	s.locked(func() { failing = p.err != nil })
	uploadsShrink := !failing && l.uploads() && s.settings().Compress && l.tier.ObjectBytes < l.tier.Bytes

	r := l.shard.Reader()
	final := slices.DeleteFunc(r.Segments(), func(s engine.SegmentInfo) bool { return s.Pending || (uploadsShrink && !s.Compressed) })
	return r.DiskBytesFrom(final, l.uploadFrom())
}

func counted(m tierformat.Manifest) (bytes int64) {
	for _, e := range m {
		bytes += e.Counted()
	}
	return bytes
}

// keptObjects returns the manifest of the objects that retention keeps, with the first run expanded. pending is the number of
// bytes that exist only locally.
func (s *Service) keptObjects(ctx context.Context, l logView, m limits, pending int64) (tierformat.Manifest, error) {
	kept, err := s.objects.manifest(ctx, l.id, headOf(l.tier))
	kept = kept.From(l.tier.Start)
	rest := pending + counted(kept)
	for err == nil && len(kept) > 0 {
		if first := kept[0]; m.expired(first.Time) || m.Exceeded(rest-first.Counted()) {
			kept = kept[1:]
			rest -= first.Counted()
		} else if !first.Run {
			break
		} else {
			var run tierformat.Manifest
			run, err = s.objects.manifest(ctx, l.id, first)
			kept = slices.Concat(run.Objects().From(l.tier.Start), kept[1:])
			rest = pending + counted(kept)
		}
	}
	return kept, err
}

// trim commits a tier that holds only the kept objects, with updated totals. If the tier has changed since l was taken, kept may be
// incomplete, so only the start is raised.
func (s *Service) trim(l logView, kept tierformat.Manifest) error {
	start := l.tier.End
	if len(kept) > 0 {
		start = kept[0].From
	}
	return s.commit(s.ctx, l.id, l.state.LeaderEpoch, func(t *cluster.Tier) bool {
		unchanged := t.Revision == l.tier.Revision
		if t.End < l.tier.End { // tiering was switched off and on
			return false
		}
		raise(t, start)
		if unchanged && len(kept) > 0 {
			summarize(t, kept)
		}
		return true
	})
}

// raiseStart commits a higher log start, which may be beyond the uploaded records.
func (s *Service) raiseStart(ctx context.Context, id model.ShardID, epoch int32, start int64) error {
	return s.commit(ctx, id, epoch, func(t *cluster.Tier) bool {
		raise(t, start)
		return true
	})
}

// raise moves a tier's start up to start. An OldestTime of 0 marks its totals as upper bounds until expire recomputes them. A start at
// or beyond the end leaves a tier without objects.
func raise(t *cluster.Tier, start int64) {
	switch {
	case start <= t.Start:
	case start < t.End:
		t.Start = start
		t.OldestTime = 0
	default:
		*t = cluster.Tier{Revision: t.Revision, Sequence: t.Sequence, Start: start, End: start, Behind: t.Behind}
	}
}

// evict deletes the local segments that are below the log start, and has those evicted that are uploaded and beyond the local
// retention.
func (s *Service) evict(p *partition, l logView, m limits) error {
	t := l.tier
	local := l.state.LogStart
	if t.Start > local {
		return l.shard.FollowLogStart(t.Start)
	}

	segments := l.shard.Reader().Segments()
	desired := local
	// Nothing is evicted from a compacted topic, or while the store may have records that compaction has removed, which consumers would
	// read again. Nor is it while this node may not write to the store, which may belong to another cluster state.
	if !l.config.CleanupCompact && !s.holdsRemoved(l) && s.writable() == nil {
		// A timestamp in the future must not pin a segment to the disk.
		desired = m.cut(segments, local, l.state.HighWatermark, func(s engine.SegmentInfo) int64 { return min(s.Time, s.Written) })
	}
	if desired > t.End {
		// Records must be uploaded before they can be evicted, so the upload is made due at once.
		s.locked(func() { p.wanted = true })
	}

	target := local
	for _, segment := range segments {
		if segment.End <= min(desired, t.End) {
			target = max(target, segment.End)
		}
	}
	if target > local {
		s.startEviction(p, l, target, func(err error) {
			if err != nil {
				s.report(p, slog.LevelWarn, "retention failed", "err", err)
			}
		})
	}
	// This deletes nothing. It commits a local log start that the tier does not show as evicted yet, as after a restore.
	return s.evictBelow(l, segments, local)
}
