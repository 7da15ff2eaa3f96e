package controller

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// A suspect is a leader that several running brokers cannot follow, although their disks are sound. The fault is then more likely its
// own, and any further copy from it would fail too. The healer leaves its partitions as they are and names it. A copy that stands
// still is not cancelled: it keeps the leader suspect, and goes on once that can be reached or has handed over.
type suspect struct {
	followers []int32 // sorted
	cancelled []int32 // those of followers whose copies were cancelled before the leader became suspect
}

// judgeLeaders renews the suspects. A replica counts against its leader after half of the delay, so that two which have failed at about
// the same time both count before either is replaced.
func (r *review) judgeLeaders() {
	failing := map[int32][]int32{} // by leader
	for id, o := range r.outages {
		if r.unexplained(id, o) && o.length() >= r.settings.Delay/2 {
			failing[o.leader] = include(failing[o.leader], id.broker)
		}
	}

	suspects := map[int32]*suspect{}
	for leader, followers := range failing {
		s := &suspect{cancelled: r.cancelledFrom(leader)}
		s.followers = include(followers, s.cancelled...)
		if len(s.followers) > 1 { //rule: followers are not blamed for their leader; off: false
			suspects[leader] = s
		}
	}
	r.suspects = suspects
	maps.DeleteFunc(r.avoided, func(f failure, _ time.Duration) bool { return suspects[f.leader] != nil })

	for id, o := range r.outages {
		r.setBlameless(o, suspects[o.leader] != nil && r.unexplained(id, o))
	}
}

// unexplained reports whether nothing is known against the broker or the disk of a replica.
func (r *review) unexplained(id replicaID, o *outage) bool {
	return r.image.Live(id.broker) && !o.looping() && !o.diskFault
}

// cancelledFrom returns the brokers whose copies from a leader were cancelled without an explanation.
func (r *review) cancelledFrom(leader int32) (brokers []int32) {
	if s := r.suspects[leader]; s != nil {
		return s.cancelled
	}
	for f := range r.avoided {
		if f.leader == leader {
			brokers = include(brokers, f.broker)
		}
	}
	return brokers
}

// setBlameless gives a replica the whole delay again once its leader is no longer to blame.
func (r *review) setBlameless(o *outage, blameless bool) {
	if o.blameless && !blameless {
		o.restart(r.clock)
	}
	o.blameless = blameless
}

// nameSuspects tells the operator what to do about each suspect.
func (r *review) nameSuspects() {
	for _, leader := range slices.Sorted(maps.Keys(r.suspects)) {
		advice := fmt.Sprintf(", or move its leaderships with `millrace cluster maintenance begin %d`", leader)
		if r.image.InMaintenance(leader) {
			advice = ""
		}
		r.say("Nodes %v cannot follow node %d, so it copies no partitions from there. Check the links of that node%s.",
			r.suspects[leader].followers, leader, advice)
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
