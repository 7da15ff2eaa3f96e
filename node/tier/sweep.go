package tier

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/meta/cluster"
	"millrace/objstore"
)

const (
	sweepInterval = 24 * time.Hour
	// garbageMax bounds the names that wait for their deletion. Others are found again.
	garbageMax = 200_000
	// deletesPerRound is how many objects are deleted between two looks at who owns the store.
	deletesPerRound = 1000
	deletesAtOnce   = 8
)

// sweeper is what the goroutine that deletes objects keeps.
type sweeper struct {
	garbage map[string]time.Time // when each object was found; guarded by Service.mu

	purges   map[model.TopicID]purge
	failures int
	retryAt  time.Time
}

// purge is how far the objects of a deleted topic are removed.
type purge struct {
	looked time.Time // or when the deletion was first seen
	empty  bool
}

// sweepSoonLocked asks for some listings of the partition, one delay apart. The second finds what a late request has left.
func (p *partition) sweepSoonLocked(times int) {
	if p.sweepsDue == 0 {
		p.sweepAt = time.Time{}
	}
	p.sweepsDue = max(p.sweepsDue, times)
}

// discard marks objects as garbage that no tier has or will have.
func (s *Service) discard(id model.ShardID, chain []*tierformat.Footer) {
	for _, f := range chain {
		s.addGarbage(f.Name(id))
	}
}

// addGarbage reports whether there was room for the name.
func (s *Service) addGarbage(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	garbage := s.sweeper.garbage
	if _, known := garbage[name]; !known && len(garbage) < garbageMax {
		garbage[name] = time.Now()
	}
	return len(garbage) < garbageMax
}

// sweep finds garbage and deletes what has waited for millrace.tier.delete.delay.ms.
func (s *Service) sweep() {
	w, delay := &s.sweeper, s.settings().DeleteDelay
	if s.writable() != nil || time.Now().Before(w.retryAt) {
		return
	}
	err := errors.Join(s.deleteGarbage(delay), s.purgeTopics(delay))
	for _, p := range s.all() {
		if err == nil {
			err = s.sweepPartition(p, delay)
		}
	}
	if err == nil {
		w.failures = 0
		return
	}
	if w.failures == 0 && s.ctx.Err() == nil {
		s.o.Logger.Warn("objects that are no longer needed stay in the store, retrying", "err", err)
	}
	w.retryAt, w.failures = time.Now().Add(backoff(w.failures)), w.failures+1
}

// sweepPartition lists a partition if that is due, or its log start has moved.
func (s *Service) sweepPartition(p *partition, delay time.Duration) error {
	l, leads := s.leading(p.id)
	now, due := time.Now(), false
	s.locked(func() {
		if leads && l.tier.Start != p.sweptStart {
			p.sweptStart = l.tier.Start
			p.sweepSoonLocked(1)
		}
		if due = leads && !now.Before(p.sweepAt); due {
			if p.sweepsDue, p.sweepAt = max(p.sweepsDue-1, 0), now.Add(delay); p.sweepsDue == 0 {
				p.sweepAt = now.Add(sweepInterval)
			}
		}
	})
	if !due {
		return nil
	}
	done, err := s.findGarbage(p, l)
	if lasting(err) { // the other partitions are not affected
		s.report(p, slog.LevelWarn, "objects are not swept, since a manifest cannot be read", "err", err)
		return nil
	}
	if !done {
		s.locked(func() { p.sweepsDue, p.sweepAt = max(p.sweepsDue, 1), now.Add(delay) })
	}
	if errors.Is(err, errOvertaken) {
		return nil
	}
	return err
}

// findGarbage notes the objects that the tier has passed in sequence and does not lead to. Those stay garbage however stale the
// tier is, since later manifests only add later objects. done is false if another look is needed.
func (s *Service) findGarbage(p *partition, l lead) (done bool, err error) {
	var refs []tierformat.Ref
	if err := s.objects.do(s.ctx, func(store objstore.Store) (err error) {
		refs, err = listObjects(s.ctx, store, l.id)
		return err
	}); err != nil {
		return false, err
	}
	// A higher epoch is that of a later leader, or of a cluster restored from this one.
	refs = slices.DeleteFunc(refs, func(r tierformat.Ref) bool { return r.LeaderEpoch > l.state.LeaderEpoch })
	t, highest, uploading := s.image().Tier(l.id), int64(0), false
	for _, ref := range refs {
		highest = max(highest, ref.Sequence)
	}
	s.locked(func() { uploading = p.uploading })
	// What an upload left uncommitted becomes garbage when the sequence passes it. But if evicted records are missing from
	// the tier, commits were lost, and the next upload rolls forward.
	if highest > t.Sequence && !uploading && l.config.RemoteStorage && l.state.LogStart <= max(t.End, t.LogStart(l.state.LogStart)) {
		if err := s.commit(s.ctx, l.id, l.state.LeaderEpoch, func(now *cluster.Tier) bool {
			now.Sequence = max(now.Sequence, highest)
			return true
		}); err != nil {
			return false, err
		}
		t = s.image().Tier(l.id)
	}
	live, err := s.objects.live(s.ctx, l.id, t)
	if err != nil {
		return false, err
	}
	for _, ref := range refs {
		if ref.Sequence <= t.Sequence && !live[ref.ID] && !s.addGarbage(ref.Name(l.id)) {
			return false, nil
		}
	}
	return highest <= t.Sequence, nil
}

func (s *Service) deleteGarbage(delay time.Duration) error {
	var due []string
	s.locked(func() {
		now := time.Now()
		for name, found := range s.sweeper.garbage {
			if now.Sub(found) >= delay {
				due = append(due, name)
			}
		}
	})
	return s.deleteAll(due)
}

// deleteAll deletes objects as long as this cluster owns the store.
func (s *Service) deleteAll(names []string) error {
	for round := range slices.Chunk(names, deletesPerRound) {
		if err := s.o.Bucket.Confirm(s.ctx); err != nil {
			return err
		}
		var workers sync.WaitGroup
		errs := make([]error, deletesAtOnce)
		for w := range errs {
			workers.Go(func() {
				for i := w; i < len(round) && errs[w] == nil; i += deletesAtOnce {
					if errs[w] = s.o.Bucket.Delete(s.ctx, round[i]); errs[w] == nil {
						s.Metrics.DeletedObjects.Add(1)
						s.locked(func() { delete(s.sweeper.garbage, round[i]) })
					}
				}
			})
		}
		if workers.Wait(); cmp.Or(errs...) != nil {
			return cmp.Or(errs...)
		}
	}
	return nil
}

// purgeTopics removes the objects of deleted topics after the delay, on the controller. A tombstone goes once its prefix was
// empty twice, one delay apart.
func (s *Service) purgeTopics(delay time.Duration) error {
	w, deleted := &s.sweeper, s.image().DeletedTiers()
	if !s.o.Controls() {
		deleted = nil
	}
	maps.DeleteFunc(w.purges, func(id model.TopicID, _ purge) bool { return !slices.Contains(deleted, id) })
	for _, id := range deleted {
		last, known := w.purges[id]
		if !known {
			w.purges[id] = purge{looked: time.Now()}
		}
		if !known || time.Since(last.looked) < delay {
			continue
		}
		listed, err := objstore.ListAll(s.ctx, s.o.Bucket, tierformat.TopicPrefix(id))
		names := make([]string, len(listed))
		for i := range listed {
			names[i] = listed[i].Name
		}
		switch {
		case err != nil:
		case len(names) > 0:
			err, w.purges[id] = s.deleteAll(names), purge{looked: last.looked}
		case last.empty:
			err = s.forget(id)
		default:
			w.purges[id] = purge{time.Now(), true}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) forget(id model.TopicID) error {
	// A directory that is not mounted is empty too.
	if err := s.o.Bucket.Confirm(s.ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(s.ctx, commitTimeout)
	defer cancel()
	return s.o.Controller.ForgetTier(ctx, cluster.ForgetTier{Topic: id})
}
