package tier

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/meta/cluster"
	"millrace/objstore"
)

// producersTimeout bounds how long a partition stays without a leader for the sake of its producers' sequences. After a
// restore, the requests of all partitions queue up within it.
const producersTimeout = 15 * time.Second

// Ready reports whether a shard may lead as it is. Otherwise it has to follow until Prepare has succeeded. It does not block.
func (s *Service) Ready(shard *engine.Shard) bool {
	t, preparing := s.image().Tier(shard.ID()), false
	if t.Revision == 0 {
		return true
	}
	s.locked(func() { preparing = s.partitions[shard.ID()] != nil && s.partitions[shard.ID()].preparing })
	return !preparing && !t.Behind && !t.CatchingUp && !s.lacks(shard, t)
}

// lacks reports whether a log does not continue what is in the store, as after an unclean election, a power cut or a restore.
func (s *Service) lacks(shard *engine.Shard, t cluster.Tier) bool {
	state := shard.State()
	if state.Quarantined || state.LogEnd < t.End {
		return !state.Quarantined
	}
	// A single broker has no other history. Compaction blurs where epochs end, so there the log wins: see lead.stale.
	if s.o.Alone || shard.Config().CleanupCompact || !t.Holds() || state.LogStart >= t.End {
		return false
	}
	epoch := shard.EpochAt(t.End - 1)
	return epoch >= 0 && t.LastEpoch >= 0 && epoch != t.LastEpoch
}

// Prepare makes a following shard ready to lead in an epoch. The store wins: a log that lacks its records is emptied and goes on
// behind them, or downloads them if it is compacted. It blocks, and nothing else may change the log meanwhile.
func (s *Service) Prepare(ctx context.Context, shard *engine.Shard, epoch int32) (err error) {
	var p *partition
	if s.locked(func() { p = s.partitions[shard.ID()] }); p == nil {
		return errOvertaken
	}
	defer func() {
		if !errors.Is(err, errOvertaken) {
			s.note(p, "partition is not served until it has caught up with the object store, retrying", err)
		}
	}()
	if s.image().Tier(p.id).Behind {
		if err := s.rollForward(ctx, p, epoch); err != nil {
			return err
		}
	}
	t, err := s.tierIn(p.id, epoch)
	if err == nil && s.lacks(shard, t) {
		err = s.catchUp(ctx, p, shard, epoch, t)
	}
	if err != nil {
		return err
	}
	return s.setCatchingUp(ctx, p.id, epoch, false)
}

func (s *Service) setCatchingUp(ctx context.Context, id model.ShardID, epoch int32, on bool) error {
	return s.commit(ctx, id, epoch, func(t *cluster.Tier) bool {
		t.CatchingUp = on
		return true
	})
}

// catchUp replaces a log that lacks records of the store. Tiering cannot be switched off meanwhile.
func (s *Service) catchUp(ctx context.Context, p *partition, shard *engine.Shard, epoch int32, t cluster.Tier) error {
	if err := s.setCatchingUp(ctx, p.id, epoch, true); err != nil {
		return err
	}
	level, end := slog.LevelInfo, shard.State().LogEnd
	if end > 0 {
		level = slog.LevelWarn
	}
	s.locked(func() {
		if p.err == nil { // not for each retry
			s.report(p, level, "the local log lacks records of the object store, and catches up", "log_end", end, "tiered_end", t.End)
		}
	})
	if shard.Config().CleanupCompact && t.Holds() {
		return s.download(ctx, p, shard, epoch, t)
	}
	return shard.Restart(t.End, s.producers(ctx, p, t))
}

// tierIn returns a partition's tier unless the epoch has ended.
func (s *Service) tierIn(id model.ShardID, epoch int32) (cluster.Tier, error) {
	image := s.image()
	if _, p := image.Partition(id); p == nil || p.LeaderEpoch != epoch {
		return cluster.Tier{}, errOvertaken
	}
	return image.Tier(id), nil
}

// prepareAlone does for a single broker what replication does in a cluster.
func (s *Service) prepareAlone(p *partition, shard *engine.Shard) {
	_, assigned := s.image().Partition(p.id)
	s.mu.Lock()
	defer s.mu.Unlock()
	if assigned == nil || p.preparing || time.Now().Before(p.retryAt) {
		return
	}
	p.preparing = true
	s.goLocked(func() {
		if s.Prepare(s.ctx, shard, assigned.LeaderEpoch) == nil {
			shard.Lead(assigned.LeaderEpoch, engine.Unreplicated)
		}
		s.locked(func() { p.preparing = false })
	})
}

// producers returns those of the head, or none if the store does not give them soon.
func (s *Service) producers(ctx context.Context, p *partition, t cluster.Tier) (encoded []byte) {
	if !t.Holds() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, producersTimeout)
	defer cancel()
	f, err := s.objects.footer(ctx, p.id, t.Head)
	if err == nil && f.Producers.Size > 0 {
		if encoded, err = s.objects.get(ctx, f.Name(p.id), f.Producers.Position, f.Producers.Size); err == nil {
			err = f.Producers.Verify(encoded)
		}
	}
	if err != nil {
		s.report(p, slog.LevelWarn, "producers are not restored: a batch that is sent again may be stored twice", "err", err)
		return nil
	}
	return encoded
}

// rollForward commits what the store has beyond the cluster state.
func (s *Service) rollForward(ctx context.Context, p *partition, epoch int32) error {
	known := s.image().Tier(p.id)
	var newest cluster.Tier
	if err := s.objects.do(ctx, func(store objstore.Store) (err error) {
		newest, err = Newest(ctx, store, p.id, known)
		return err
	}); err != nil {
		return err
	}
	newest.CatchingUp = known.CatchingUp || known.Behind // in one commit, so that tiering cannot end in between
	if newest.End > known.End {
		s.report(p, slog.LevelInfo, "the object store is ahead of the cluster state", "from", known.End, "to", newest.End)
	}
	return s.commit(ctx, p.id, epoch, func(t *cluster.Tier) bool {
		unchanged := *t == known
		*t = newest
		return unchanged
	})
}

// Newest returns a partition's tier as the store has it, given what a cluster state knows that may be older. It only reads.
func Newest(ctx context.Context, store objstore.Store, id model.ShardID, known cluster.Tier) (cluster.Tier, error) {
	refs, err := listObjects(ctx, store, id)
	t := known
	if t.Behind = false; len(refs) == 0 {
		return t, err
	}
	lowest, found := refs[0].Base, false
	for _, ref := range refs {
		lowest, t.Sequence = min(lowest, ref.Base), max(t.Sequence, ref.Sequence)
		if found || ref.Sequence <= known.Sequence || ref.LeaderEpoch < known.Head.LeaderEpoch {
			continue
		}
		f, err := getListedFooter(ctx, store, id, ref)
		if err != nil && !lost(err) {
			return known, err
		}
		if found = err == nil && !f.Partial && f.End >= known.End && f.End > known.Start; found {
			t.Start, t.End, t.Head, t.LastEpoch = max(known.Start, f.Start), f.End, f.Ref, f.LastEpoch
			summarize(&t, f.Manifest.From(t.Start))
		}
	}
	if lowest < t.End { // retention has deleted what was below
		raise(&t, lowest)
	}
	return t, nil
}

// download replaces a compacted log by its backup. An interrupted one leaves the log short, so it is begun again. A lost object
// is passed over only if the topic allows unclean elections, since older values and deleted keys then return.
func (s *Service) download(ctx context.Context, p *partition, shard *engine.Shard, epoch int32, t cluster.Tier) error {
	entries, err := s.objects.entries(ctx, p.id, t)
	if err != nil {
		return err
	}
	if err := shard.Reset(t.Start); err != nil {
		return err
	}
	d := &replay{shard: shard, next: t.Start, open: map[int64]int16{}, done: make(chan error, 1)}
	for _, e := range entries {
		switch err := s.downloadObject(ctx, d, epoch, t, e); {
		case err == nil:
		case !lost(err):
			return err
		case !shard.Config().UncleanLeaderElection:
			return fmt.Errorf("offsets %d to %d are lost: put the object back, or go on without them by the topic config "+
				"unclean.leader.election.enable=true: %w", e.From, e.End-1, err)
		default:
			s.report(p, slog.LevelError, "records are lost: consumers skip their offsets", "offset", d.next, "next_good_offset", e.End, "err", err)
		}
	}
	if d.next >= t.End {
		return nil
	}
	// The head is lost, and with it the outcome of the open transactions.
	head := &tierformat.Footer{End: t.End, Uploaded: time.Now().UnixMilli()}
	for producer := range d.open {
		head.Aborted = append(head.Aborted, model.Aborted{ProducerID: producer, Last: t.End})
	}
	last := make([]byte, model.HeaderSize)
	(&model.AppendHeader{Kind: model.KindEmpty, Identity: shard.Identity(), Length: model.HeaderSize, LeaderEpoch: epoch, BaseOffset: t.End - 1,
		LastOffset: t.End - 1, BaseTimestamp: -1, MaxTimestamp: -1, ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1}).Put(last)
	d.next = t.End
	return d.store(ctx, d.appendMarkers(last, head, epoch))
}

func (s *Service) downloadObject(ctx context.Context, d *replay, epoch int32, t cluster.Tier, e tierformat.Entry) error {
	f, err := s.objects.footer(ctx, d.shard.ID(), e.Ref)
	if err != nil {
		return err
	}
	for _, of := range f.ChunksFrom(t.Start) {
		if _, err := s.tierIn(f.Shard, epoch); err != nil {
			return err
		}
		// Through the cache, for its bound on memory and its prefetch.
		var c *chunk
		if err := s.Log(d.shard, true).Await(ctx, func() (err error) {
			c, err = s.cache.lease(logKey{d.shard, epoch}, max(of.Base, t.Start), t.End)
			return err
		}); err != nil {
			return err
		}
		appends := d.take(c.appends)
		if of.End == t.End {
			appends = d.appendMarkers(slices.Clip(appends), f, epoch)
		}
		err := d.store(ctx, appends)
		if c.Release(); err != nil {
			return err
		}
	}
	return nil
}
