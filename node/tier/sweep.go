package tier

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/internal/logs"
	"millrace/meta/cluster"
	"millrace/objstore"
)

// The sweeper finds the objects that are no longer needed, and queues them for deletion (see garbage.go). A full listing covers all
// objects of a partition, and a partial one only the latest sequences. A zero time makes a listing due at once.

const (
	// The interval between full listings of a partition is one sweepInterval for every objectsPerSweep objects that it has, so
	// that the requests per day do not grow with its retention. Full listings find the garbage that a crash left behind; other
	// garbage is known as soon as it arises.
	sweepInterval   = 24 * time.Hour
	objectsPerSweep = 1000
	// sweepWarnInterval is the time between two warnings of a sweep that keeps failing.
	sweepWarnInterval = time.Minute
)

// sweeper is the state of the goroutine that deletes objects.
type sweeper struct {
	// Service.mu guards these two.
	garbage   map[string]garbage // by name
	leftovers map[leftover]bool

	purges   map[model.TopicID]purge
	failures int
	retryAt  time.Time
	warnings logs.Limiter
}

// sweepState schedules the listings of a partition. Service.mu guards it.
type sweepState struct {
	sweepAt   time.Time // time of the next partial listing
	sweepsDue int
	// sweepAbove is the sequence above which partial listings look for the leftovers of uploads.
	sweepAbove  int64
	fullSweepAt time.Time
	swept       cluster.Tier // the tier as the sweeper last saw it while this node led the partition
	sweptEpoch  int32
}

// purge tracks the removal of a deleted topic's objects.
type purge struct {
	looked time.Time // time of the last listing, or when the deletion was first seen
	empty  bool
}

// sweepSoonLocked schedules a number of listings of the partition, one delete delay apart. A second listing finds objects
// written by requests that completed late.
func (p *partition) sweepSoonLocked(times int) {
	if p.sweepsDue == 0 {
		p.sweepAt = time.Time{}
		p.sweepAbove = p.swept.Sequence - 1 // A failed attempt has the same sequence as the one that was committed.
	}
	p.sweepsDue = max(p.sweepsDue, times)
}

// sweep finds garbage, and deletes the garbage that is older than millrace.tier.delete.delay.ms. It does nothing while this node may not
// write to the store. After failuresInRowMax failed partitions, consecutive or not, it leaves the others to the next call.
func (s *Service) sweep() {
	w := &s.sweeper
	delay := s.settings().DeleteDelay
	if s.writable() != nil || time.Now().Before(w.retryAt) {
		return
	}

	failed := errors.Join(s.judgeLeftovers(), s.purgeTopics(delay), s.deleteGarbage(delay))
	failures := 0
	for _, p := range s.all() { // The order is random, so partitions that keep failing do not starve the others.
		if failures == failuresInRowMax {
			break
		}
		if err := s.sweepPartition(p, delay); err != nil {
			failed = cmp.Or(failed, err)
			failures++
		}
	}
	if failed == nil {
		w.failures = 0
		return
	}

	if s.ctx.Err() == nil && w.warnings.Due(sweepWarnInterval) {
		s.o.Logger.Warn("objects that are no longer needed stay in the store, retrying", "err", failed)
	}
	w.retryAt = time.Now().Add(backoff(w.failures))
	w.failures++
}

// sweepPartition notes the objects that retention has freed, and lists the partition if that is due. A listing may lead to a commit;
// see passUncommitted.
func (s *Service) sweepPartition(p *partition, delay time.Duration) error {
	l, leads := s.leading(p.id)
	if !leads {
		return nil
	}

	var before cluster.Tier
	s.locked(func() {
		if p.sweptEpoch != l.state.LeaderEpoch { // the previous leader may have left unknown garbage
			p.sweptEpoch = l.state.LeaderEpoch
			p.swept = l.tier
			p.sweepAbove = l.tier.Sequence - 1
			p.fullSweepAt = time.Time{}
		}
		before = p.swept
		p.swept = l.tier
	})
	allNoted := s.noteExpired(p.id, before, l.tier)

	now := time.Now()
	due := false
	// The listing covers the sequences above this one, so -1 makes it a full listing.
	above := int64(-1)
	s.locked(func() {
		if !allNoted {
			p.fullSweepAt = time.Time{}
		}
		soon := p.sweepsDue > 0 && !now.Before(p.sweepAt)
		full := !now.Before(p.fullSweepAt)
		if soon {
			p.sweepsDue--
			p.sweepAt = now.Add(delay)
		}
		due = soon || full
		// A new backup of a compacted log and the end of tiering free objects of any sequence.
		if !full && l.config.RemoteStorage && !l.config.CleanupCompact {
			above = p.sweepAbove
		}
	})
	if !due {
		return nil
	}

	objects, done, err := s.findGarbage(p, l, above)
	if permanent(err) { // the other partitions are not affected
		s.report(p, slog.LevelWarn, "objects are not swept, since a manifest cannot be read", "err", err)
		done = true
		err = nil
	}
	s.locked(func() {
		switch {
		case above < 0 && done:
			p.fullSweepAt = now.Add(sweepInterval * time.Duration(max(objects/objectsPerSweep, 1)))
		case above < 0:
			p.fullSweepAt = now.Add(delay)
		case !done:
			p.sweepsDue = max(p.sweepsDue, 1)
			p.sweepAt = now.Add(delay)
		}
	})
	if errors.Is(err, errOvertaken) {
		return nil
	}
	return err
}

// noteExpired marks as garbage the objects that the tier before references and that lie below the start of the tier now. It
// reads only their manifests, which are usually cached. It returns false if other objects may have been freed between the two.
func (s *Service) noteExpired(id model.ShardID, before, now cluster.Tier) (complete bool) {
	// The head of a new chain has a lower base than the end of the old one.
	if now.Head != before.Head && before.Holds() && now.Holds() && now.Head.Base < before.End {
		return false
	}
	if now.Start <= before.Start {
		return true
	}

	// Objects that were uploaded since may have expired too, and the manifest of before does not list them.
	complete = now.Start <= before.End || now.Sequence == before.Sequence
	err := s.objects.walk(s.ctx, id, before, before.Start, func(e tierformat.Entry) bool {
		// Returning true makes walk descend into the run.
		if e.Run {
			return e.From < now.Start
		}
		if e.End > now.Start {
			return false
		}
		complete = s.addUnreferenced(id, e.ID) && complete
		return true
	})
	return complete && err == nil
}

// findGarbage lists the objects above a sequence, and marks as garbage those that the tier has passed and does not reference.
// They stay garbage however stale the tier is, since later manifests only add later objects. It returns how many objects it
// listed; done is false if another listing is needed.
func (s *Service) findGarbage(p *partition, l logView, above int64) (objects int, done bool, err error) {
	var refs []tierformat.Ref
	if err := s.objects.do(s.ctx, func(store objstore.Store) (err error) {
		refs, err = listObjectsAfter(s.ctx, store, l.id, max(above, 0))
		return err
	}); err != nil {
		return 0, false, err
	}

	// A higher epoch is that of a later leader, or of a cluster restored from this one.
	refs = slices.DeleteFunc(refs, func(r tierformat.Ref) bool { return r.LeaderEpoch > l.state.LeaderEpoch })
	if len(refs) == 0 {
		return 0, true, nil
	}

	highest := int64(0)
	lowestBase := refs[0].Base
	for _, ref := range refs {
		highest = max(highest, ref.Sequence)
		lowestBase = min(lowestBase, ref.Base)
	}
	if err := s.passUncommitted(p, highest); err != nil {
		return 0, false, err
	}

	t := s.image().Tier(l.id)
	live, err := s.objects.live(s.ctx, l.id, t, lowestBase)
	if err != nil {
		return 0, false, err
	}
	for _, ref := range refs {
		if ref.Sequence <= t.Sequence && !live[ref.ID] && !s.addUnreferenced(l.id, ref.ID) {
			return 0, false, nil
		}
	}
	return len(refs), highest <= t.Sequence, nil
}

// passUncommitted raises a tier's sequence to that of objects which no upload will commit, which makes them garbage. It does so only if the
// local log has their records, or the topic allows unclean elections. If the log has had their records but has them no longer, it commits
// the objects instead and returns errOvertaken. It does nothing during an upload, which may yet commit them, or if tiering is off, since
// switching it off has raised the sequence already.
func (s *Service) passUncommitted(p *partition, sequence int64) error {
	l, leads := s.leading(p.id)
	uploading := false
	s.locked(func() { uploading = p.uploading })
	if !leads || uploading || sequence <= l.tier.Sequence || !l.config.RemoteStorage {
		return nil
	}

	if err := s.resolveSurplus(p, l); err != nil {
		if errors.Is(err, s.recentConflict(p)) {
			return nil // reported by the partition's status
		}
		return err
	}
	return s.commit(s.ctx, l.id, l.state.LeaderEpoch, func(now *cluster.Tier) bool {
		now.Sequence = max(now.Sequence, sequence)
		return true
	})
}

// purgeTopics runs on the controller, and removes the objects of deleted topics after the delay. A topic's tombstone is dropped once its
// prefix has been found empty twice, one delay apart. The second listing finds the objects of uploads that completed late. After
// failuresInRowMax failed topics, consecutive or not, the others wait for the next call.
func (s *Service) purgeTopics(delay time.Duration) (first error) {
	w := &s.sweeper
	deleted := s.image().DeletedTiers()
	if !s.o.Controls() {
		deleted = nil
	}
	maps.DeleteFunc(w.purges, func(id model.TopicID, _ purge) bool { return !slices.Contains(deleted, id) })

	failures := 0
	for _, id := range deleted {
		last, known := w.purges[id]
		if !known {
			w.purges[id] = purge{looked: time.Now()}
		}
		if !known || time.Since(last.looked) < delay || failures == failuresInRowMax {
			continue
		}

		listed, err := objstore.ListAll(s.ctx, s.o.Bucket, tierformat.TopicPrefix(id))
		for _, object := range listed {
			s.addGarbage(object.Name, time.Time{}) // the delay is over
		}
		if err == nil && last.empty && len(listed) == 0 {
			err = s.forget(id)
		}
		if err != nil {
			first = cmp.Or(first, err)
			failures++
			continue
		}
		w.purges[id] = purge{time.Now(), len(listed) == 0}
	}
	return first
}

// forget removes a deleted topic from the cluster state, once a listing has shown none of its objects.
func (s *Service) forget(id model.TopicID) error {
	// An unmounted store directory lists as empty too, so check first that the store is really there.
	if err := s.o.Bucket.Confirm(s.ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(s.ctx, commitTimeout)
	defer cancel()
	return s.o.Controller.ForgetTier(ctx, cluster.ForgetTier{Topic: id})
}
