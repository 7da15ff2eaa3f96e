package controller

import (
	"maps"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/placement"
)

// census is what the healer needs to know of all partitions. It holds for one image.
type census struct {
	image     *cluster.Image
	replicas  map[int32]int   // by broker
	offline   map[int32]int   // those of the replicas whose partitions are offline
	assigned  map[int32]bool  // the brokers that gain or lose a replica in an operator's move of a pinned partition
	behind    []replicaID     // the replicas that ought to follow a leader, and are outside the ISR
	running   []model.ShardID // the automatic moves that are still copying
	manual    int             // the reassignments of operators
	degraded  int             // the online partitions that lack an in-sync replica
	misplaced int             // the partitions that could be in more racks, and are not pinned
	kept      int             // the partitions that could be in more racks, but are pinned
}

// takeCensus visits every partition. One that is being reassigned counts as neither misplaced nor kept.
func takeCensus(image *cluster.Image) *census {
	c := &census{image: image, replicas: map[int32]int{}, offline: map[int32]int{}, assigned: map[int32]bool{}}
	racks := placement.RacksOf(image)
	for topic := range image.Topics {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			shard := model.ShardID{Topic: topic.ID, Partition: int32(i)}
			for _, id := range p.Replicas {
				c.replicas[id]++
				if p.Leader == cluster.NoLeader {
					c.offline[id]++
				}
				if !slices.Contains(p.ISR, id) && oughtToFollow(image.Broker(id), p) {
					c.behind = append(c.behind, replicaID{ShardID: shard, broker: id})
				}
			}
			if p.Leader != cluster.NoLeader && len(p.ISR) < p.ReplicationFactor() {
				c.degraded++
			}

			switch {
			case p.Automatic():
				if len(copying(p)) > 0 {
					c.running = append(c.running, shard)
				}
			case p.Reassigning():
				c.manual++
				for _, id := range slices.Concat(p.Adding(), p.Removing()) {
					c.assigned[id] = c.assigned[id] || p.Pinned
				}
			case !racks.TooFew(p.Replicas):
			case p.Pinned:
				c.kept++
			default:
				c.misplaced++
			}
		}
	}
	return c
}

// oughtToFollow reports whether it counts against a broker if its replica is outside the ISR. b is nil if it is not registered.
func oughtToFollow(b *cluster.Broker, p *cluster.Partition) bool {
	if b == nil {
		return true
	}
	if b.Maintenance && !p.Incoming(b.NodeID) {
		return false
	}
	return b.Fenced || p.Leader != cluster.NoLeader
}

// task is what new moves are for.
type task uint8

const (
	noTask    task = iota
	replacing      // Overdue replicas are replaced.
	improving      // Racks are repaired, and new brokers are filled.
)

// hasSource reports whether a partition has a leader from which it can be copied.
func (r *review) hasSource(p *cluster.Partition) bool {
	return p.Leader != cluster.NoLeader && r.blamed[p.Leader] == nil
}

// allows reports whether a task may move a partition.
func (r *review) allows(t task, id model.ShardID, p *cluster.Partition) bool {
	if !r.hasSource(p) || p.Reassigning() {
		return false
	}
	if t == replacing {
		return slices.ContainsFunc(p.Replicas, func(broker int32) bool { return r.overdue(id, broker) })
	}
	return t == improving && !p.Pinned && len(p.ISR) == len(p.Replicas)
}

// chooseTask decides by the cluster state and the standstills, and says why it waits.
func (r *review) chooseTask() task {
	// A broker that has been replaced stays registered until an operator removes it, and must not hold up the next task.
	var away []int32
	for _, b := range r.image.Brokers() {
		switch held := r.census.replicas[b.NodeID]; {
		case b.Lost && held == 0:
			r.say("The replicas of node %d have been replaced.", b.NodeID)
		case b.Lost && held == r.census.offline[b.NodeID]:
			r.say("Partitions that stay on node %d while they are offline: %d.", b.NodeID, held)
		case b.Fenced && held > 0:
			away = append(away, b.NodeID)
		}
	}
	if len(away) > 1 { //rule: self-healing waits while several nodes are down; off: false
		r.say("It waits, because several nodes are down: %v.", away)
		return noTask
	}

	troubles := r.troubles()
	overdue := false
	for _, id := range slices.Sorted(maps.Keys(r.census.replicas)) {
		b := r.holder(id)
		if b.Maintenance && slices.Contains(away, b.NodeID) {
			r.say("It waits, because node %d is down for maintenance.", b.NodeID)
		}
		if t := troubles[b.NodeID]; t != nil && !b.Maintenance {
			r.reviewTrouble(b, t)
			overdue = overdue || t.overdue > 0
		}
	}

	switch {
	case overdue:
		return replacing
	case len(away) > 0:
		return noTask
	}
	return r.chooseImprovement()
}

// trouble sums up the standstills of one broker.
type trouble struct {
	overdue int // the replicas of online partitions that are to be replaced
	waiting int
	soonest time.Duration // when the first of the waiting ones will be overdue
	looping bool
}

// troubles returns the trouble of each broker that has any. A running broker has none while its replicas may be catching up.
func (r *review) troubles() map[int32]*trouble {
	troubles := map[int32]*trouble{}
	for id, s := range r.standstills {
		_, p := r.image.Partition(id.ShardID)
		if r.image.Live(id.broker) && (s.length() == 0 || s.blameless || p.Incoming(id.broker)) {
			continue
		}
		if troubles[id.broker] == nil {
			troubles[id.broker] = &trouble{soonest: r.settings.Delay}
		}

		t := troubles[id.broker]
		t.looping = t.looping || s.looping()
		if patience := r.patience(id.broker, s); patience > 0 {
			t.waiting++
			t.soonest = min(t.soonest, patience)
		} else if p.Leader != cluster.NoLeader && !p.Incoming(id.broker) {
			t.overdue++
		}
	}
	return troubles
}

// reviewTrouble says what will become of a broker's replicas. It marks a fenced broker as lost once none of them is waited for, so
// that it is filled again if it returns.
func (r *review) reviewTrouble(b *cluster.Broker, t *trouble) {
	if t.looping && t.overdue > 0 { // It will soon have the fewest replicas, which would make it the best target.
		r.avoided[failure{diskName: diskName{broker: b.NodeID}, leader: cluster.NoLeader}] = r.now
	}

	switch {
	case t.waiting == 0 && b.Fenced && !b.Lost:
		r.say("Node %d counts as lost.", b.NodeID)
		r.Lost = append(r.Lost, b.Session())
	case t.waiting == 0:
	case t.looping:
		r.say("Node %d keeps restarting. It will replace %d of its replicas in %v, unless they catch up.",
			b.NodeID, t.waiting, roundUp(t.soonest))
	case b.Fenced:
		r.say("It will replace the replicas of node %d in %v, unless the node returns.", b.NodeID, roundUp(t.soonest))
	default:
		r.say("Replicas of node %d that do not advance: %d. It will replace them in %v.", b.NodeID, t.waiting, roundUp(t.soonest))
	}
}

// unracked returns the brokers that lack a rack although others have one. Each would count as a rack of its own, and so get a replica
// of every partition.
func (r *review) unracked() (ids []int32) {
	racked := false
	for _, b := range r.image.Brokers() {
		racked = racked || b.Rack != ""
		if b.Rack == "" && !b.Fenced {
			ids = append(ids, b.NodeID)
		}
	}
	if !racked {
		return nil
	}
	return ids
}

// chooseImprovement decides whether to repair racks and fill new brokers. Neither is urgent, so both wait for a quiet cluster.
func (r *review) chooseImprovement() task {
	if r.census.kept > 0 {
		r.say("Partitions that stay in too few racks, because an operator has assigned them: %d. `millrace cluster pins` lists all pins.",
			r.census.kept)
	}
	if r.census.misplaced == 0 && len(r.unfilled()) == 0 {
		return noTask
	}

	const waits = "It will repair racks and fill new nodes once "
	switch {
	case len(r.unracked()) > 0:
		r.say(waits+"node %d has a broker.rack like the others.", r.unracked()[0])
	case slices.ContainsFunc(r.image.Brokers(), func(b *cluster.Broker) bool { return b.Maintenance && !b.Fenced }):
		r.say(waits + "no node is in maintenance.")
	case r.census.manual > 0:
		r.say(waits + "the operator's reassignments have ended.")
	case r.census.degraded > 0:
		r.say(waits + "all replicas are in sync.")
	case r.pastProbation():
		return improving
	}
	return noTask
}

// pastProbation reports whether the live brokers are past their probation, so that no rolling restart seems to be in progress. If they are
// not, it notes the remaining wait in the status.
func (r *review) pastProbation() bool {
	var wait time.Duration
	for _, b := range r.image.Brokers() {
		if !b.Fenced {
			wait = max(wait, r.probation(b))
		}
	}
	if wait > 0 {
		r.say("It will plan moves in %v, if no node starts or stops until then.", roundUp(wait))
	}
	return wait == 0
}

// unfilled returns the brokers that lack their share, and may get replicas.
func (r *review) unfilled() (ids []int32) {
	for _, b := range r.image.Brokers() {
		if (b.Unfilled || r.refills[b.NodeID]) && !b.Fenced && !b.Cordoned && !r.avoids(diskName{broker: b.NodeID}) {
			ids = append(ids, b.NodeID)
		}
	}
	return ids
}

func roundUp(d time.Duration) time.Duration { return max(d.Round(time.Second), time.Second) }
