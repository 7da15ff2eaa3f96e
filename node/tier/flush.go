package tier

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
)

// These are the uploads that someone waits for: those that an operator requests, and the last ones before a node stops.

const (
	// While someone is waiting for the uploads, up to smallUploadsMax additional uploads of at most smallBytesMax run
	// concurrently. Their duration is dominated by the round trip.
	smallUploadsMax = 16
	smallBytesMax   = 1 << 20
	// urgencyLasts is how long after a request for an upload someone is assumed to be waiting for it.
	urgencyLasts = 2 * time.Second

	stopPoll = 10 * time.Millisecond
	// stopPatience is how long a shutdown keeps trying without progress once all remaining uploads have failed.
	stopPatience = 2 * time.Second
	// leftLinesMax limits how many unfinished partitions a shutdown logs individually.
	leftLinesMax = 20
)

var (
	errHeld          = errors.New("the records come after the start of an open transaction")
	errDiscontinuous = errors.New("the local log does not continue what the object store has")
	errNoTime        = errors.New("the shutdown timed out")
)

// UploadNow triggers the upload of the pending records of those of the given partitions that this node leads. It does not
// block.
func (s *Service) UploadNow(ids []model.ShardID) {
	s.locked(func() {
		s.markUrgentLocked()
		for _, id := range ids {
			if p := s.partitions[id]; p != nil {
				p.wanted = true
			}
		}
	})
	s.poll()
}

func (s *Service) markUrgentLocked() {
	u := &s.uploads
	u.urgentUntil = time.Now().Add(urgencyLasts)
	if u.smallSlots == nil {
		u.smallSlots = make(chan struct{}, smallUploadsMax)
	}
}

// slotsLocked returns the semaphore that the partition's next upload must acquire. A renewal uploads old records again, so it is not small
// however little is pending.
func (s *Service) slotsLocked(l logView) chan struct{} {
	if time.Now().Before(s.uploads.urgentUntil) && l.small() && !s.renewsLocked(l) {
		return s.uploads.smallSlots
	}
	return s.uploads.slots
}

// small reports whether the pending records take at most smallBytesMax.
func (l logView) small() bool { return l.shard.Reader().Behind(l.uploadFrom()) <= smallBytesMax }

// OnCheckpoint sets the function that Checkpoint calls.
func (s *Service) OnCheckpoint(checkpoint func(context.Context) error) {
	s.locked(func() { s.uploads.checkpoint = checkpoint })
}

// Checkpoint copies the reader progress that is kept outside the cluster state into that state, so that its next backup
// includes it. It blocks.
func (s *Service) Checkpoint(ctx context.Context) error {
	var checkpoint func(context.Context) error
	s.locked(func() { checkpoint = s.uploads.checkpoint })
	if checkpoint == nil {
		return nil
	}
	return checkpoint(ctx)
}

// finalUpload is a partition whose pending records this node must upload before it stops. Service.mu guards end and failed.
type finalUpload struct {
	*partition
	view   logView
	end    int64 // the store has all offsets below this
	failed bool  // the upload has failed permanently
}

// UploadAtStop uploads the pending records of the partitions that no other node has taken over, and logs any that it could not
// upload. It returns at the latest when ctx ends, and earlier if the store keeps failing. Appends must have stopped, and only
// Close may be called afterwards.
func (s *Service) UploadAtStop(ctx context.Context) {
	// A cluster that was restored for a drill never writes to the store.
	if s.image().Store.Drill {
		return
	}

	s.locked(func() {
		s.uploads.stopping = true
		s.markUrgentLocked()
	})
	all := s.finalUploads()
	began := time.Now()
	if len(all) == 0 {
		return
	}

	s.o.Logger.Info("uploading pending records before the stop", "partitions", len(all))
	if !s.o.Alone {
		s.startUncommitted(all)
	}

	progressed := began
	uploaded := int64(0)
	for {
		open, failing, sum := s.pollFinalUploads(all)
		if sum > uploaded {
			progressed = time.Now()
			uploaded = sum
		}
		if open == 0 || (failing == open && time.Since(progressed) > stopPatience) || !sleep.For(ctx, stopPoll) {
			break
		}
	}
	s.reportLeft(all, began)
}

// finalUploads returns the partitions with pending records that this node leads, or that have no leader and could be led by it. It
// ends their backoff, and marks as failed those whose log cannot continue the records in the store.
func (s *Service) finalUploads() (all []*finalUpload) {
	image := s.image()
	self := s.o.Config.NodeID
	for _, p := range s.all() {
		_, assigned := image.Partition(p.id)
		shard := s.o.Shard(p.id)
		if assigned == nil || shard == nil {
			continue
		}
		if assigned.Leader != self && (assigned.Leader != cluster.NoLeader || !assigned.Eligible(self)) {
			continue
		}

		l := logView{id: p.id, shard: shard, state: shard.State(), config: shard.Config(), tier: image.Tier(p.id)}
		// The objects are named after this epoch, which a shard that no longer leads may not have seen.
		l.state.LeaderEpoch = assigned.LeaderEpoch
		if !l.uploads() || l.uploadFrom() >= l.state.HighWatermark {
			continue
		}

		r := &finalUpload{partition: p, view: l, end: l.uploadFrom()}
		hasGap := l.tier.Holds() && l.state.LogStart > l.tier.End
		// A quarantined log cannot be read, and one that is not Ready may lack records of the store. A foreign chain must be
		// replaced first, which takes a commit that only a standalone broker can still make.
		r.failed = l.state.Quarantined || hasGap || !s.Ready(shard) || (!s.o.Alone && l.foreign())
		s.locked(func() {
			p.retryAt = time.Time{}
			if r.failed {
				p.err = cmp.Or(p.err, errDiscontinuous)
			}
		})
		all = append(all, r)
	}

	slices.SortFunc(all, func(a, b *finalUpload) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.id.Partition, b.id.Partition))
	})
	return all
}

// pollFinalUploads keeps the uploads going. It returns the number of unfinished partitions, how many of those failed their last attempt,
// and the number of offsets uploaded so far. A standalone broker makes regular uploads, whose commits show its progress. In a cluster,
// putUncommitted advances r.end.
func (s *Service) pollFinalUploads(all []*finalUpload) (open, failing int, uploaded int64) {
	var ids []model.ShardID
	s.locked(func() {
		for _, r := range all {
			if s.o.Alone {
				r.end = max(r.end, s.image().Tier(r.id).End)
			}
			uploaded += r.end - r.view.uploadFrom()
			if r.failed || r.end >= r.view.state.LastStable {
				continue
			}
			ids = append(ids, r.id)
			if r.err != nil {
				failing++
			}
		}
	})
	if s.o.Alone {
		s.UploadNow(ids)
	}
	return len(ids), failing, uploaded
}

// startUncommitted starts the final uploads of a cluster member that is stopping. It cannot commit them, since it has handed
// over its leadership or has no quorum left. A restore finds the objects by listing the store.
func (s *Service) startUncommitted(all []*finalUpload) {
	large := make(chan struct{}, uploadsMax) // uploads that are waiting for a commit never release the regular slots
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, r := range all {
		if r.failed || r.end >= r.view.state.LastStable {
			continue
		}
		slots := large
		if r.view.small() {
			slots = s.uploads.smallSlots
		}
		s.goLocked(func() {
			if err := s.putUncommitted(r, slots); err != nil {
				s.locked(func() {
					r.failed = true
					r.err = err
				})
			}
		})
	}
}

// putUncommitted uploads a partition's pending records up to the last stable offset, in as many objects as that takes, and commits
// none of them.
func (s *Service) putUncommitted(r *finalUpload, slots chan struct{}) error {
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-s.ctx.Done():
		return s.ctx.Err()
	}

	if err := s.writable(); err != nil {
		return err
	}
	l := r.view
	// A restore would prefer these objects to earlier ones, so the log must have every record that those hold. findSurplus compares it with
	// the objects beyond the committed tier, and covered means that it has them all.
	if found, err := s.findSurplus(s.ctx, l.shard, l.tier); err != nil {
		return err
	} else if found.relation != covered {
		return errDiscontinuous
	}

	next, err := s.plan(r.partition, l, false)
	if err != nil {
		return err
	}
	next.Sequence++ // Skip one: an earlier upload may still complete with it, and must not count as newer.

	st := s.uploads.getStaging()
	defer s.uploads.staging.Put(st)
	for next.Base < l.state.LastStable {
		object, f, err := s.build(st, l, next, false)
		if err == nil {
			_, err = s.put(r.partition, f.Name(l.id), object, func() bool { return true })
		}
		if err != nil {
			return err
		}
		s.noteSkipped(r.partition, l, st.skipped)
		s.locked(func() {
			r.end = f.End
			r.err = nil
		})
		next = following(next, f)
	}
	return nil
}

// reportLeft logs the outcome of the uploads at shutdown.
func (s *Service) reportLeft(all []*finalUpload, began time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()

	var partitions, records int64
	for _, r := range all {
		state := r.view.state
		if r.end >= state.HighWatermark {
			continue
		}
		partitions++
		records += state.HighWatermark - r.end
		reason := cmp.Or(r.err, errNoTime)
		if r.end >= state.LastStable {
			reason = errHeld
		}
		if partitions <= leftLinesMax {
			s.o.Logger.Warn("records are left without an upload", "topic", r.topic, "partition", r.id.Partition,
				"offset", r.end, "end_offset", state.HighWatermark, "err", reason)
		}
	}

	if partitions == 0 {
		s.o.Logger.Info("the pending records are uploaded", "partitions", len(all), "took_ms", time.Since(began).Milliseconds())
		return
	}
	s.o.Logger.Warn("the stop leaves records that the object store does not have: keep the data directory, since a restore would lack them",
		"partitions", partitions, "records", records)
}
