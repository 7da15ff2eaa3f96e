package cluster

import (
	"cmp"
	"fmt"
	"slices"
)

// placed assigns new partitions to brokers: leaders round-robin, and followers preferably in other racks. Fenced brokers get
// replicas only if there are too few live ones.
func (t *transaction) placed(count, factor int, start uint32) ([]Partition, Outcome) {
	var live, fenced []*Broker
	for _, b := range t.next.brokers {
		switch {
		case b.Cordoned:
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
	if o := t.checkRoom(count); o.Failed() {
		return nil, o
	}
	alternateRacks(live)
	// Each round of leaders gets different followers, so that a failed broker's load is spread over all the others.
	n := uint64(len(live))
	period := n * max(n-1, 1)
	partitions := make([]Partition, count)
	var chosen, others []*Broker
	for i := range uint64(count) {
		if i >= period {
			partitions[i] = partitions[i-period]
			continue
		}
		turn := (uint64(start) + i) % period
		leader, round := turn%n, turn/n
		others = append(append(others[:0], live[leader+1:]...), live[:leader]...)
		others = append(others, others[:round]...)
		chosen = spread(append(chosen[:0], live[leader]), others[round:], factor)
		replicas := make([]int32, factor)
		for r, b := range spread(chosen, slices.Clone(fenced), factor) {
			replicas[r] = b.NodeID
		}
		partitions[i] = t.newPartition(replicas)
	}
	return partitions, Outcome{}
}

// alternateRacks orders brokers so that each rack's are evenly spaced. Otherwise spread would favour the first of a rack.
func alternateRacks(brokers []*Broker) {
	if !slices.ContainsFunc(brokers, func(b *Broker) bool { return b.Rack != "" }) {
		return
	}
	size, rank := map[string]int{}, make(map[*Broker]int, len(brokers))
	for _, b := range brokers {
		rank[b] = size[b.Rack]
		size[b.Rack]++
	}
	slices.SortFunc(brokers, func(a, b *Broker) int {
		return cmp.Or(rank[a]*size[b.Rack]-rank[b]*size[a.Rack], cmp.Compare(a.Rack, b.Rack))
	})
}

// spread extends chosen to factor brokers, each time picking the first candidate in a least used rack. It modifies candidates.
func spread(chosen, candidates []*Broker, factor int) []*Broker {
	for len(chosen) < factor && len(candidates) > 0 {
		best, least := 0, len(chosen)
		for at := 0; at < len(candidates) && least > 0; at++ {
			used := 0
			for _, b := range chosen {
				if b.Rack != "" && b.Rack == candidates[at].Rack {
					used++
				}
			}
			if used < least {
				best, least = at, used
			}
		}
		chosen = append(chosen, candidates[best])
		candidates = slices.Delete(candidates, best, best+1)
	}
	return chosen
}

// newPartition returns a partition led by its first live replica. At least one replica must be live.
func (t *transaction) newPartition(replicas []int32) Partition {
	isr := filter(replicas, t.next.Live)
	return Partition{Leader: isr[0], Replicas: replicas, ISR: isr}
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
// new topic.
func (t *transaction) assigned(assignments [][]int32, factor int) ([]Partition, Outcome) {
	if len(assignments) == 0 {
		return nil, Outcome{ErrInvalidPartitions, "a manual partition assignment names no partition"}
	}
	if o := t.checkRoom(len(assignments)); o.Failed() {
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
	}
	return partitions, Outcome{}
}
