package tier

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"millrace/engine"
	"millrace/engine/model"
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
