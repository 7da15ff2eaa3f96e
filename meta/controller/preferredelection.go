package controller

import (
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

// A broker regains leadership only after it has been live for stableFor, and then in rebalanceSteps steps a second apart.
const (
	stableFor      = time.Minute
	rebalanceSteps = 10
)

// Rebalancer implements auto.leader.rebalance.enable.
type Rebalancer struct {
	interval  time.Duration
	next      time.Duration // when the next check or step is due
	liveSince map[cluster.Session]time.Duration
	steps     [][]model.ShardID // the partitions that the last check found and Due has not yet returned
}

// NewRebalancer returns a rebalancer that checks at each interval for partitions not led by their preferred replica.
func NewRebalancer(interval, now time.Duration) *Rebalancer {
	return &Rebalancer{interval: interval, next: now + interval}
}

// Due returns the partitions to hand to their preferred replicas now. Call it after every change of brokers, and regularly.
func (r *Rebalancer) Due(image *cluster.Image, now time.Duration) (ids []model.ShardID) {
	r.trackLive(image, now)
	if now < r.next {
		return nil
	}

	if len(r.steps) == 0 {
		all := r.misplaced(image, now)
		r.steps = slices.Collect(slices.Chunk(all, len(all)/rebalanceSteps+1))
	}
	if len(r.steps) > 0 {
		ids = r.steps[0]
		r.steps = r.steps[1:]
	}

	r.next = now + r.interval
	if len(r.steps) > 0 {
		r.next = now + time.Second
	}
	return ids
}

// trackLive records since when each broker has been live. A restart or a fencing starts its time anew.
func (r *Rebalancer) trackLive(image *cluster.Image, now time.Duration) {
	live := map[cluster.Session]time.Duration{}
	for _, b := range image.Brokers() {
		if b.Fenced {
			continue
		}
		since, known := r.liveSince[b.Session()]
		if !known {
			since = now
		}
		live[b.Session()] = since
	}
	r.liveSince = live
}

// misplaced returns the partitions whose preferred replica does not lead, although it could and has been live for long enough.
func (r *Rebalancer) misplaced(image *cluster.Image, now time.Duration) (ids []model.ShardID) {
	for topic := range image.Topics {
		for i, p := range topic.Partitions {
			preferred := p.Replicas[0]
			if preferred == p.Leader || !slices.Contains(p.ISR, preferred) || p.Reassigning() || image.InMaintenance(preferred) {
				continue
			}

			liveFor := now - r.liveSince[image.Broker(preferred).Session()]
			if liveFor >= min(stableFor, r.interval) {
				ids = append(ids, model.ShardID{Topic: topic.ID, Partition: int32(i)})
			}
		}
	}
	return ids
}
