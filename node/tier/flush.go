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

const (
	// While somebody waits for the uploads, so many more of up to smallBytesMax run at once. Their time is that of a round trip.
	smallUploadsMax = 16
	smallBytesMax   = 1 << 20
	// hurryLasts is for how long a request counts as somebody who waits.
	hurryLasts = 2 * time.Second

	stopPoll = 10 * time.Millisecond
	// stopPatience is how long a stop goes on without progress once every upload that is left has failed.
	stopPatience = 2 * time.Second
	// leftLinesMax bounds the partitions that a stop names one by one.
	leftLinesMax = 20
)

var (
	errHeld     = errors.New("they are behind the start of an open transaction")
	errNoSequel = errors.New("the local log does not continue what the object store has")
	errNoTime   = errors.New("the time for the stop is over")
)

// UploadNow makes the records that wait in these partitions due, as far as this node leads them. It does not block.
func (s *Service) UploadNow(ids []model.ShardID) {
	s.locked(func() {
		s.hurryLocked()
		for _, id := range ids {
			if p := s.partitions[id]; p != nil {
				p.wanted = true
			}
		}
	})
	s.look()
}

func (s *Service) hurryLocked() {
	u := &s.uploads
	u.hurryUntil = time.Now().Add(hurryLasts)
	if u.smallSlots == nil {
		u.smallSlots = make(chan struct{}, smallUploadsMax)
	}
}

// slotsLocked returns the slots of which the partition's next upload needs one.
func (s *Service) slotsLocked(l lead) chan struct{} {
	if time.Now().Before(s.uploads.hurryUntil) && l.small() && !s.renewsLocked(l) {
		return s.uploads.smallSlots
	}
	return s.uploads.slots
}

func (l lead) small() bool { return l.shard.Reader().Behind(l.uploadFrom()) <= smallBytesMax }

// OnCheckpoint sets what Checkpoint calls.
func (s *Service) OnCheckpoint(checkpoint func(context.Context) error) {
	s.locked(func() { s.uploads.checkpoint = checkpoint })
}

// Checkpoint copies the progress of readers that is kept outside the cluster state into it, for its next backup. It blocks.
func (s *Service) Checkpoint(ctx context.Context) error {
	var checkpoint func(context.Context) error
	s.locked(func() { checkpoint = s.uploads.checkpoint })
	if checkpoint == nil {
		return nil
	}
	return checkpoint(ctx)
}

// remainder is a partition whose waiting records are this node's to upload before it stops. Service.mu guards end and failed.
type remainder struct {
	*partition
	lead   lead
	end    int64 // the store has the offsets below
	failed bool  // for good
}

// UploadAtStop uploads the waiting records of the partitions that no other node has taken over, and logs what it has to leave. It
// returns when ctx ends, or earlier if the store fails. Nothing may be appended any more, and only Close may follow.
func (s *Service) UploadAtStop(ctx context.Context) {
	if s.image().Store.Drill {
		return
	}
	s.locked(func() {
		s.uploads.stopping = true
		s.hurryLocked()
	})
	all, began := s.remainders(), time.Now()
	if len(all) == 0 {
		return
	}
	s.o.Logger.Info("uploading the records that wait before the stop", "partitions", len(all))
	if !s.o.Alone {
		s.startUncommitted(all)
	}
	progressed, uploaded := began, int64(0)
	for {
		open, failing, sum := s.pollRemainders(all)
		if sum > uploaded {
			progressed, uploaded = time.Now(), sum
		}
		if open == 0 || failing == open && time.Since(progressed) > stopPatience || !sleep.For(ctx, stopPoll) {
			break
		}
	}
	s.reportLeft(all, began)
}

// remainders returns the partitions with waiting records that this node leads, or that have no leader and could be led by it.
func (s *Service) remainders() (all []*remainder) {
	image, self := s.image(), s.o.Config.NodeID
	for _, p := range s.all() {
		_, assigned := image.Partition(p.id)
		shard := s.o.Shard(p.id)
		if assigned == nil || shard == nil || assigned.Leader != self && (assigned.Leader != cluster.NoLeader || !assigned.Eligible(self)) {
			continue
		}
		l := lead{id: p.id, shard: shard, state: shard.State(), config: shard.Config(), tier: image.Tier(p.id)}
		l.state.LeaderEpoch = assigned.LeaderEpoch
		if !l.uploads() || l.uploadFrom() >= l.state.HighWatermark {
			continue
		}
		r := &remainder{partition: p, lead: l, end: l.uploadFrom()}
		r.failed = l.state.Quarantined || l.state.LogStart > l.tier.End && l.tier.Holds() || !s.Ready(shard) || !s.o.Alone && l.foreign()
		s.locked(func() {
			p.retryAt = time.Time{}
			if r.failed {
				p.err = cmp.Or(p.err, errNoSequel)
			}
		})
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b *remainder) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.id.Partition, b.id.Partition))
	})
	return all
}

// pollRemainders keeps the uploads going. It counts those that are not done, those of them whose last attempt failed, and the
// offsets that are uploaded.
func (s *Service) pollRemainders(all []*remainder) (open, failing int, uploaded int64) {
	var ids []model.ShardID
	s.locked(func() {
		for _, r := range all {
			if s.o.Alone {
				r.end = max(r.end, s.image().Tier(r.id).End)
			}
			uploaded += r.end - r.lead.uploadFrom()
			if r.failed || r.end >= r.lead.state.LastStable {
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

// startUncommitted is the stop of a cluster's member. It can commit nothing, since it has handed its leadership in or has no
// majority left. A restore finds the objects by listing them.
func (s *Service) startUncommitted(all []*remainder) {
	large := make(chan struct{}, uploadsMax) // uploads that wait for a commit keep their slots for good
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range all {
		if r.failed || r.end >= r.lead.state.LastStable {
			continue
		}
		slots := large
		if r.lead.small() {
			slots = s.uploads.smallSlots
		}
		s.goLocked(func() {
			if err := s.putUncommitted(r, slots); err != nil {
				s.locked(func() { r.failed, r.err = true, err })
			}
		})
	}
}

func (s *Service) putUncommitted(r *remainder, slots chan struct{}) error {
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
	if err := s.writable(); err != nil {
		return err
	}
	l := r.lead
	// A restore would prefer these objects to earlier ones, so the log must have all that those hold.
	if found, err := s.findSurplus(s.ctx, l.shard, l.tier); err != nil {
		return err
	} else if found.relation != covered {
		return errNoSequel
	}
	next, err := s.plan(r.partition, l, false)
	if err != nil {
		return err
	}
	next.Sequence++ // an upload from before the stop may yet arrive with the sequence in between, and must not count as newer
	st := s.uploads.getStaging()
	defer s.uploads.staging.Put(st)
	for next.Base < l.state.LastStable {
		object, f, err := s.build(st, l, next, false)
		if err == nil {
			err = s.put(r.partition, f.Name(l.id), object, func() bool { return true })
		}
		if err != nil {
			return err
		}
		s.noteSkipped(r.partition, l, st.skipped)
		s.locked(func() { r.end, r.err = f.End, nil })
		next = following(next, f)
	}
	return nil
}

// reportLeft logs the outcome of a stop's uploads.
func (s *Service) reportLeft(all []*remainder, began time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var partitions, records int64
	for _, r := range all {
		state := r.lead.state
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
		s.o.Logger.Info("the records that waited are uploaded", "partitions", len(all), "took_ms", time.Since(began).Milliseconds())
		return
	}
	s.o.Logger.Warn("the stop leaves records that the object store does not have: keep the data directory, since a restore would lack them",
		"partitions", partitions, "records", records)
}
