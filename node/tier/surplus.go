package tier

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"millrace/engine"
	"millrace/engine/chunkformat"
	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/meta/cluster"
	"millrace/objstore"
)

// surplus describes the objects beyond a partition's tier. Either an upload was never committed, or
// the cluster state has lost commits, for example because it is an old copy. The objects look the same in both cases, so only
// the local log can show whether they are needed.
type surplus struct {
	known, newest cluster.Tier // the tier according to the cluster state, and according to the store
	relation      relation
}

// relation describes how the local log compares with a surplus.
type relation int

const (
	covered  relation = iota // the log has all of the surplus's records, or there is no surplus
	holed                    // the log reaches the end of the surplus, but some of those records are deleted or damaged
	short                    // the log agrees with the surplus, but ends earlier
	diverged                 // the log has different records at the surplus's offsets
)

// findSurplus compares the store with a tier and a log. It costs one short listing unless there is a surplus.
func (s *Service) findSurplus(ctx context.Context, shard *engine.Shard, known cluster.Tier) (surplus, error) {
	found := surplus{known: known, newest: known}
	id := shard.ID()
	err := s.objects.do(ctx, func(store objstore.Store) error {
		// Behind means that commits of this tier may have been lost, so the whole partition is listed in any case.
		if !known.Behind {
			if later, err := listObjectsAfter(ctx, store, id, known.Sequence); err != nil || len(later) == 0 {
				return err
			}
		}
		newest, err := Newest(ctx, store, id, known)
		if err == nil {
			found.newest = newest
		}
		return err
	})
	if err != nil || found.newest.End <= known.End {
		return found, err
	}

	state := shard.State()
	from := max(known.End, found.newest.Start)
	last := min(state.LogEnd, found.newest.End) - 1
	same := true
	// The last offset that both sides have is compared. A quarantined log has damaged or missing files, and cannot be read.
	if last >= max(from, state.LogStart) && !state.Quarantined {
		same, err = s.sameAt(ctx, shard, found.newest, last)
	}

	switch damaged := errors.Is(err, engine.ErrCorrupt); {
	case err != nil && !damaged:
		return found, err
	case err == nil && !same:
		found.relation = diverged
	case state.LogEnd < found.newest.End:
		found.relation = short
	case state.LogStart > from || damaged:
		found.relation = holed
	}
	return found, nil
}

// sameAt reports whether a log and a tier have the same append at an offset, in any form. Logs only grow, so they then agree below it too.
// It also returns true if there is nothing to compare: either side lacks the append, or compaction has changed it.
func (s *Service) sameAt(ctx context.Context, shard *engine.Shard, t cluster.Tier, offset int64) (bool, error) {
	remote, err := s.remoteAppend(ctx, shard, t, offset)
	if missingOrDamaged(err) {
		return true, nil // the store has nothing at this offset that could be lost
	} else if err != nil {
		return false, err
	}

	var local staging
	defer local.stored.Release()
	if err := shard.Reader().ReadStored(&local.stored, offset, offset+1, 1); err != nil {
		return false, err
	}
	// Guard copies the leased append to local.appends, and turns a fault of the mapped file into an error.
	if err := engine.Guard(&local); err != nil || len(local.appends) == 0 || len(remote) == 0 {
		return true, err
	}

	ours, _ := firstAppend(local.appends, shard.Identity()) // Verify reports the same errors.
	theirs, err := firstAppend(remote, shard.Identity())
	if err := errors.Join(ours.Verify(local.appends, shard.Identity()), err); err != nil {
		return false, fmt.Errorf("%w: %w", engine.ErrCorrupt, err)
	}
	if !shard.Config().CleanupCompact {
		same := ours.equal(theirs) //rule: the tier compares canonical forms; off: string(ours.bytes) == string(theirs.bytes)
		return same, nil
	}

	// Compaction rewrites and removes appends, so only two that have lost no record can be compared.
	whole := func(a storedAppend) bool {
		return a.BaseOffset <= offset && int64(a.RecordCount) == a.LastOffset-a.BaseOffset+1
	}
	return !whole(ours) || !whole(theirs) || ours.sameBatch(theirs), nil
}

// remoteAppend returns a tier's appends from the one that holds offset, or the next one, to the end of their chunk. It returns nil if the
// tier does not cover offset. It bypasses the cache of chunks, which holds only committed data. sameAt compares the appends with the local
// log, and Offer repairs a log with them.
func (s *Service) remoteAppend(ctx context.Context, shard *engine.Shard, t cluster.Tier, offset int64) ([]byte, error) {
	f, err := s.objects.locate(ctx, shard.ID(), t, offset)
	if f == nil {
		return nil, err
	}

	// The appends are verified, as PeekAppend requires. With an error there are none, so the loop does nothing.
	appends, err := s.readChunk(ctx, shard, f, f.ChunksFrom(offset)[0])
	for len(appends) > 0 {
		length, last := model.PeekAppend(appends)
		if last >= offset {
			break
		}
		appends = appends[length:]
	}
	return appends, err
}

// readChunk returns the verified appends of an object's chunk, from the store.
func (s *Service) readChunk(ctx context.Context, shard *engine.Shard, f *tierformat.Footer, c chunkformat.Chunk) ([]byte, error) {
	stored, err := s.objects.get(ctx, f.Name(shard.ID()), c.Position, c.Size)
	if err != nil {
		return nil, err
	}
	return s.decode(make([]byte, 0, c.Bytes), stored, c, shard.Identity())
}

// adopt commits a surplus, so that its objects become part of the tier. It returns errOvertaken if the tier has changed since the surplus
// was found. If the tier was Behind, CatchingUp takes the place of that until Prepare has checked the log. Either keeps tiering from being
// switched off, unless the topic allows unclean elections.
func (s *Service) adopt(ctx context.Context, p *partition, epoch int32, found surplus) error {
	known, newest := found.known, found.newest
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

// resolveSurplusOnce calls resolveSurplus, unless that has already succeeded in this leader epoch.
// It must precede a leader's first upload.
func (s *Service) resolveSurplusOnce(p *partition, l logView) error {
	resolved := false
	s.locked(func() { resolved = p.resolvedEpoch == l.state.LeaderEpoch })
	if resolved {
		return nil
	}
	return s.resolveSurplus(p, l)
}

// resolveSurplus returns nil if a leader may advance its sequence past every object beyond its tier, which makes those objects garbage. If
// the log needs them, it adopts them and returns errOvertaken. A leader's log cannot be replaced, so if the store has records that the log
// lacks, both stay as they are until the operator chooses. With unclean.leader.election.enable the operator has chosen the log, so a
// recorded conflict no longer counts.
func (s *Service) resolveSurplus(p *partition, l logView) error {
	if err := s.recentConflict(p); err != nil && !l.config.UncleanLeaderElection {
		return err
	}

	found, err := s.findSurplus(s.ctx, l.shard, l.tier)
	switch {
	case err != nil:
		return err
	case found.relation == holed:
		if err := s.adopt(s.ctx, p, l.state.LeaderEpoch, found); err != nil {
			return err
		}
		return errOvertaken
	case found.relation != covered && !l.config.UncleanLeaderElection:
		return s.noteConflict(p, fmt.Errorf("%s-%d is not uploaded, since the object store has records at the offsets %d to %d "+
			"that its log lacks: to go on from the store, stop all nodes and run `millrace cluster recover`, "+
			"which sets the local log aside; to give up the store's records, set the topic config unclean.leader.election.enable=true",
			p.topic, p.id.Partition, found.known.End, found.newest.End-1))
	case found.relation != covered:
		s.report(p, slog.LevelError, "records that only the object store has are given up, as unclean.leader.election.enable allows",
			"from", found.known.End, "to", found.newest.End)
	}

	s.locked(func() {
		p.resolvedEpoch = l.state.LeaderEpoch
		p.conflict = failedRead{}
	})
	return nil
}

// noteConflict records an error that only the operator can resolve, and returns it.
func (s *Service) noteConflict(p *partition, cause error) error {
	err := &conflictError{cause}
	s.locked(func() { p.conflict = failedRead{err, time.Now()} })
	return err
}

// conflictError marks an error returned by noteConflict.
type conflictError struct{ error }

// recentConflict returns the conflict recorded within the last minute, if any, which avoids repeating the same requests to the
// store.
func (s *Service) recentConflict(p *partition) (err error) {
	s.locked(func() { err = p.conflict.recent() })
	return err
}
