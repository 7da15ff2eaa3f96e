package assignor

import "slices"

// Uniform is the uniform assignor. If all members subscribe to the same topics, their partition counts differ by at most one,
// and as few partitions move as possible. If subscriptions differ, no member holds a partition whose topic has another
// subscriber with at least two fewer partitions.
func Uniform(members []Member, topics []Topic) []Assignment {
	p := newPlan(members, topics, byID)
	p.keep()
	if p.alike() {
		p.trim()
		p.deal()
	} else {
		p.fill()
		p.level()
	}
	return p.result()
}

// alike reports whether all members subscribe to the same topics.
func (p *plan) alike() bool {
	for t := range p.topics {
		if n := len(p.topics[t].members); n != 0 && n != len(p.members) {
			return false
		}
	}
	return true
}

// quotas returns each member's final partition count when all subscriptions are alike. The extra partitions go first to members
// that already hold more than the base count, since each of those would otherwise lose one more partition.
func (p *plan) quotas() []int32 {
	if len(p.members) == 0 {
		return nil
	}
	each, extra := int32(p.whole/len(p.members)), p.whole%len(p.members)
	quotas := make([]int32, len(p.members))
	for m := range quotas {
		quotas[m] = each
		if p.loads[m] > each && extra > 0 {
			quotas[m]++
			extra--
		}
	}
	for m := range quotas {
		if extra > 0 && quotas[m] == each {
			quotas[m]++
			extra--
		}
	}
	return quotas
}

// trim unassigns the partitions that members hold above their quota, starting from the last partition of the last topic.
func (p *plan) trim() {
	quotas := p.quotas()
	for t := len(p.topics) - 1; t >= 0; t-- {
		topic := &p.topics[t]
		for partition := len(topic.owners) - 1; partition >= 0; partition-- {
			if m := topic.owners[partition]; m != nobody && p.loads[m] > quotas[m] {
				topic.owners[partition] = nobody
				p.loads[m]--
			}
		}
	}
}

// deal assigns the free partitions round-robin to the members below their quota, so that each topic is spread over many
// members.
func (p *plan) deal() {
	quotas := p.quotas()
	var ring []int32
	for m := range quotas {
		if p.loads[m] < quotas[m] {
			ring = append(ring, int32(m))
		}
	}
	at := 0
	for t := range p.topics {
		topic := &p.topics[t]
		if len(topic.members) == 0 {
			continue
		}
		for partition, owner := range topic.owners {
			if owner != nobody {
				continue
			}
			if at >= len(ring) {
				at = 0
			}
			m := ring[at]
			topic.owners[partition] = m
			p.loads[m]++
			if p.loads[m] == quotas[m] {
				ring = append(ring[:at], ring[at+1:]...)
			} else {
				at++
			}
		}
	}
}

// fill gives each free partition to the subscriber with the fewest partitions. Topics with few subscribers come first, because
// the other topics have more freedom to even out the result.
func (p *plan) fill() {
	order := make([]int, len(p.topics))
	for t := range order {
		order[t] = t
	}
	slices.SortStableFunc(order, func(a, b int) int { return len(p.topics[a].members) - len(p.topics[b].members) })
	for _, t := range order {
		topic := &p.topics[t]
		if len(topic.members) == 0 {
			continue
		}
		for partition, owner := range topic.owners {
			if owner == nobody {
				m := p.least(topic)
				topic.owners[partition] = m
				p.loads[m]++
			}
		}
	}
}

// least returns the topic's subscriber with the fewest partitions. Ties go to the first.
func (p *plan) least(topic *planTopic) int32 {
	best := topic.members[0]
	for _, m := range topic.members[1:] {
		if p.loads[m] < p.loads[best] {
			best = m
		}
	}
	return best
}

// level moves single partitions from a topic's most loaded owner to its least loaded subscriber until no such move improves the
// balance. It terminates because each move lowers the sum of the squared counts.
func (p *plan) level() {
	for moved := true; moved; {
		moved = false
		for t := range p.topics {
			for p.moveOne(&p.topics[t]) {
				moved = true
			}
		}
	}
}

func (p *plan) moveOne(topic *planTopic) bool {
	if len(topic.members) < 2 {
		return false
	}
	from := -1
	for partition, m := range topic.owners {
		if m != nobody && (from < 0 || p.loads[m] >= p.loads[topic.owners[from]]) {
			from = partition
		}
	}
	if from < 0 {
		return false
	}
	giver, taker := topic.owners[from], p.least(topic)
	if p.loads[giver]-p.loads[taker] < 2 {
		return false
	}
	topic.owners[from] = taker
	p.loads[giver]--
	p.loads[taker]++
	return true
}
