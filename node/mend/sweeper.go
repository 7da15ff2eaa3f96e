package mend

import (
	"errors"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
)

const (
	sweepEvery = 5 * time.Second
	// sweepRetryMax spaces out the comparisons of files that stay. The log start may pass them, or an operator may remove them.
	sweepRetryMax = time.Hour
)

// sweeper removes what one data directory has set aside: damaged logs, and the segments that recovery has cut off. The comparison
// with a large log takes long, so it does not share the worker's goroutine.
type sweeper struct {
	*Mender
	store *engine.Store
	found <-chan struct{}
	kept  map[leftover]kept
}

// leftover is a damaged log or, if Dir is empty, the remnants of a shard.
type leftover engine.DamagedLog

// kept is the history of a leftover that could not be removed.
type kept struct {
	since, retry time.Time
	named        bool // in a warning
}

func (s *sweeper) run() {
	for timer := time.NewTimer(sweepEvery); ; {
		select {
		case <-timer.C:
		case <-s.found:
		case <-s.ctx.Done():
			return
		}
		if s.sweep() {
			timer.Reset(sweepEvery)
		}
	}
}

// sweep removes what it can, and reports whether anything may be left.
func (s *sweeper) sweep() bool {
	all, err := s.store.DamagedLogs()
	for _, id := range s.store.WithRemnants() {
		all = append(all, engine.DamagedLog{ID: id})
	}
	before := s.kept
	s.kept = map[leftover]kept{}
	for _, l := range all {
		s.kept[leftover(l)] = s.try(leftover(l), before[leftover(l)])
	}
	return err != nil || len(all) > 0
}

func (s *sweeper) try(l leftover, k kept) kept {
	if _, replaced := s.replacementOf(l.ID); !replaced || time.Now().Before(k.retry) || s.o.CatchUp(s.ctx) != nil {
		return k
	}
	var err error
	switch shard, replaced := s.replacementOf(l.ID); {
	case !replaced:
		return k
	case l.Dir != "":
		err = s.store.RemoveDamagedLog(s.ctx, engine.DamagedLog(l), shard)
	case shard != nil:
		err = shard.DiscardRemnants(s.ctx)
	}
	if k.since.IsZero() {
		k.since = time.Now()
	}
	k.retry = time.Now().Add(min(time.Since(k.since)/4, sweepRetryMax))
	if errors.Is(err, engine.ErrOnlyCopy) && !k.named {
		k.named = true
		s.o.Logger.Warn("segments that were set aside are kept: save the records that you need, then delete the files",
			"shard", l.ID.String(), "err", err)
	} else if err != nil {
		s.o.Logger.Debug("segments stay set aside", "shard", l.ID.String(), "err", err)
	}
	return k
}

// replacementOf reports whether a partition's log may take the place of what is set aside here. The shard is nil if the partition
// was deleted, or has moved to other brokers.
func (s *sweeper) replacementOf(id model.ShardID) (shard *engine.Shard, replaced bool) {
	image := s.o.Image()
	switch topic, p := image.Partition(id); {
	case p == nil:
		return nil, slices.Contains(image.Deleted(), id.Topic)
	case !slices.Contains(p.Replicas, s.o.NodeID):
		return nil, len(p.ISR) == len(p.Replicas)
	default: // A replica that is alone in the ISR may have been elected with an empty log.
		shard = s.o.Shard(id)
		return shard, shard != nil && len(p.ISR) > 1 && slices.Contains(p.ISR, s.o.NodeID) && !p.UnderMinISR(image.MinISR(topic))
	}
}
