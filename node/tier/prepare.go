package tier

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/invariant"
	"millrace/meta/cluster"
)

// Before a replica leads, replication asks Ready and, if need be, calls Prepare, so that no offset in the object store is assigned again.
// Tier.Behind says that the store may have more than the tier, and Tier.CatchingUp that the leader's log may have less.

const (
	// producersTimeout limits how long a partition stays leaderless while it waits for its producer state and reads from the
	// store make no progress. After a restore, the requests of all partitions queue up at once.
	producersTimeout = 15 * time.Second
	// catchUpTimeout limits how long a partition stays leaderless while its log is completed from the store, or compared with it.
	catchUpTimeout = time.Minute
	// checkTimeout limits how long a partition stays leaderless after a start, to check whether its log is an old copy.
	checkTimeout = 2 * time.Second
	// followedAfter is the time after a start by which a leader that did not restart with the others will have been replaced.
	followedAfter = 10 * time.Second
)

// Ready reports whether a shard may lead in its current state. If not, it must remain a follower until Prepare has succeeded.
// It does not block.
func (s *Service) Ready(shard *engine.Shard) bool {
	t := s.image().Tier(shard.ID())
	// Revision is 0 until the tier is first committed.
	if t.Revision == 0 && !shard.Config().RemoteStorage {
		return true
	}

	var waits bool
	s.locked(func() {
		p := s.partitions[shard.ID()]
		waits = (p != nil && p.preparing) || s.mustCheckLocked(shard)
	})
	return !waits && !t.Behind && !t.CatchingUp && (t.Revision == 0 || !s.lacks(shard, t))
}

// lacks reports whether a log fails to continue the records in the store, as can happen after an unclean election, a power cut or a
// restore: it is too short, or has another leader epoch at the store's last offset. It is false for a quarantined log, whose files are
// damaged or missing: its offsets mean nothing, and it serves nothing, so it cannot assign an offset again.
func (s *Service) lacks(shard *engine.Shard, t cluster.Tier) bool {
	state := shard.State()
	if state.Quarantined || state.LogEnd < t.End {
		return !state.Quarantined
	}

	// A standalone broker cannot diverge. Compaction blurs where epochs end, so a compacted log wins over the store; see
	// logView.foreign.
	if s.o.Alone || shard.Config().CleanupCompact || !t.Holds() || state.LogStart >= t.End {
		return false
	}
	epoch := shard.EpochAt(t.End - 1)
	return epoch >= 0 && t.LastEpoch >= 0 && epoch != t.LastEpoch
}

// Prepare makes a follower shard ready to lead in an epoch. The store wins any conflict: a log that lacks records of the store
// downloads them, or is emptied and continues after them. Its files are kept until the store's copy of them is verified. Prepare
// blocks, and nothing else may change the log meanwhile.
func (s *Service) Prepare(ctx context.Context, shard *engine.Shard, epoch int32) (err error) {
	var p *partition
	var mustCheck bool
	s.locked(func() {
		p = s.partitions[shard.ID()]
		mustCheck = s.mustCheckLocked(shard)
	})
	if p == nil {
		return errOvertaken
	}
	defer func() {
		if !errors.Is(err, errOvertaken) {
			s.noteAttempt(p, "partition is not served until it has caught up with the object store, retrying", err)
		}
	}()

	idsAreSafe := true
	if mustCheck || s.image().Tier(p.id).Behind {
		idsAreSafe, err = s.rollForward(ctx, p, shard, epoch)
		if err != nil {
			return err
		}
	}
	s.locked(func() { p.unchecked = false })

	t, err := s.tierIn(p.id, epoch)
	if err == nil && s.lacks(shard, t) {
		err = s.catchUp(ctx, p, shard, epoch, t, idsAreSafe)
	}
	if err != nil {
		return err
	}

	state := shard.State()
	invariant.Check(state.LogEnd >= t.End || state.Quarantined || state.Deleted,
		"%s would lead from offset %d, and the store has those below %d", p.id, state.LogEnd, t.End)
	return s.setCatchingUp(ctx, p.id, epoch, false)
}

func (s *Service) setCatchingUp(ctx context.Context, id model.ShardID, epoch int32, on bool) error {
	return s.commit(ctx, id, epoch, func(t *cluster.Tier) bool {
		t.CatchingUp = on
		return true
	})
}

// catchUp completes or replaces a log that lacks records of the store. Tiering cannot be switched off meanwhile. Unless idsAreSafe is set,
// the producer state in the store is not restored: a new producer with the id of an old one would have its batches dropped as
// duplicates.
func (s *Service) catchUp(ctx context.Context, p *partition, shard *engine.Shard, epoch int32, t cluster.Tier, idsAreSafe bool) error {
	if err := s.setCatchingUp(ctx, p.id, epoch, true); err != nil {
		return err
	}

	level := slog.LevelInfo
	end := shard.State().LogEnd
	if end > 0 {
		level = slog.LevelWarn
	}
	s.locked(func() {
		if p.err == nil { // log only the first attempt
			s.report(p, level, "the local log lacks records of the object store, and catches up", "log_end", end, "tiered_end", t.End)
		}
	})

	if shard.Config().CleanupCompact && t.Holds() {
		// The backup does not say which tombstones were purged, so a follower with a shorter log has to start over.
		defer shard.RaisePurged(t.End) //rule: a downloaded log may lack tombstones
		return s.download(ctx, p, shard, epoch, t)
	}

	limited, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	limited, stop := whileGrowing(limited, producersTimeout, s.Metrics.ReadBytes.Load)
	defer stop()
	if idsAreSafe && s.extend(limited, p, shard, epoch, t) {
		return nil
	}

	var producers []byte
	if idsAreSafe {
		producers = s.producers(ctx, p, t)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	// This empties the log and sets its files aside. Package repair deletes them once other copies are verified.
	return shard.Restart(t.End, producers)
}

// mayEmpty returns nil if the store has an intact copy of a log, and a *badObject if that copy is at fault. It ignores what the log has
// beyond the store's records, which is of another history. It uses no receipts, and reads the objects.
func (s *Service) mayEmpty(ctx context.Context, shard *engine.Shard, t cluster.Tier) error {
	l := logView{id: shard.ID(), shard: shard, state: shard.State(), config: shard.Config(), tier: t}
	from, end := l.state.LogStart, min(l.state.LogEnd, t.End)
	err := s.mayDrop(ctx, l, nil, from, end)
	if asBadObject(err) != nil { // The bytes may have been corrupted in transit.
		err = s.mayDrop(ctx, l, nil, from, end)
	}
	return err
}

// setAside empties a log and keeps its files, which may be the only intact copy of their records.
func (s *Service) setAside(p *partition, shard *engine.Shard, start int64, cause error) error {
	state := shard.State()
	s.report(p, slog.LevelError, "the local log is set aside as *.diverged, since its copy in the object store cannot be verified: "+
		"delete it once consumers can read these offsets", "from", state.LogStart, "log_end", state.LogEnd, "err", cause)
	return shard.ResetDiverged(start)
}

// tierIn returns a partition's tier unless the epoch has ended.
func (s *Service) tierIn(id model.ShardID, epoch int32) (cluster.Tier, error) {
	image := s.image()
	if _, p := image.Partition(id); p == nil || p.LeaderEpoch != epoch {
		return cluster.Tier{}, errOvertaken
	}
	return image.Tier(id), nil
}

// prepareAllAlone prepares a standalone broker's partitions immediately, so that they need not wait for the first tick.
func (s *Service) prepareAllAlone() {
	for _, p := range s.all() {
		if shard := s.o.Shard(p.id); s.o.Alone && shard != nil && !shard.Leads() {
			s.prepareAlone(p, shard)
		}
	}
}

// prepareAlone prepares a shard of a standalone broker and makes it the leader. In a cluster, replication does this.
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

// producers returns the encoded producer state in the tier's head object. It returns nil if the store fails, or if this node
// reads nothing from it for producersTimeout.
func (s *Service) producers(ctx context.Context, p *partition, t cluster.Tier) (encoded []byte) {
	if !t.Holds() {
		return nil
	}

	ctx, cancel := whileGrowing(ctx, producersTimeout, s.Metrics.ReadBytes.Load)
	defer cancel()
	f, err := s.objects.footer(ctx, p.id, t.Head)
	if err == nil && f.Producers.Size > 0 {
		encoded, err = s.objects.getSection(ctx, f.Name(p.id), f.Producers)
	}
	if err != nil {
		s.report(p, slog.LevelWarn, "producers are not restored: a batch that is sent again may be stored twice", "err", err)
		return nil
	}
	return encoded
}

// rollForward lists the store for objects beyond the tier of a shard that does not lead yet, and commits them to the tier if the log needs
// them. Unless the tier is Behind, this is only the check for an old copy, and a store that fails does not keep the shard from leading. It
// reports whether the producer ids in the store are guaranteed not to be assigned again.
func (s *Service) rollForward(ctx context.Context, p *partition, shard *engine.Shard, epoch int32) (idsAreSafe bool, err error) {
	if err := s.recentConflict(p); err != nil {
		return false, err
	}

	known := s.image().Tier(p.id)
	searchCtx := ctx
	if !known.Behind {
		var cancel context.CancelFunc
		searchCtx, cancel = context.WithTimeout(ctx, checkTimeout)
		defer cancel()
	}

	found, err := s.findSurplus(searchCtx, shard, known)
	switch {
	// Superseded means that the cluster state is known to be older than the store.
	case err != nil && (known.Behind || s.o.Bucket.Superseded() || ctx.Err() != nil):
		return false, err
	case err != nil, !known.Behind && (found.relation == covered || found.relation == diverged):
		return true, nil // the leader resolves it before its first upload; see resolveSurplus
	case found.relation != holed && found.newest.Head.LeaderEpoch > epoch && !s.image().Store.Drill:
		// Leading would put records of a lower epoch after those in the store. A cluster that was restored for a drill never writes to the
		// store, and its original may have gone on to later epochs.
		return false, s.noteConflict(p, fmt.Errorf("the object store has records of %s-%d up to offset %d from leader epoch %d, "+
			"and this older cluster state is at %d: stop all nodes and run `millrace cluster recover`",
			p.topic, p.id.Partition, found.newest.End, found.newest.Head.LeaderEpoch, epoch))
	case found.relation == diverged:
		s.report(p, slog.LevelError, "the local log has other records than the object store at the same offsets, and is set aside",
			"from", known.End, "log_end", shard.State().LogEnd, "tiered_end", found.newest.End)
		if err := shard.ResetDiverged(known.End); err != nil {
			return false, err
		}
	}

	// Only a restore or a recovery advances the producer ids past those in the lost changes, and it advances the epochs too.
	return known.Behind && found.newest.Head.LeaderEpoch < epoch, s.adopt(ctx, p, epoch, found)
}

// hasFollowed reports whether another node leads a partition at least followedAfter after the start. The local log is then a
// copy of that leader's.
func (s *Service) hasFollowed(id model.ShardID) bool {
	_, p := s.image().Partition(id)
	return p != nil && p.Leader != cluster.NoLeader && p.Leader != s.o.Config.NodeID && time.Since(s.began) > followedAfter
}

// mustCheckLocked reports whether a shard has to be compared with the store before it leads. A cluster that was restored for a drill need
// not, since it never writes to the store.
func (s *Service) mustCheckLocked(shard *engine.Shard) bool {
	if !shard.Config().RemoteStorage || s.o.Bucket == nil || s.image().Store.Drill {
		return false
	}
	if p := s.partitions[shard.ID()]; p != nil {
		return p.unchecked
	}
	return s.mayBeOldLocked(shard.ID())
}

// mayBeOldLocked reports whether the store may have records of a partition that is new to this service. That is true of every partition at
// startup, and later if a rolled-back cluster state creates a partition, or enables tiering, for the second time. WentBack says that the
// cluster state has been restored or recovered, or is known to be older than the store.
func (s *Service) mayBeOldLocked(id model.ShardID) bool {
	if !s.applied {
		return true
	}
	topic := s.image().TopicByID(id.Topic)
	return topic != nil && topic.Created.Before(s.began) && s.o.Bucket != nil && s.o.Bucket.WentBack()
}
