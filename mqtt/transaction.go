package mqtt

import (
	"math"
	"slices"

	"millrace/node/partition"
)

// Subscribers read committed, so an open Kafka transaction holds up what follows it in its partition. This file keeps that
// wait cheap, and away from the subscribers of other topics.

// hold calls retry once the last stable offset has left stable. All readers of the feed share one long poll.
func (f *feed) hold(stable int64, retry func()) {
	f.held = append(f.held, retry)
	if len(f.held) == 1 {
		f.awaitStable(stable)
	}
}

func (f *feed) awaitStable(stable int64) {
	f.read(stable, true, nil, func(p partition.Page, err error) {
		if err == nil && p.Limit == stable && stable < p.HighWatermark {
			f.awaitStable(stable)
			return
		}
		held := f.held
		f.held = nil
		for _, retry := range held {
			retry()
		}
	})
}

func firstOpen(at partition.Location) int64 {
	if at.LastStable < at.HighWatermark {
		return at.LastStable
	}
	return math.MaxInt64
}

// lowerBarriers applies to the retained messages that are owed under a serial above after. It takes their snapshot ahead of
// the open transactions in topics that do not claim their names: the subscriber would otherwise get nothing, from any
// partition, until those have ended.
func (r *reader) lowerBarriers(subscriptions []*subscription, after uint64, ends []position) {
	l := r.loop
	if !slices.ContainsFunc(ends, func(p position) bool { return l.feed(p.Shard).openAt < p.Offset }) {
		return
	}
	var lowered []position
	var topics []string
	for _, s := range subscriptions {
		if s.owed == nil || s.owed.serial <= after {
			continue
		}
		if related := l.topicsOf(s.filter); lowered == nil || !slices.Equal(related, topics) {
			lowered, topics = slices.Clone(ends), related
			for i, p := range lowered {
				if f := l.feed(p.Shard); f.topic != nil && !slices.Contains(topics, f.topic.Name) {
					lowered[i].Offset = min(p.Offset, f.openAt)
				}
			}
		}
		s.owed.before = lowered
	}
}
