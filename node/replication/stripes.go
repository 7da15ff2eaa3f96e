package replication

import (
	"math"
	"sync/atomic"
	"time"

	"millrace/engine/model"
	"millrace/node/replica"
)

// answerWork is the fixed cost of an answer with records, as the number of bytes that cost as much.
const answerWork = 4 << 10

// striping is how this follower spreads its partitions over the live links to one leader. A partition has one pull outstanding, and
// changes links only when it sends the next, so its records cannot be reordered.
type striping struct {
	count atomic.Int32 // a copy of rule.Count, for readers without the lock
	work  atomic.Int64 // the bytes received since the last sweep, plus answerWork for each answer
	full  atomic.Bool  // a frame since the last sweep was full

	// The replicator's lock guards these fields.
	rule        replica.Stripes
	heavyTopics replica.HeavyTopics
	topics      map[model.TopicID]*topicLoad
	next        int // numbers the leader's partitions, which spreads each topic evenly whichever of its partitions the leader has
	observedAt  time.Duration
}

// topicLoad is what a follower gets of one topic from one leader.
type topicLoad struct {
	bytes atomic.Int64 // halved at each sweep
	heavy atomic.Bool  // see replica.HeavyTopics

	partitions int // guarded by the replicator's lock
}

// enterLocked counts a partition of a topic, and returns the topic's load.
func (s *striping) enterLocked(topic model.TopicID) *topicLoad {
	if s.topics[topic] == nil {
		s.topics[topic] = new(topicLoad)
	}
	s.topics[topic].partitions++
	return s.topics[topic]
}

func (s *striping) leaveLocked(topic model.TopicID) {
	s.topics[topic].partitions--
	if s.topics[topic].partitions == 0 {
		delete(s.topics, topic)
	}
}

func (r *Replicator) stripingLocked(leader int32) *striping {
	s := r.stripings[leader]
	if s == nil {
		s = &striping{topics: map[model.TopicID]*topicLoad{}, observedAt: r.now()}
		s.count.Store(1)
		r.stripings[leader] = s
	}
	return s
}

// stripeOf returns the link that is to carry a partition's next pull on its lane.
func (r *Replicator) stripeOf(p *partition, s *striping) int {
	switch p.lane {
	case liveLane:
		stripe := p.ordinal % int(s.count.Load())
		if p.topicLoad.heavy.Load() {
			return stripesMax + stripe //path: replicate: a heavy topic on its own link
		}
		return stripe
	case bulkLane: // Each link reads from the leader's disk by itself.
		return p.ordinal % r.stripesUsable
	default: // The rate of a throttle is per link.
		return 0
	}
}

// restripe adapts the number of live links to each leader to their load, and finds the heavy topics.
func (r *Replicator) restripe() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	for _, s := range r.stripings {
		elapsed := now - s.observedAt
		if elapsed < sweepEvery/2 { // A sweep that came early has too short a sample.
			continue
		}

		workPerSecond := float64(s.work.Swap(0)) / elapsed.Seconds()
		s.rule.Observe(now, workPerSecond/r.o.Thresholds.LinkBusy, r.stripesUsable)
		s.count.Store(int32(s.rule.Count()))
		s.observedAt = now //path: replicate: several live links; if s.rule.Count() > 1
		if r.o.Thresholds.HeavyLinks {
			s.weighTopicsLocked(now)
		}
	}
}

func (s *striping) weighTopicsLocked(now time.Duration) {
	s.heavyTopics.Observe(now, s.full.Swap(false))
	least, most := int64(math.MaxInt64), int64(0)
	for _, t := range s.topics {
		least = min(least, t.bytes.Load())
		most = max(most, t.bytes.Load())
	}
	for _, t := range s.topics {
		bytes := t.bytes.Load()
		t.heavy.Store(s.heavyTopics.Heavy(now, bytes, least, most))
		t.bytes.Add(-(bytes + 1) / 2)
	}
}
