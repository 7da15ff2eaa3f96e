package assignor

import (
	"cmp"
	"slices"
)

// NameSimple is the assignor of share groups.
const NameSimple = "simple"

// Simple is the assignor of share groups, whose members may read the same partition. Within each topic, every partition gets
// ceil(subscribers / partitions) readers, and the subscribers' partition counts differ by at most one. Every subscriber
// therefore reads every one of its topics, so a busy topic is served by all of them. Members keep their previous partitions
// where that allows.
func Simple(members []Member, topics []Topic) []Assignment {
	p := newPlan(members, topics, byID)
	byRank := make([]Assignment, len(members))
	for rank := range byRank {
		byRank[rank] = Assignment{}
	}
	for _, topic := range p.topics {
		if len(topic.members) == 0 || len(topic.owners) == 0 {
			continue
		}
		// The least loaded come first, and so get the partitions that do not divide evenly.
		slices.SortStableFunc(topic.members, func(a, b int32) int { return cmp.Compare(p.loads[a], p.loads[b]) })
		previous := make([][]int32, len(topic.members))
		for i, rank := range topic.members {
			previous[i] = p.members[rank].Previous[topic.id]
		}
		for i, partitions := range shareTopic(previous, len(topic.owners)) {
			slices.Sort(partitions)
			byRank[topic.members[i]][topic.id] = partitions
			p.loads[topic.members[i]] += int32(len(partitions))
		}
	}
	return p.inCallersOrder(byRank)
}

// shareTopic assigns the partitions of one topic to its subscribers; previous holds each subscriber's previous partitions.
// Every partition has the same number of seats, one for each reader.
func shareTopic(previous [][]int32, partitions int) [][]int32 {
	readers := (len(previous) + partitions - 1) / partitions
	quota, extra := readers*partitions/len(previous), readers*partitions%len(previous)
	free, held := slices.Repeat([]int{readers}, partitions), make([][]int32, len(previous))
	seat := func(m int, p int32) {
		// With one seat per partition, a free partition cannot be held already. With more, a member holds at most two
		// partitions, so the search is short.
		if p >= 0 && int(p) < partitions && free[p] > 0 && (readers == 1 || !slices.Contains(held[m], p)) {
			free[p]--
			held[m] = append(held[m], p)
		}
	}
	keep := func(m, upTo int) {
		for i := 0; i < len(previous[m]) && len(held[m]) < upTo; i++ {
			seat(m, previous[m][i])
		}
	}
	for m := range held {
		keep(m, quota)
	}
	for m := 0; m < len(held) && extra > 0; m++ {
		keep(m, quota+1)
		if len(held[m]) > quota {
			extra--
		}
	}
	p := int32(0)
	for m := range held {
		for len(held[m]) < quota {
			seat(m, p)
			if free[p] == 0 {
				p++
			}
		}
	}
	// There are always more members at their quota than a partition with a free seat has readers, so one of them can take it.
	for ; int(p) < partitions; p++ {
		for m := 0; free[p] > 0; m++ {
			if len(held[m]) == quota {
				seat(m, p)
			}
		}
	}
	return held
}
