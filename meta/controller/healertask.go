package controller

import (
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
	running   []model.ShardID // the automatic moves that are still copying
	manual    int             // the reassignments of operators
	degraded  int             // the online partitions that lack an in-sync replica
	misplaced int             // the partitions that could be in more racks, and are not pinned
	kept      int             // the partitions that could be in more racks, but are pinned
}

// takeCensus visits every partition. One that is being reassigned counts as neither misplaced nor kept.
func takeCensus(image *cluster.Image) *census {
	c := &census{image: image, replicas: map[int32]int{}, offline: map[int32]int{}}
	racks := placement.RacksOf(image)
	for topic := range image.Topics {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			for _, id := range p.Replicas {
				c.replicas[id]++
				if p.Leader == cluster.NoLeader {
					c.offline[id]++
				}
			}
			if p.Leader != cluster.NoLeader && len(p.ISR) < p.ReplicationFactor() {
				c.degraded++
			}

			switch {
			case p.Automatic():
				if len(copying(p)) > 0 {
					c.running = append(c.running, model.ShardID{Topic: topic.ID, Partition: int32(i)})
				}
			case p.Reassigning():
				c.manual++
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

// task is what new moves are for. The zero task allows none.
type task struct {
	replaces bool  // The replicas of a lost broker are replaced.
	lost     int32 // The broker to replace.
	improves bool  // Racks are repaired, and new brokers are filled.
}

func (t task) idle() bool { return t == task{} }

// allows reports whether the task may move a partition.
func (t task) allows(p *cluster.Partition) bool {
	if p.Leader == cluster.NoLeader || p.Reassigning() {
		return false
	}
	if t.replaces {
		return slices.Contains(p.Replicas, t.lost)
	}
	return t.improves && !p.Pinned && len(p.ISR) == len(p.Replicas)
}

// chooseTask decides by the cluster state alone, and says why it waits.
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

	switch {
	case len(away) > 1: //rule: self-healing waits while several nodes are down; off: false
		r.say("It waits, because several nodes are down: %v.", away)
		return task{}
	case len(away) == 0:
		return r.chooseImprovement()
	}
	return r.chooseReplacement(r.image.Broker(away[0]))
}

// chooseReplacement decides whether to replace b, the one fenced broker whose replicas are missed. The broker is first marked as
// lost in the cluster state, so that a new controller does not wait for it again; a later review returns the task.
func (r *review) chooseReplacement(b *cluster.Broker) task {
	runsInRack := func(other *cluster.Broker) bool { return other.Rack == b.Rack && !other.Fenced }
	switch {
	case b.Maintenance:
		r.say("It waits, because node %d is down for maintenance.", b.NodeID)
	case b.Rack != "" && !slices.ContainsFunc(r.image.Brokers(), runsInRack):
		r.say("It waits, because all of rack %s is down. Start or add a node there.", b.Rack)
	// patience is what is left of millrace.self.healing.delay.ms.
	case r.patience(b) > 0: //rule: self-healing waits for a node's return; off: false
		r.say("It will replace the replicas of node %d in %v, unless the node returns.", b.NodeID, roundUp(r.patience(b)))
	case !b.Lost:
		r.say("Node %d counts as lost.", b.NodeID)
		r.Lost = append(r.Lost, b.Session())
	case r.settled(func(live *cluster.Broker) bool { return r.census.replicas[live.NodeID] > 0 }):
		return task{replaces: true, lost: b.NodeID}
	}
	return task{}
}

// chooseImprovement decides whether to repair racks and fill new brokers. Neither is urgent, so both wait for a quiet cluster.
func (r *review) chooseImprovement() task {
	if r.census.kept > 0 {
		r.say("Partitions that stay in too few racks, because an operator has assigned them: %d.", r.census.kept)
	}
	if r.census.misplaced == 0 && len(r.unfilled()) == 0 {
		return task{}
	}

	const waits = "It will repair racks and fill new nodes once "
	switch {
	case slices.ContainsFunc(r.image.Brokers(), func(b *cluster.Broker) bool { return b.Maintenance && !b.Fenced }):
		r.say(waits + "no node is in maintenance.")
	case r.census.manual > 0:
		r.say(waits + "the operator's reassignments have ended.")
	case r.census.degraded > 0:
		r.say(waits + "all replicas are in sync.")
	case r.settled(func(*cluster.Broker) bool { return true }):
		return task{improves: true}
	}
	return task{}
}

// settled reports whether the chosen live brokers are past their probation, so that no rolling restart seems to be in progress. If
// they are not, it notes the remaining wait in the status.
func (r *review) settled(chosen func(*cluster.Broker) bool) bool {
	var wait time.Duration
	for _, b := range r.image.Brokers() {
		if !b.Fenced && chosen(b) {
			wait = max(wait, r.probation(b))
		}
	}
	if wait > 0 {
		r.say("It will plan moves in %v, if no node starts or stops until then.", roundUp(wait))
	}
	return wait == 0
}

// unfilled returns the new brokers that can be filled now.
func (r *review) unfilled() (ids []int32) {
	for _, b := range r.image.Brokers() {
		if b.Unfilled && !b.Fenced && !b.Cordoned {
			ids = append(ids, b.NodeID)
		}
	}
	return ids
}

func roundUp(d time.Duration) time.Duration { return max(d.Round(time.Second), time.Second) }
