package tier

import (
	"cmp"
	"errors"
	"log/slog"
	"math"
	"slices"
	"time"

	"millrace/engine"
	"millrace/meta/cluster"
)

const (
	roomCheckInterval = 200 * time.Millisecond
	// hurriedBytesMin is how much must be pending before a filling disk causes an upload. Less would only make small objects.
	hurriedBytesMin = 1 << 20
)

// spare is a replica with records that are both on a filling disk and in the store.
type spare struct {
	p *partition
	lead
	segments []engine.SegmentInfo
}

// makeRoom evicts uploaded records from the directories that are filling up, whatever the local retention says. Followers do so
// too, since their disks may be smaller than the leader's.
func (s *Service) makeRoom() {
	var spares map[*engine.Store][]spare
	for _, p := range s.all() {
		shard := s.o.Shard(p.id)
		if shard == nil || shard.Store().Shortfall() == 0 {
			continue
		}
		if l, ok := s.evictable(p, shard); ok {
			if spares == nil {
				spares = map[*engine.Store][]spare{}
			}
			spares[shard.Store()] = append(spares[shard.Store()], spare{p, l, shard.Reader().Segments()})
		}
	}
	for store, list := range spares {
		s.evictOldest(list, store.Shortfall())
	}
}

// evictable returns a snapshot of a replica if its uploaded records may be evicted. It also brings a leader's upload forward.
func (s *Service) evictable(p *partition, shard *engine.Shard) (l lead, ok bool) {
	l, leads := s.leading(p.id)
	if !leads {
		l, ok = s.followed(shard)
		// Only the leader knows whether the store still has records that compaction has removed; see holdsRemoved.
		if !ok || !l.tier.HasEvicted() && l.compacted() {
			return l, false
		}
	}
	if !l.config.RemoteStorage || l.config.CleanupCompact || s.writable() != nil || leads && s.holdsRemoved(l) {
		return l, false
	}
	if r := shard.Reader(); leads && r.Behind(l.uploadFrom())-r.Behind(l.state.LastStable) >= hurriedBytesMin {
		s.locked(func() { p.wanted = true })
	}
	return l, l.tier.Holds()
}

// followed is like leading, for a partition that another node leads.
func (s *Service) followed(shard *engine.Shard) (l lead, ok bool) {
	state, image := shard.State(), s.image()
	_, p := image.Partition(shard.ID())
	l = lead{shard.ID(), shard, state, shard.Config(), image.Tier(shard.ID())}
	follows := p != nil && p.Leader != s.o.Config.NodeID && p.Leader != cluster.NoLeader && p.LeaderEpoch == state.LeaderEpoch
	return l, follows && !state.Deleted && !state.Quarantined && !l.tier.Behind && !l.tier.CatchingUp
}

// evictOldest frees about the given bytes in one directory.
func (s *Service) evictOldest(spares []spare, bytes int64) {
	var pieces []piece
	for i, at := range spares {
		uploaded := min(at.tier.End, at.state.HighWatermark)
		pieces = appendPieces(pieces, i, at.segments, at.state.LogStart, uploaded)
	}
	for i, target := range oldestFirst(pieces, len(spares), bytes) {
		at := spares[i]
		if target == 0 {
			continue
		}
		var err error
		if target <= at.tier.Start { // these records are deleted altogether
			err = at.shard.FollowLogStart(target)
		} else {
			err = s.evictBelow(at.lead, at.segments, target)
		}
		if err == nil {
			s.report(at.p, slog.LevelInfo, "uploaded records are evicted early, because the disk is filling up", "offset", target)
		} else if !errors.Is(err, errOvertaken) {
			s.report(at.p, slog.LevelDebug, "uploaded records cannot be evicted yet", "err", err)
		}
	}
}

// piece is the uploaded part of one segment.
type piece struct {
	log              int
	end, bytes, time int64
}

// appendPieces appends the parts of a log's segments that lie in [from, upTo). No piece counts as older than the one before it,
// since a log is evicted from its start.
func appendPieces(pieces []piece, log int, segments []engine.SegmentInfo, from, upTo int64) []piece {
	time := int64(math.MinInt64)
	for _, s := range segments {
		base, end := max(s.Base, from), min(s.End, upTo)
		if base >= end {
			continue
		}
		time = max(time, min(s.Time, s.Written)) // A timestamp in the future must not pin a segment to the disk.
		share := float64(end-base) / float64(s.End-s.Base)
		pieces = append(pieces, piece{log, end, int64(share * float64(s.Bytes)), time})
	}
	return pieces
}

// oldestFirst returns for each log the offset below which it is to be evicted, or 0, so that the oldest pieces free the given bytes.
func oldestFirst(pieces []piece, logs int, bytes int64) []int64 {
	slices.SortStableFunc(pieces, func(a, b piece) int { return cmp.Compare(a.time, b.time) })
	targets := make([]int64, logs)
	for i := 0; i < len(pieces) && bytes > 0; i++ {
		targets[pieces[i].log], bytes = pieces[i].end, bytes-pieces[i].bytes
	}
	return targets
}
