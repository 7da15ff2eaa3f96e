package placement

import (
	"cmp"
	"maps"
	"math"
	"math/bits"
	"slices"
)

// Balance spreads each partition over the racks, and replicas and preferred leaders evenly over the brokers. Replicas on
// brokers that are not open stay there.
func (p *Plan) Balance() {
	if len(p.open) > 0 {
		p.balanceReplicas()
	}
	p.balanceLeaders()
}

func (p *Plan) balanceReplicas() {
	order := make([]int, len(p.partitions))
	for i := range order {
		order[i] = i
	}
	// Small partitions move first. Only the order of magnitude above 64 MiB counts, so that the plan is stable while partitions
	// grow.
	magnitude := func(i int) int { return bits.Len64(uint64(p.partitions[i].Bytes) >> 26) }
	slices.SortStableFunc(order, func(a, b int) int { return magnitude(a) - magnitude(b) })
	for _, i := range order {
		for p.improve(i, func(id int32) bool { return p.rackMates(p.Replicas(i), id) > 0 }, func(_, _ int32) bool { return false }) {
		}
	}
	total := 0
	for _, id := range p.open {
		total += p.load[id]
	}
	floor, ceiling := total/len(p.open), (total+len(p.open)-1)/len(p.open)
	// The first two bounds allow only moves that no later move undoes. The last handles racks of unequal size, where the mean
	// load cannot be reached.
	for _, bound := range []struct{ above, below int }{{ceiling, floor}, {floor, ceiling}, {0, total}} {
		for _, topicGap := range []int{2, 1, math.MinInt} {
			for moved := true; moved; {
				moved = false
				least := p.load[slices.MinFunc(p.open, func(a, b int32) int { return p.load[a] - p.load[b] })]
				surplus := func(id int32) bool { return p.load[id] > max(bound.above, least+1) }
				for _, i := range order {
					topic := p.topicLoad[p.partitions[i].Topic]
					moved = p.improve(i, surplus, func(from, to int32) bool {
						return p.load[from] > p.load[to]+1 && p.load[to] < bound.below && topic[from]-topic[to] >= topicGap
					}) || moved
				}
			}
		}
	}
}

// improve moves one replica of partition i off a broker that source selects. It does so if that spreads the partition over more
// racks, or if wanted approves and the spread is no worse. It reports whether it moved one.
func (p *Plan) improve(i int, source func(int32) bool, wanted func(from, to int32) bool) bool {
	sources := slices.DeleteFunc(slices.Clone(p.Replicas(i)), func(id int32) bool { return !source(id) || !slices.Contains(p.open, id) })
	leader := p.Replicas(i)[:1] // The leader moves last, since clients notice that.
	slices.SortStableFunc(sources, func(a, b int32) int {
		return cmp.Or(slices.Index(leader, a)-slices.Index(leader, b), p.load[b]-p.load[a])
	})
	for _, from := range sources {
		staying := without(p.Replicas(i), from)
		to, ok := p.destination(i, staying)
		gain := p.rackMates(staying, from) - p.rackMates(staying, to)
		if ok && (gain > 0 || gain == 0 && wanted(from, to)) {
			p.move(i, from, to)
			return true
		}
	}
	return false
}

// balanceLeaders evens out the preferred leaders. It only reorders replica lists, so no data is copied.
func (p *Plan) balanceLeaders() {
	leads, topicLeads := map[int32]int{}, map[string]map[int32]int{}
	for topic := range p.topicLoad {
		topicLeads[topic] = map[int32]int{}
	}
	count := func(i, delta int) {
		leads[p.Replicas(i)[0]] += delta
		topicLeads[p.partitions[i].Topic][p.Replicas(i)[0]] += delta
	}
	prefer := func(i int, id int32) {
		count(i, -1)
		p.partitions[i].Replicas = slices.Insert(without(p.Replicas(i), id), 0, id)
		count(i, 1)
	}
	for i := range p.partitions {
		count(i, 1)
	}
	for {
		for _, topicGap := range []int{2, 1, math.MinInt} {
			for i, part := range p.partitions {
				from, to := part.Replicas[0], slices.MinFunc(part.Replicas, func(a, b int32) int { return leads[a] - leads[b] })
				if topic := topicLeads[part.Topic]; leads[from]-leads[to] >= 2 && topic[from]-topic[to] >= topicGap {
					prefer(i, to)
				}
			}
		}
		chain := p.handovers(leads)
		if chain == nil {
			return
		}
		for to, i := range chain {
			prefer(i, to)
		}
	}
}

// handovers finds a chain of leader changes whose net effect moves one leadership to a broker that leads at least two
// partitions fewer. The first and last broker need not share a partition. The result maps each new leader to a partition, and
// is nil if there is no chain.
func (p *Plan) handovers(leads map[int32]int) map[int32]int {
	led := map[int32][]int{}
	for i, part := range p.partitions {
		led[part.Replicas[0]] = append(led[part.Replicas[0]], i)
	}
	for _, source := range slices.Sorted(maps.Keys(led)) {
		via := map[int32]int{source: -1}
		for queue := []int32{source}; len(queue) > 0; queue = queue[1:] {
			if id := queue[0]; leads[source]-leads[id] >= 2 {
				chain := map[int32]int{}
				for ; id != source; id = p.Replicas(via[id])[0] {
					chain[id] = via[id]
				}
				return chain
			}
			for _, i := range led[queue[0]] {
				for _, id := range p.Replicas(i) {
					if _, seen := via[id]; !seen {
						via[id], queue = i, append(queue, id)
					}
				}
			}
		}
	}
	return nil
}
