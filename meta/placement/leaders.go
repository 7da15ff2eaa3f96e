package placement

import (
	"math"
	"slices"
)

// leaderCounts holds the number of preferred leaders by the index of their broker.
type leaderCounts []int

// balanceLeaders evens out the preferred leaders. It only reorders replica lists, so no data is copied.
func (p *Plan) balanceLeaders() {
	for _, part := range p.partitions {
		part.topic.leaders = nil
	}
	leads := make(leaderCounts, len(p.brokers))
	for _, part := range p.partitions {
		if part.topic.leaders == nil {
			part.topic.leaders = make([]int32, len(p.brokers))
		}
		leads.add(part.leader, 1)
	}

	// First come the changes that also even out their topic's leaders, then those that leave them as even, then any.
	for _, topicGap := range []int32{2, 1, math.MinInt32} {
		for _, part := range p.partitions {
			heir := slices.MinFunc(part.replicas, func(a, b *replica) int { return leads[a.brokerIndex()] - leads[b.brokerIndex()] })
			from, to := part.leader.brokerIndex(), heir.brokerIndex()
			ofTopic := part.topic.leaders
			if leads[from]-leads[to] >= 2 && ofTopic[from]-ofTopic[to] >= topicGap {
				leads.prefer(heir)
			}
		}
	}
	p.handOverInChains(leads)
}

func (r *replica) brokerIndex() int { return r.disk.broker.index }

func (c leaderCounts) add(leader *replica, delta int) {
	c[leader.brokerIndex()] += delta
	leader.partition.topic.leaders[leader.brokerIndex()] += int32(delta)
}

func (c leaderCounts) prefer(r *replica) {
	c.add(r.partition.leader, -1)
	r.lead()
	c.add(r, 1)
}

// handOverInChains evens out the leaders of brokers that share no partition: A hands one partition to B, and B another to C. It
// repeats until no chain leads to a broker with at least two leaderships fewer.
func (p *Plan) handOverInChains(leads leaderCounts) {
	h := make(heirs, len(p.brokers))
	for i := range h {
		h[i] = make([][]*replica, len(p.brokers))
	}
	for i := range p.partitions {
		h.add(&p.partitions[i])
	}

	for changed := true; changed; {
		changed = false
		for source := range leads {
			for _, r := range h.chain(source, leads) {
				leads.prefer(r)
				h.add(r.partition)
				changed = true
			}
		}
	}
}

// heirs lists followers by the broker of their leader, and then by their own. An entry stays when its leader changes.
type heirs [][][]*replica

func (h heirs) add(part *partition) {
	row := h[part.leader.brokerIndex()]
	for _, r := range part.replicas {
		if !r.leads() {
			row[r.brokerIndex()] = append(row[r.brokerIndex()], r)
		}
	}
}

// first returns a follower through which a leadership can pass between two brokers, or nil. It drops outdated entries.
func (h heirs) first(from, to int) *replica {
	for len(h[from][to]) > 0 {
		r := h[from][to][0]
		if r.partition.leader.brokerIndex() == from {
			return r
		}
		h[from][to] = h[from][to][1:]
	}
	return nil
}

// chain finds new leaders whose net effect moves one leadership from source to a broker that leads at least two partitions fewer.
func (h heirs) chain(source int, leads leaderCounts) (chain []*replica) {
	// This is a breadth-first search over the brokers. via holds the follower through which each was reached.
	via := make([]*replica, len(h))
	best := source
	for queue := []int{source}; len(queue) > 0; queue = queue[1:] {
		for to := range h {
			if to == source || via[to] != nil {
				continue
			}
			via[to] = h.first(queue[0], to)
			if via[to] == nil {
				continue
			}
			queue = append(queue, to)
			if leads[to] < leads[best] {
				best = to
			}
		}
	}
	if leads[source]-leads[best] < 2 {
		return nil
	}

	for at := best; at != source; at = via[at].partition.leader.brokerIndex() {
		chain = append(chain, via[at])
	}
	return chain
}
