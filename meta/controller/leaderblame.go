package controller

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// A leader is blamed if several running brokers cannot follow it, although their disks are sound. The fault is then more likely its
// own, and any further copy from it would fail too. The healer leaves its partitions as they are and names it. A copy that stands
// still is not cancelled: it keeps the blame on the leader, and goes on once that can be reached or has handed over.

// blame names the brokers that have failed to follow one leader.
type blame struct {
	followers []int32 // sorted
	cancelled []int32 // those of followers whose copies were cancelled before the leader was blamed
}

// judgeLeaders renews the blame. A replica counts against its leader after half of the delay, so that two which have failed at about
// the same time both count before either is replaced.
func (r *review) judgeLeaders() {
	failing := map[int32][]int32{} // by leader
	for id, s := range r.standstills {
		if r.unexplained(id, s) && s.length() >= r.settings.Delay/2 {
			failing[s.leader] = include(failing[s.leader], id.broker)
		}
	}

	blamed := map[int32]*blame{}
	for leader, followers := range failing {
		b := &blame{cancelled: r.cancelledFrom(leader)}
		b.followers = include(followers, b.cancelled...)
		if len(b.followers) > 1 { //rule: followers are not blamed for their leader; off: false
			blamed[leader] = b
		}
	}
	r.blamed = blamed
	maps.DeleteFunc(r.avoided, func(f failure, _ time.Duration) bool { return blamed[f.leader] != nil })

	for id, s := range r.standstills {
		r.setBlameless(s, blamed[s.leader] != nil && r.unexplained(id, s))
	}
}

// unexplained reports whether nothing is known against the broker or the disk of a replica.
func (r *review) unexplained(id replicaID, s *standstill) bool {
	return r.image.Live(id.broker) && !s.looping() && !s.diskFault
}

// cancelledFrom returns the brokers whose copies from a leader were cancelled without an explanation.
func (r *review) cancelledFrom(leader int32) (brokers []int32) {
	if b := r.blamed[leader]; b != nil {
		return b.cancelled
	}
	for f := range r.avoided {
		if f.leader == leader {
			brokers = include(brokers, f.broker)
		}
	}
	return brokers
}

// setBlameless gives a replica the whole delay again once its leader is no longer to blame.
func (r *review) setBlameless(s *standstill, blameless bool) {
	if s.blameless && !blameless {
		s.restart(r.clock)
	}
	s.blameless = blameless
}

// nameBlamedLeaders tells the operator what to do about each blamed leader.
func (r *review) nameBlamedLeaders() {
	for _, leader := range slices.Sorted(maps.Keys(r.blamed)) {
		advice := fmt.Sprintf(", or move its leaderships with `millrace cluster maintenance begin %d`", leader)
		if r.image.InMaintenance(leader) {
			advice = ""
		}
		r.say("Nodes %v cannot follow node %d, so it copies no partitions from there. Check the links of that node%s.",
			r.blamed[leader].followers, leader, advice)
	}
}

// include adds brokers to a sorted set.
func include(set []int32, ids ...int32) []int32 {
	for _, id := range ids {
		if at, found := slices.BinarySearch(set, id); !found {
			set = slices.Insert(set, at, id)
		}
	}
	return set
}
