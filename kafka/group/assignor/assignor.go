package assignor

import (
	"cmp"
	"slices"
	"strings"

	"millrace/engine/model"
)

// Names of the assignors on the wire.
const (
	NameUniform = "uniform"
	NameRange   = "range"
)

// Assignment is the partitions of one member by topic, each list ascending and without duplicates. A topic
// with no partition has no entry.
type Assignment map[model.TopicID][]int32

// Member is an assignor's input for one member.
type Member struct {
	ID         string          // unique in the group
	InstanceID string          // Empty unless the member is static.
	Topics     []model.TopicID // subscribed, without duplicates, in any order
	Previous   Assignment      // Its previous assignment, which may be stale in any way.
}

// Topic is a subscribed topic that exists.
type Topic struct {
	ID         model.TopicID
	Partitions int32
}

// Func divides the partitions of topics among members. The result is parallel to members. A subscribed topic that is missing
// from topics is ignored. The caller owns the result, and the input is not modified.
type Func func(members []Member, topics []Topic) []Assignment

// ByName returns the assignor of that name.
func ByName(name string) (Func, bool) {
	switch name {
	case NameUniform:
		return Uniform, true
	case NameRange:
		return Range, true
	}
	return nil, false
}

// Range is the range assignor. Each topic is split into equal contiguous ranges, one per subscriber, and the first subscribers
// get one more partition if the count does not divide evenly. Static members come first, ordered by instance ID, so that a
// restart with a new member ID changes nothing. The others follow by member ID.
func Range(members []Member, topics []Topic) []Assignment {
	p := newPlan(members, topics, func(a, b Member) int {
		switch {
		case a.InstanceID != "" && b.InstanceID != "":
			return strings.Compare(a.InstanceID, b.InstanceID)
		case a.InstanceID != "":
			return -1
		case b.InstanceID != "":
			return 1
		}
		return strings.Compare(a.ID, b.ID)
	})
	for t := range p.topics {
		topic := &p.topics[t]
		if len(topic.members) == 0 {
			continue
		}
		each, extra := len(topic.owners)/len(topic.members), len(topic.owners)%len(topic.members)
		next := 0
		for i, m := range topic.members {
			n := each
			if i < extra {
				n++
			}
			for range n {
				topic.owners[next] = m
				next++
			}
		}
	}
	return p.result()
}

// plan is an assignment under construction. It identifies each member by its rank in the assignor's sort order.
type plan struct {
	members []Member
	ranks   []int32 // The rank of each member, in the caller's order.
	topics  []planTopic
	loads   []int32 // The number of partitions of each member, by rank.
	whole   int     // The total number of partitions in topics that have a subscriber.
}

type planTopic struct {
	id      model.TopicID
	members []int32 // Ranks of the subscribers, ascending.
	owners  []int32 // The owner's rank for each partition, or nobody.
}

const nobody = int32(-1)

func newPlan(members []Member, topics []Topic, order func(a, b Member) int) *plan {
	p := &plan{members: slices.Clone(members), ranks: make([]int32, len(members)), loads: make([]int32, len(members))}
	slices.SortStableFunc(p.members, order)
	rankOf := make(map[string]int32, len(members))
	for rank := range p.members {
		rankOf[p.members[rank].ID] = int32(rank)
	}
	for i := range members {
		p.ranks[i] = rankOf[members[i].ID]
	}
	ordered := slices.SortedFunc(slices.Values(topics), func(a, b Topic) int { return slices.Compare(a.ID[:], b.ID[:]) })
	index := make(map[model.TopicID]int, len(topics))
	p.topics = make([]planTopic, len(ordered))
	for t, topic := range ordered {
		index[topic.ID] = t
		owners := make([]int32, max(topic.Partitions, 0))
		for i := range owners {
			owners[i] = nobody
		}
		p.topics[t] = planTopic{id: topic.ID, owners: owners}
	}
	for rank := range p.members {
		for _, id := range p.members[rank].Topics {
			if t, ok := index[id]; ok {
				p.topics[t].members = append(p.topics[t].members, int32(rank))
			}
		}
	}
	for t := range p.topics {
		if len(p.topics[t].members) > 0 {
			p.whole += len(p.topics[t].owners)
		}
	}
	return p
}

// keep gives every member its previous partitions, provided that they exist and it is still subscribed. If several members
// claim a partition, the one with the lowest rank keeps it.
func (p *plan) keep() {
	index := make(map[model.TopicID]int, len(p.topics))
	for t := range p.topics {
		index[p.topics[t].id] = t
	}
	for rank := range p.members {
		for id, partitions := range p.members[rank].Previous {
			t, ok := index[id]
			if !ok {
				continue
			}
			topic := &p.topics[t]
			if _, subscribed := slices.BinarySearch(topic.members, int32(rank)); !subscribed {
				continue
			}
			for _, partition := range partitions {
				if partition >= 0 && int(partition) < len(topic.owners) && topic.owners[partition] == nobody {
					topic.owners[partition] = int32(rank)
					p.loads[rank]++
				}
			}
		}
	}
}

// result returns one assignment per member, in the order in which the caller passed the members.
func (p *plan) result() []Assignment {
	byRank := make([]Assignment, len(p.members))
	for rank := range byRank {
		byRank[rank] = Assignment{}
	}
	for t := range p.topics {
		topic := &p.topics[t]
		for partition, m := range topic.owners {
			if m != nobody {
				byRank[m][topic.id] = append(byRank[m][topic.id], int32(partition))
			}
		}
	}
	return p.inCallersOrder(byRank)
}

func (p *plan) inCallersOrder(byRank []Assignment) []Assignment {
	out := make([]Assignment, len(p.members))
	for i, rank := range p.ranks {
		out[i] = byRank[rank]
	}
	return out
}

func byID(a, b Member) int { return cmp.Compare(a.ID, b.ID) }
