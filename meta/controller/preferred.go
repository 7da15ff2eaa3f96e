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
	next      time.Duration
	liveSince map[cluster.Session]time.Duration
	steps     [][]model.ShardID
}

// NewRebalancer returns a rebalancer that checks at each interval for partitions not led by their preferred replica.
func NewRebalancer(interval, now time.Duration) *Rebalancer {
	return &Rebalancer{interval: interval, next: now + interval}
}

// Due returns the partitions to hand to their preferred replicas now. Call it after every change of brokers, and regularly.
func (r *Rebalancer) Due(image *cluster.Image, now time.Duration) (ids []model.ShardID) {
	live := map[cluster.Session]time.Duration{}
	for _, b := range image.Brokers() {
		if since, ok := r.liveSince[b.Session()]; ok && !b.Fenced {
			live[b.Session()] = since
		} else if !b.Fenced {
			live[b.Session()] = now
		}
	}
	r.liveSince = live
	if now < r.next {
		return nil
	}
	if len(r.steps) == 0 {
		all := r.misplaced(image, now)
		r.steps = slices.Collect(slices.Chunk(all, len(all)/rebalanceSteps+1))
	}
	if len(r.steps) > 0 {
		ids, r.steps = r.steps[0], r.steps[1:]
	}
	r.next = now + r.interval
	if len(r.steps) > 0 {
		r.next = now + time.Second
	}
	return ids
}

func (r *Rebalancer) misplaced(image *cluster.Image, now time.Duration) (ids []model.ShardID) {
	for topic := range image.Topics {
		for i, p := range topic.Partitions {
			if first := p.Replicas[0]; first != p.Leader && slices.Contains(p.ISR, first) && !p.Reassigning() && !image.InMaintenance(first) &&
				now-r.liveSince[image.Broker(first).Session()] >= min(stableFor, r.interval) {
				ids = append(ids, model.ShardID{Topic: topic.ID, Partition: int32(i)})
			}
		}
	}
	return ids
}
