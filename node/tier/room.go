package tier

import (
	"cmp"
	"log/slog"
	"math"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/meta/cluster"
)

// When a disk fills up, the oldest uploaded segments of all its replicas are evicted.

const (
	roomCheckInterval = 200 * time.Millisecond
	// urgentBytesMin is how much must be pending before a filling disk causes an upload. Less would only make small objects.
	urgentBytesMin = 1 << 20
)

// candidate is a replica with records that are both on a filling disk and in the store.
type candidate struct {
	p *partition
	logView
	segments []engine.SegmentInfo
	decision copies.Decision
}

// makeRoom evicts uploaded records from the directories that are filling up, whatever the local retention says. Followers do so
// too, since their disks may be smaller than the leader's.
func (s *Service) makeRoom() {
	known := s.storeState()
	var candidates map[*engine.Store][]candidate
	for _, p := range s.all() {
		shard := s.o.Shard(p.id)
		if shard == nil || shard.Store().Shortfall() == 0 {
			continue
		}
		l, ok := s.evictable(p)
		if !ok {
			continue
		}

		r := shard.Reader()
		urgent := shard.Leads() && r.Behind(l.uploadFrom())-r.Behind(l.state.LastStable) >= urgentBytesMin
		var decision copies.Decision
		s.locked(func() {
			// Only uploaded records can be evicted, so the upload is made due at once.
			p.wanted = p.wanted || urgent
			decision = p.decideLocked(l, known, true)
			// This replica depends on the store, for a verification in progress or for offsets without receipts. Such requests may hang, so
			// probes find out whether the store is down.
			if p.verifying || p.receiptsEnd(l) < l.tier.End {
				s.suspectOutageLocked(l)
			}
		})

		// The others make room in place of a replica that keeps its records.
		if decision.Proof != copies.Keep && l.tier.Holds() {
			if candidates == nil {
				candidates = map[*engine.Store][]candidate{}
			}
			candidates[shard.Store()] = append(candidates[shard.Store()], candidate{p, l, r.Segments(), decision})
		}
	}

	for store, list := range candidates {
		s.evictOldest(list, store.Shortfall())
	}
}

// followed returns a view of a replica, and reports whether it follows another node in the current leader epoch. ok is false for a deleted
// or quarantined shard, whose offsets mean nothing. It is also false while the leader has yet to look for newer objects (Behind), or to
// complete its log from the store (CatchingUp).
func (s *Service) followed(id model.ShardID) (l logView, ok bool) {
	shard := s.o.Shard(id)
	if shard == nil {
		return l, false
	}
	state := shard.State()
	image := s.image()
	_, p := image.Partition(id)
	l = logView{id: id, shard: shard, state: state, config: shard.Config(), tier: image.Tier(id)}
	follows := p != nil && p.Leader != s.o.Config.NodeID && p.Leader != cluster.NoLeader && p.LeaderEpoch == state.LeaderEpoch
	return l, follows && !state.Deleted && !state.Quarantined && !l.tier.Behind && !l.tier.CatchingUp
}

// evictOldest frees about the given bytes in one directory.
func (s *Service) evictOldest(candidates []candidate, bytes int64) {
	var pieces []piece
	for i, at := range candidates {
		uploaded := min(at.tier.End, at.state.HighWatermark)
		if at.decision.Proof == copies.ByReceipts {
			uploaded = at.attestedEnd() //rule: only verified records are evicted; off: uploaded
		}
		pieces = appendPieces(pieces, i, at.segments, at.state.LogStart, uploaded)
	}

	for i, target := range oldestFirst(pieces, len(candidates), bytes) {
		at := candidates[i]
		if target == 0 {
			continue
		}

		down := at.decision.Proof == copies.ByReceipts
		done := func(err error) {
			if err == nil {
				s.report(at.p, slog.LevelInfo, "uploaded records are evicted early, because the disk is filling up",
					"offset", target, "store_down", down)
			} else {
				s.report(at.p, slog.LevelDebug, "uploaded records cannot be evicted yet", "err", err)
			}
		}
		switch {
		case target <= at.tier.Start: // these records are deleted altogether
			done(at.shard.FollowLogStart(target))
		case down:
			done(s.evictBelow(at.logView, at.segments, target))
		default:
			s.startEviction(at.p, at.logView, target, done)
		}
	}
}

// attestedEnd returns the offset below which a decision ByReceipts lets the local records go.
func (at candidate) attestedEnd() int64 {
	only, _ := onlyLocal(at.shard, at.decision.Stored, at.state.LogStart, at.decision.End) // What cannot be read stays.
	return only.From
}

// piece is the uploaded part of one segment.
type piece struct {
	log   int   // the index of its candidate
	end   int64 // offset
	bytes int64 // an estimate, if the piece is not the whole segment
	time  int64 // milliseconds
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
		fraction := float64(end-base) / float64(s.End-s.Base)
		pieces = append(pieces, piece{log, end, int64(fraction * float64(s.DiskBytes)), time})
	}
	return pieces
}

// oldestFirst returns for each log the offset below which it is to be evicted, or 0, so that the oldest pieces free the given bytes.
func oldestFirst(pieces []piece, logs int, bytes int64) []int64 {
	slices.SortStableFunc(pieces, func(a, b piece) int { return cmp.Compare(a.time, b.time) })
	targets := make([]int64, logs)
	for i := 0; i < len(pieces) && bytes > 0; i++ {
		targets[pieces[i].log] = pieces[i].end
		bytes -= pieces[i].bytes
	}
	return targets
}
