package controller

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/placement"
)

// The parts of a disk that stay free. A move that restores no replica is not worth a nearly full disk. A running move is cancelled
// only well beyond the bound for planning it, or it would be planned again.
const (
	keepFreeToImprove = 2 * placement.KeepFree
	keepFreeToReplace = placement.KeepFree
	keepFreeToGoOn    = placement.KeepFree / 2
)

// avoidedDelays is for how many delays the disk of a failed copy is avoided. The next copy can succeed or fail elsewhere meanwhile.
const avoidedDelays = 4

// plan is the queue of moves for one task.
type plan struct {
	task    task
	made    time.Duration
	brokers []*cluster.Broker

	queue     []queued                 // the least redundant first
	sizes     map[model.ShardID]int64  // of the queued and the running moves
	cancelled map[model.ShardID]string // why the disks of running moves cannot take them
	notes     []string
	busy      bool // Moves were queued or running when it was made.
	outdated  bool // It uses a disk that is now avoided.
}

type queued struct {
	Move
	adding []int32
	rank   int // No move begins while one of a lower rank is queued.
	bytes  int64
}

// holds reports whether the plan can still be used.
func (p *plan) holds(r *review, t task) bool {
	finished := p.busy && len(p.queue)+len(r.census.running) == 0
	if finished || p.outdated {
		return false
	}
	return t == p.task && r.now-p.made < r.surveyEvery() && slices.Equal(p.brokers, r.image.Brokers())
}

func (p *plan) say(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// closed reports whether a directory gets no replicas now, whatever room it has.
func (r *review) closed(disk diskName) bool {
	b := r.image.Broker(disk.broker)
	return b.Fenced || b.Cordoned || b.Maintenance || r.avoids(disk) || slices.Contains(r.unracked(), disk.broker)
}

func (r *review) avoids(disk diskName) bool {
	for f := range r.avoided {
		if f.broker == disk.broker && (f.path == disk.path || f.path == "") {
			return true
		}
	}
	return false
}

// makePlan judges the standstills and the running moves by a survey, and queues the task's moves unless the survey is in doubt.
func (r *review) makePlan(t task, survey Survey) *plan {
	p := &plan{task: t, made: r.now, brokers: r.image.Brokers(), sizes: map[model.ShardID]int64{}, cancelled: map[model.ShardID]string{}}
	l := newLayout(r.image, survey)
	r.judgeProgress(l)
	r.judgeLeaders()
	p.reviewCopies(r, l)

	keepFree := keepFreeToImprove
	if t == replacing {
		keepFree = keepFreeToReplace
	}
	l.restrict(r, t, keepFree)

	switch doubt := r.doubt(survey); {
	case t == noTask:
	case doubt != "":
		p.say("It waits, because %s.", doubt)
	case t == replacing:
		p.replace(r, l)
	default:
		p.improve(r, l)
	}
	if t != noTask {
		p.explainClosedDisks(r, l)
	}

	p.busy = len(p.queue)+len(r.census.running) > 0
	return p
}

// reviewCopies finds the running moves that their disks cannot take.
func (p *plan) reviewCopies(r *review, l *layout) {
	maps.DeleteFunc(r.undeletable, func(id replicaID, path string) bool {
		report, answered := l.survey[id.broker]
		return answered && !slices.ContainsFunc(report.Dirs, func(d Directory) bool { return d.Path == path && d.Failed })
	})

	for _, id := range r.census.running {
		_, state := r.image.Partition(id)
		if leader, found := l.logs[replicaID{ShardID: id, broker: state.Leader}]; found {
			p.sizes[id] = leader.Bytes - leader.EvictableBytes
		}

		for _, broker := range copying(state) {
			replica := replicaID{ShardID: id, broker: broker}
			s := r.standstills[replica]
			idle := s != nil && s.length() >= 2*r.surveyEvery()
			if reason := l.refusal(replica, idle); reason != "" { //rule: a copy to a disk that refuses it is cancelled; off: false
				p.cancelled[id] = reason
				r.undeletable[replica] = l.dirs[l.logs[replica].disk].Path
				delete(r.refills, broker)
			}
		}
	}
}

// explainClosedDisks names the disks that get no replicas for a reason that the operator has not chosen.
func (p *plan) explainClosedDisks(r *review, l *layout) {
	for i, dir := range l.dirs {
		broker := l.Disks[i].Broker
		switch {
		case dir.Failed:
			p.say("It avoids %s of node %d, which takes no writes.", dir.Path, broker)
		case r.avoids(diskName{broker: broker, path: dir.Path}):
			p.say("It avoids %s of node %d for a while, because replicas there did not catch up.", dir.Path, broker)
		}
	}
	for _, id := range r.unracked() {
		p.say("It avoids node %d, which lacks a broker.rack.", id)
	}
}

// doubt returns why a survey is no basis for new moves, or "". The silence of a broker whose replicas are to be replaced is no reason.
func (r *review) doubt(survey Survey) string {
	troubles := r.troubles()
	var first *cluster.Broker
	for _, b := range r.image.Brokers() {
		report, answered := survey[b.NodeID]
		failing := troubles[b.NodeID] != nil && troubles[b.NodeID].overdue > 0
		switch {
		case b.Fenced, failing && !answered:
		case !answered:
			return fmt.Sprintf("node %d does not report on its disks", b.NodeID)
		case first == nil:
			first = b
		case report.Version != survey[first.NodeID].Version || b.LevelMax != first.LevelMax:
			return fmt.Sprintf("nodes %d and %d run different releases", first.NodeID, b.NodeID)
		}
	}
	return ""
}

// replace queues the moves of the overdue replicas. Like `cluster remove` it makes none unless all fit, since full disks would stop
// writes. What cannot move is explained in the plan's notes.
func (p *plan) replace(r *review, l *layout) {
	planned := placement.New(l.Cluster)
	short := planned.Replace(func(i int, broker int32) bool { return r.overdue(l.ids[i], broker) })
	if !short.Empty() { //rule: self-healing moves only what fits; off: false
		p.explainShortage(r, l, short)
		return
	}
	p.enqueue(r, l, planned)

	moving := map[model.ShardID][]int32{} // the target of each
	for _, q := range p.queue {
		moving[q.ID] = q.Replicas
	}
	// These count the overdue replicas by broker.
	replaced := map[int32]int{}
	homeless := map[int32]int{}
	stuck := map[int32]int{}
	for i, part := range l.Partitions {
		id := l.ids[i]
		_, state := r.image.Partition(id)
		for _, broker := range state.Replicas {
			switch {
			case !r.overdue(id, broker) || state.Incoming(broker):
			case r.blamed[state.Leader] != nil: // See nameBlamedLeaders.
			case !slices.Contains(part.Replicas, broker), moving[id] != nil && !slices.Contains(moving[id], broker):
				replaced[broker]++
			case part.Fixed:
				stuck[broker]++
			default:
				homeless[broker]++
			}
		}
	}

	for _, id := range slices.Sorted(maps.Keys(r.census.replicas)) {
		if replaced[id] > 0 && !r.image.Live(id) {
			p.say("It is replacing the replicas of node %d.", id)
		} else if replaced[id] > 0 {
			p.say("It is replacing the replicas of node %d that cannot follow.", id)
		}
		if homeless[id] > 0 {
			p.say("Replicas of node %d that no other node can take, or only in fewer racks: %d. Add a node.", id, homeless[id])
		}
		if stuck[id] > 0 {
			p.say("Partitions that stay on node %d while they are offline, damaged or being reassigned: %d.", id, stuck[id])
		}
	}
}

func (p *plan) explainShortage(r *review, l *layout, short placement.Shortage) {
	var failing []string
	troubles := r.troubles()
	for _, id := range slices.Sorted(maps.Keys(troubles)) {
		if troubles[id].overdue > 0 {
			failing = append(failing, fmt.Sprint("node ", id))
		}
	}

	subject := "The replicas of " + strings.Join(failing, " and ")
	for _, space := range short.Space {
		disk := space.Disks[0]
		p.say("%s do not fit: %s of node %d lacks %d MB. Add a node or a disk, or delete records.",
			subject, l.dirs[disk].Path, l.Disks[disk].Broker, space.MissingBytes/1e6+1)
	}
	for _, refusal := range short.Budgets {
		p.say("%s do not fit: %s.", subject, refusal)
	}
}

// improve queues the moves that repair racks and fill new brokers. Once none is queued or running, it marks the new brokers as
// filled in the review's decision.
func (p *plan) improve(r *review, l *layout) {
	var unfilled []int32
	for _, id := range r.unfilled() {
		if r.refillWaits(l, id) {
			p.say("It will fill node %d again once its disks take writes and have room for its share.", id)
		} else {
			unfilled = append(unfilled, id)
		}
	}

	planned := placement.New(l.Cluster)
	planned.Fill(unfilled)
	p.enqueue(r, l, planned)

	if len(p.queue)+len(r.census.running) == 0 {
		for _, id := range unfilled {
			r.Filled = append(r.Filled, r.image.Broker(id).Session())
			delete(r.refills, id)
		}
		if r.census.misplaced > 0 {
			p.say("Partitions that stay in too few racks, because they are damaged or the other racks lack room: %d.", r.census.misplaced)
		}
		return
	}

	if r.census.misplaced > 0 {
		p.say("It is spreading partitions over more racks.")
	}
	for _, id := range unfilled {
		p.say("It is filling node %d.", id)
	}
}

// enqueue queues the planned moves, except those that would cost a rack, and those that the cluster state would refuse because they
// keep an unregistered broker.
func (p *plan) enqueue(r *review, l *layout, planned *placement.Plan) {
	for i, part := range l.Partitions {
		if part.Fixed {
			continue
		}
		to := planned.Replicas(i)
		if slices.Equal(to, part.Replicas) || slices.ContainsFunc(to, r.unregistered) {
			continue
		}
		racksGained := r.image.RackCount(to) - r.knownRacks(part.Replicas)
		if racksGained < 0 {
			continue
		}

		q := queued{Move: Move{From: part.Replicas}, adding: except(to, part.Replicas), bytes: part.Bytes}
		q.Reassignment = cluster.Reassignment{ID: l.ids[i], Replicas: to}
		q.Dirs = l.dirsFor(q.adding, func(broker int32) int { return planned.Disk(i, broker) })
		switch {
		case len(q.adding) == 0:
			continue
		case p.task == replacing:
			q.rank = len(part.ISR)
			q.Reason = r.whyReplaced(except(part.Replicas, to)[0])
		case racksGained > 0:
			q.Reason = "it gains a rack"
		default:
			q.rank = 1 // Filling comes after the repair of racks.
			q.Reason = r.whyFilled(q.adding[0])
		}
		p.queue = append(p.queue, q)
		p.sizes[q.ID] = part.Bytes
	}

	slices.SortStableFunc(p.queue, func(a, b queued) int { return cmp.Or(a.rank-b.rank, cmp.Compare(a.bytes, b.bytes)) })
}

func (r *review) unregistered(broker int32) bool { return r.image.Broker(broker) == nil }

// knownRacks counts the racks of those brokers that are registered.
func (r *review) knownRacks(brokers []int32) int {
	return r.image.RackCount(slices.DeleteFunc(slices.Clone(brokers), r.unregistered))
}

func (r *review) whyReplaced(broker int32) string {
	if r.image.Live(broker) {
		return fmt.Sprintf("the replica on node %d cannot follow", broker)
	}
	return fmt.Sprintf("node %d is lost", broker)
}

func (r *review) whyFilled(broker int32) string {
	if r.refills[broker] {
		return fmt.Sprintf("node %d has room again", broker)
	}
	return fmt.Sprintf("node %d is new", broker)
}
