package placement

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
)

// Balance spreads each partition over the racks, and replicas and preferred leaders evenly over the brokers, as far as they fit.
// It returns what is missing for the rest. Replicas on brokers that are not open stay there.
func (p *Plan) Balance() (rest Shortage) {
	if len(p.open) > 0 {
		order := p.smallFirst()
		p.balanceReplicas(order, p.open)
		rest = p.shortageOf(func() { p.balanceReplicas(order, p.open) })
	}
	p.balanceLeaders()
	return rest
}

// shortageOf lets a step move replicas without limits, takes the moves back, and returns what they would have lacked. The limits
// are the disks' room and the brokers' memory.
func (p *Plan) shortageOf(step func()) Shortage {
	all := p.all()
	before := make([]*disk, len(all))
	for i, r := range all {
		before[i] = r.disk
	}

	p.unlimited = true
	step()
	short := p.shortage()
	p.unlimited = false

	for i, r := range all {
		r.put(before[i])
	}
	return short
}

// smallFirst orders the movable partitions by size. Only the order of magnitude above 64 MiB counts, so that the plan is stable while
// partitions grow.
func (p *Plan) smallFirst() []*partition {
	var byMagnitude [64][]*partition
	for i := range p.partitions {
		if p.partitions[i].Fixed {
			continue
		}
		magnitude := bits.Len64(uint64(p.partitions[i].Bytes) >> 26)
		byMagnitude[magnitude] = append(byMagnitude[magnitude], &p.partitions[i])
	}
	return slices.Concat(byMagnitude[:]...)
}

// balanceReplicas spreads partitions over the racks, and then evens out the counts by moves to the receivers. A move that gains a
// rack may go to any open broker.
func (p *Plan) balanceReplicas(order []*partition, receivers []*broker) {
	sharesRack := func(r *replica) bool { return r.rackMates(r.disk.broker) > 0 }
	onlyForRacks := func(_, _ *broker) bool { return false }
	targets := p.targets(p.open, math.MaxInt)
	for _, part := range order {
		for moved := true; moved; {
			moved = p.improve(part, targets, sharesRack, onlyForRacks) != nil
		}
	}

	total := 0
	for _, b := range p.open {
		total += b.replicas
	}
	floor := total / len(p.open)
	ceiling := (total + len(p.open) - 1) / len(p.open)

	// The first two bounds allow only moves that no later move undoes. The last handles racks of unequal size, where the mean
	// load cannot be reached.
	bounds := []struct{ above, below int }{
		{above: ceiling, below: floor},
		{above: floor, below: ceiling},
		{above: 0, below: total},
	}
	for _, bound := range bounds {
		// First come the moves that also even out their topic, then those that leave it as even, then any.
		for _, topicGap := range []int32{2, 1, math.MinInt32} {
			for moved := true; moved; {
				moved = p.evenOut(order, receivers, bound.above, bound.below, topicGap)
			}
		}
	}
}

// evenOut visits each partition once, and moves replicas from brokers with more than above to those with fewer than below, if
// these have at least topicGap fewer of the topic. It reports whether it moved any.
func (p *Plan) evenOut(order []*partition, receivers []*broker, above, below int, topicGap int32) (moved bool) {
	byCount := func(a, b *broker) int { return a.replicas - b.replicas }
	above = max(above, slices.MinFunc(p.open, byCount).replicas+1)
	below = min(below, slices.MaxFunc(p.open, byCount).replicas-1)
	surplus := func(r *replica) bool { return r.disk.broker.replicas > above }

	targets := p.targets(receivers, below)
	for _, part := range order {
		if len(targets) == 0 {
			break
		}

		ofTopic := part.topic.replicas
		wanted := func(from, to *broker) bool {
			return from.replicas > to.replicas+1 && ofTopic[from.index]-ofTopic[to.index] >= topicGap
		}
		to := p.improve(part, targets, surplus, wanted)
		if to != nil {
			moved = true
			if to.replicas >= below {
				targets = p.targets(receivers, below)
			}
		}
	}
	return moved
}

// target holds brokers of one rack, so that a replica can rule them all out at once.
type target struct {
	brokers []*broker
	roomMax int64 // of any of their disks, when they were listed
}

// targets lists the brokers that have fewer replicas than below, and memory for another. They are grouped by rack.
func (p *Plan) targets(brokers []*broker, below int) (targets []target) {
	for _, b := range brokers {
		if b.replicas >= below || (!p.unlimited && !b.affords(new(replica))) {
			continue
		}
		at := slices.IndexFunc(targets, func(t target) bool { return t.brokers[0].rack == b.rack })
		if at < 0 {
			at = len(targets)
			targets = append(targets, target{})
		}

		t := &targets[at]
		t.brokers = append(t.brokers, b)
		for _, d := range b.open {
			t.roomMax = max(t.roomMax, d.room())
		}
	}
	return targets
}

// improve moves one replica that source selects to one of the targets. It does so if that spreads the partition over more racks,
// or if wanted approves and the spread is no worse. It returns the replica's new broker, or nil.
func (p *Plan) improve(part *partition, targets []target, source func(*replica) bool, wanted func(from, to *broker) bool) *broker {
	var buffer [8]*replica
	sources := buffer[:0]
	for _, r := range part.replicas {
		if !r.disk.broker.closed() && source(r) {
			sources = append(sources, r)
		}
	}
	slices.SortStableFunc(sources, func(a, b *replica) int { // The leader moves last, since clients notice that.
		return cmp.Or(int(oneIf(a.leads())-oneIf(b.leads())), b.disk.broker.replicas-a.disk.broker.replicas)
	})

	candidates := make([]*broker, 0, 64)
	for _, r := range sources {
		mates := r.rackMates(r.disk.broker)
		candidates = candidates[:0]
		for _, t := range targets {
			if (p.unlimited || t.roomMax >= r.bytes()) && r.rackMates(t.brokers[0]) <= mates {
				candidates = append(candidates, t.brokers...)
			}
		}

		to := p.destination(r, candidates, false /* needsRack */, false /* byRoom */)
		if to == nil || !p.fits(r, to) {
			continue
		}
		gain := mates - r.rackMates(to.broker)
		if gain > 0 || (gain == 0 && wanted(r.disk.broker, to.broker)) {
			r.put(to)
			return to.broker
		}
	}
	return nil
}
