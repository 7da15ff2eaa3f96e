package cluster

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
)

// LevelEvenPlacement is the level from which a topic's replicas are evened out. Every node must compute the same placement.
const LevelEvenPlacement = LevelLargeState

// placed assigns the partitions that follow a topic's existing ones to brokers: leaders round-robin, and followers preferably in
// other racks. Fenced brokers get replicas only if there are too few live ones, or for the sake of their rack. It returns count
// partitions with factor replicas each, and stores nothing. Cordoned brokers and those in t.avoided get none.
func (t *transaction) placed(topic *Topic, count, factor int) ([]Partition, Outcome) {
	existing := topic.Partitions
	var live, fenced []*Broker
	for _, b := range t.next.brokers {
		switch {
		case b.Cordoned || slices.Contains(t.avoided, b.NodeID):
		case b.Fenced:
			fenced = append(fenced, b)
		default:
			live = append(live, b)
		}
	}

	switch {
	case factor > len(t.next.brokers):
		return nil, Outcome{ErrInvalidReplicationFactor,
			fmt.Sprintf("replication factor %d is larger than the number of brokers, %d", factor, len(t.next.brokers))}
	case factor > len(live)+len(fenced) || len(live) == 0:
		return nil, Outcome{ErrInvalidReplicationFactor,
			fmt.Sprintf("replication factor %d cannot be met: of %d brokers %d are down and %d have all directories in cordoned.log.dirs",
				factor, len(t.next.brokers), len(fenced), len(t.next.brokers)-len(live)-len(fenced))}
	}
	if o := t.checkPartitionLimit(count); o.Failed() {
		return nil, o
	}

	awaited := t.awaitedRacks(topic, live, fenced, factor)
	liveFactor := factor - awaited
	alternateRacks(live)

	// In a round, each live broker leads one partition. Each round gets different followers, so that a failed broker's load is spread
	// over all the others. After n-1 rounds, the lists of replicas repeat.
	n := uint64(len(live))
	period := n * max(n-1, 1)
	first := binary.BigEndian.Uint32(topic.ID[:]) // The ID is random, so topics begin at different brokers.
	evens := t.next.Level >= LevelEvenPlacement
	var roundStart uint64
	if evens { // Only a whole round is even, so the first one begins with the topic's first partition.
		roundStart = uint64(first) % n
	}

	lists := make([][]*Broker, count)
	var others []*Broker
	for i := range uint64(count) {
		if i >= period {
			lists[i] = lists[i-period]
			continue
		}

		turn := uint64(first+uint32(len(existing))) + i
		leader := turn % n
		round := ((turn + period - roundStart) % period) / n

		// The candidates for followers are the brokers that follow the leader in a ring, rotated by one with each round.
		others = append(others[:0], live[leader+1:]...)
		others = append(others, live[:leader]...)
		others = append(others, others[:round]...)
		lists[i] = spread([]*Broker{live[leader]}, others[round:], liveFactor)
	}
	if evens && liveFactor < len(live) {
		evenOut(lists, live, existing)
	}

	// Fenced brokers take the replicas that are still missing. All lists are equally long at this point.
	for i := 0; i < count && len(lists[i]) < factor; i++ {
		turn := 0
		if awaited > 0 {
			turn = int((first + uint32(len(existing)+i)) % uint32(len(fenced)))
		}
		lists[i] = spread(slices.Clip(lists[i]), slices.Concat(fenced[turn:], fenced[:turn]), factor)
	}

	partitions := make([]Partition, count)
	for i, list := range lists {
		if same := i - int(period); same >= 0 && slices.Equal(list, lists[same]) {
			partitions[i] = partitions[same] // Equal partitions share the memory of their lists.
			continue
		}
		replicas := make([]int32, factor)
		for r, b := range list {
			replicas[r] = b.NodeID
		}
		partitions[i] = t.newPartition(replicas)
	}
	return partitions, Outcome{}
}

// awaitedRacks returns how many replicas of each new partition go to racks whose brokers are all fenced. A restart is soon over, and
// a placement stays. But enough replicas must be live for the partition to accept acks=all at once.
func (t *transaction) awaitedRacks(topic *Topic, live, fenced []*Broker, factor int) int {
	if !t.racksFirst && t.next.Level < LevelRacksFirst {
		return 0
	}

	down := slices.DeleteFunc(slices.Clone(fenced), func(b *Broker) bool { return b.Rack == "" || inRack(live, b.Rack) > 0 })
	if len(down) == 0 {
		return 0
	}

	beyondLiveRacks := factor - countRacks(live)
	beyondMinISR := factor - t.next.MinISR(topic).For(factor)
	return max(min(countRacks(down), beyondLiveRacks, beyondMinISR), 0)
}

// NeedsAssignments reports whether a proposer must place new partitions itself, with Avoiding, to have them in all racks.
func (i *Image) NeedsAssignments() bool {
	live := slices.DeleteFunc(slices.Clone(i.brokers), func(b *Broker) bool { return b.Fenced || b.Cordoned })
	rackIsDown := func(b *Broker) bool { return !b.Cordoned && b.Rack != "" && inRack(live, b.Rack) == 0 }
	return i.Level < LevelRacksFirst && slices.ContainsFunc(i.brokers, rackIsDown)
}

func countRacks(brokers []*Broker) (count int) {
	for at, b := range brokers {
		if inRack(brokers[:at], b.Rack) == 0 {
			count++
		}
	}
	return count
}

// evenOut moves followers in lists to brokers that have fewer replicas of the topic, until no such move is left that keeps a
// partition's racks as diverse. Rounds alone leave it uneven if the last is incomplete, racks differ in size, or brokers are new.
// The lists may share memory, and hold only the given brokers.
func evenOut(lists [][]*Broker, brokers []*Broker, existing []Partition) {
	loads := make([]int, len(brokers)) // the topic's replicas on each broker
	index := make(map[int32]int, len(brokers))
	for at, b := range brokers {
		index[b.NodeID] = at
	}
	for i := range existing {
		for _, id := range existing[i].Target() {
			if at, live := index[id]; live {
				loads[at]++
			}
		}
	}
	for _, list := range lists {
		for _, b := range list {
			loads[index[b.NodeID]]++
		}
	}

	for moved := true; moved && slices.Max(loads)-slices.Min(loads) > 1; {
		moved = false
		for i, list := range lists {
			for r := len(list) - 1; r > 0; r-- {
				from := index[list[r].NodeID]
				to := lighter(list, r, brokers, loads, loads[from]-1)
				if to < 0 {
					continue
				}

				list = slices.Clone(list)
				list[r] = brokers[to]
				lists[i] = list
				loads[from]--
				loads[to]++
				moved = true
			}
		}
	}
}

// lighter returns the index of the least loaded broker that could replace list[r], or -1 if no such load is below the bound.
func lighter(list []*Broker, r int, brokers []*Broker, loads []int, bound int) int {
	rack := list[r].Rack
	inOldRack := max(inRack(list, rack), 1) // This includes list[r], even if it has no rack.

	best := -1
	for at, b := range brokers {
		if loads[at] >= bound {
			continue
		}
		keepsDiversity := b.Rack == rack || inRack(list, b.Rack) < inOldRack
		if keepsDiversity && !slices.Contains(list, b) {
			best = at
			bound = loads[at]
		}
	}
	return best
}

// inRack counts the brokers in a rack. It returns 0 for the empty name, because brokers without a rack share none.
func inRack(brokers []*Broker, rack string) (count int) {
	for _, b := range brokers {
		if rack != "" && b.Rack == rack {
			count++
		}
	}
	return count
}

// alternateRacks orders brokers so that each rack's are evenly spaced. Otherwise spread would favour the first of a rack.
func alternateRacks(brokers []*Broker) {
	if !slices.ContainsFunc(brokers, func(b *Broker) bool { return b.Rack != "" }) {
		return
	}

	size := map[string]int{}
	rank := make(map[*Broker]int, len(brokers)) // a broker's index within its rack
	for _, b := range brokers {
		rank[b] = size[b.Rack]
		size[b.Rack]++
	}

	// The order is by the fraction rank/size, cross-multiplied to stay in integers.
	slices.SortFunc(brokers, func(a, b *Broker) int {
		return cmp.Or(rank[a]*size[b.Rack]-rank[b]*size[a.Rack], cmp.Compare(a.Rack, b.Rack))
	})
}

// spread extends chosen to factor brokers, each time picking the first candidate in a least used rack. It modifies candidates.
func spread(chosen, candidates []*Broker, factor int) []*Broker {
	for len(chosen) < factor && len(candidates) > 0 {
		best, least := 0, len(chosen)
		for at := 0; at < len(candidates) && least > 0; at++ {
			if used := inRack(chosen, candidates[at].Rack); used < least {
				best, least = at, used
			}
		}
		chosen = append(chosen, candidates[best])
		candidates = slices.Delete(candidates, best, best+1)
	}
	return chosen
}

// newPartition returns a partition led by its first live replica that is not in maintenance. At least one replica must be live.
func (t *transaction) newPartition(replicas []int32) Partition {
	isr := filter(replicas, t.next.Live)
	return Partition{Leader: t.next.leaderAmong(isr), Replicas: replicas, ISR: isr}
}

// checkReplicas validates a manual assignment of one partition. current lists the brokers that hold it now.
func (i *Image) checkReplicas(replicas, current []int32) Outcome {
	for at, id := range replicas {
		switch b := i.Broker(id); {
		case b == nil:
			return Outcome{ErrInvalidAssignment,
				fmt.Sprintf("the manual partition assignment includes broker %d, which is not registered", id)}
		case slices.Contains(replicas[:at], id):
			return Outcome{ErrInvalidAssignment,
				fmt.Sprintf("the manual partition assignment includes broker %d more than once in one partition", id)}
		case b.Cordoned && !slices.Contains(current, id):
			return Outcome{ErrInvalidAssignment,
				fmt.Sprintf("the manual partition assignment includes broker %d, which has all directories in cordoned.log.dirs", id)}
		}
	}
	return Outcome{}
}

// assigned creates partitions from a manual assignment. factor is the replication factor of the existing partitions, or 0 for a
// new topic. The partitions are pinned, unless planned says that the proposer chose the replicas, and not an operator.
func (t *transaction) assigned(assignments [][]int32, factor int, planned bool) ([]Partition, Outcome) {
	if len(assignments) == 0 {
		return nil, Outcome{ErrInvalidPartitions, "a manual partition assignment names no partition"}
	}
	if o := t.checkPartitionLimit(len(assignments)); o.Failed() {
		return nil, o
	}

	partitions := make([]Partition, len(assignments))
	for i, replicas := range assignments {
		if len(replicas) == 0 {
			return nil, Outcome{ErrInvalidAssignment, "the manual partition assignment includes an empty replica list"}
		}
		if factor == 0 {
			factor = len(replicas)
		}
		if len(replicas) != factor {
			return nil, Outcome{ErrInvalidAssignment, fmt.Sprintf(
				"the manual partition assignment includes a partition with %d replica(s), other partitions have %d", len(replicas), factor)}
		}
		if o := t.next.checkReplicas(replicas, nil); o.Failed() {
			return nil, o
		}
		if !slices.ContainsFunc(replicas, t.next.Live) {
			return nil, Outcome{ErrInvalidAssignment,
				fmt.Sprintf("the manual partition assignment includes a partition whose brokers %v are all down", replicas)}
		}

		partitions[i] = t.newPartition(slices.Clone(replicas))
		partitions[i].Pinned = !planned && t.next.Level >= LevelHealing
	}
	return partitions, Outcome{}
}
