package tier

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/internal/invariant"
	"millrace/objstore"
)

// The sweeper (see sweep.go) judges the leftovers and deletes the garbage in each of its rounds. A deleted topic's tier is empty.

const (
	// garbageMax limits the object names queued for deletion. Any others are found again by a later sweep.
	garbageMax = 200_000
	// leftoversMax does the same for the objects of failed uploads.
	leftoversMax = 10_000
	// deletesPerRound is how many objects are deleted between two checks that this cluster still owns the store.
	deletesPerRound = 1000
	deletesAtOnce   = 8
	// failuresInRowMax is how many failures end a round. A worker of deleteGarbage counts consecutive ones, and then leaves
	// the rest of its round. sweep and purgeTopics count all those of one call.
	failuresInRowMax = 2
	// deleteRetryMax caps the backoff before retrying an object that the store refuses to delete.
	deleteRetryMax = time.Hour
)

// garbage is an object that no tier references or ever will.
type garbage struct {
	found    time.Time
	failures int
	retryAt  time.Time
}

// leftover is an object from an upload that failed or was superseded.
type leftover struct {
	shard  model.ShardID
	object tierformat.ID
}

// discard schedules the objects of an upload for deletion once the tier's sequence has passed theirs without referencing them.
// Until then another leader may adopt them.
func (s *Service) discard(id model.ShardID, chain []*tierformat.Footer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range chain {
		if len(s.sweeper.leftovers) < leftoversMax {
			s.sweeper.leftovers[leftover{id, f.ID}] = true
		}
	}
}

// judgeLeftovers handles the leftovers whose sequence their tier has passed: those that it does not reference become garbage.
func (s *Service) judgeLeftovers() error {
	var all []leftover
	s.locked(func() { all = slices.Collect(maps.Keys(s.sweeper.leftovers)) })

	for _, l := range all {
		image := s.image()
		t := image.Tier(l.shard)
		if image.TopicByID(l.shard.Topic) != nil && l.object.Sequence > t.Sequence {
			continue // A leader may still adopt it.
		}

		// If a manifest is lost, nobody can tell whether it references the object, which then stays in the store.
		live, err := s.objects.live(s.ctx, l.shard, t, l.object.Base)
		if err != nil && !permanent(err) {
			return err
		}
		if err == nil && !live[l.object] {
			s.addUnreferenced(l.shard, l.object)
		}
		s.locked(func() { delete(s.sweeper.leftovers, l) })
	}
	return nil
}

// addUnreferenced is addGarbage for an object that its tier has just been found to have passed, and not to lead to.
func (s *Service) addUnreferenced(id model.ShardID, object tierformat.ID) bool {
	if image := s.image(); invariant.Enabled && image.TopicByID(id.Topic) != nil {
		t := image.Tier(id)
		invariant.Check(object.Sequence <= t.Sequence && (!t.Holds() || object != t.Head.ID), "%s is no garbage of %+v", object.Name(id), t)
	}
	return s.addGarbage(object.Name(id), time.Now())
}

// addGarbage queues an object for deletion once the delete delay has elapsed since found. It returns false if the queue is
// full.
func (s *Service) addGarbage(name string, found time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.sweeper.garbage
	if _, known := all[name]; !known && len(all) < garbageMax {
		all[name] = garbage{found: found}
	}
	return len(all) < garbageMax
}

// deleteGarbage deletes the objects whose delay has elapsed, as long as this cluster owns the store. An object that cannot be
// deleted is retried with backoff, and does not hold up the others.
func (s *Service) deleteGarbage(delay time.Duration) (first error) {
	var due []string
	s.locked(func() {
		now := time.Now()
		for name, g := range s.sweeper.garbage {
			if now.Sub(g.found) >= delay && !now.Before(g.retryAt) {
				due = append(due, name)
			}
		}
	})

	for round := range slices.Chunk(due, deletesPerRound) {
		// Confirm asks the store whether this cluster still owns it. A cluster that was restored from this one may need the objects.
		if err := s.o.Bucket.Confirm(s.ctx); err != nil {
			return err
		}

		var workers sync.WaitGroup
		errs := make([]error, deletesAtOnce)
		for w := range errs {
			workers.Go(func() {
				for i, inRow := w, 0; i < len(round) && inRow < failuresInRowMax; i += deletesAtOnce {
					if err := s.deleteObject(round[i]); err != nil {
						errs[w] = err
						inRow++
					} else {
						inRow = 0
					}
				}
			})
		}
		workers.Wait()
		first = cmp.Or(first, cmp.Or(errs...))
	}
	return first
}

// deleteObject deletes one object of the garbage queue, and takes it off the queue or schedules its next attempt.
func (s *Service) deleteObject(name string) error {
	err := s.o.Bucket.Delete(s.ctx, name)

	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.Metrics.DeletedObjects.Add(1)
		delete(s.sweeper.garbage, name)
		return nil
	}

	g := s.sweeper.garbage[name]
	pause := backoff(g.failures)
	if errors.Is(err, objstore.ErrDenied) { // probably long-lived, such as a legal hold
		pause = min(backoffMin<<min(g.failures, 20), deleteRetryMax)
	}
	g.failures++
	g.retryAt = time.Now().Add(pause)
	s.sweeper.garbage[name] = g
	return err
}
