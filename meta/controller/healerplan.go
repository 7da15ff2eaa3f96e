package controller

import (
	"cmp"
	"fmt"
	"slices"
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

// plan is the queue of moves for one task.
type plan struct {
	task    task
	made    time.Duration
	brokers []*cluster.Broker
	closed  []int32

	queue   []queued                 // the least redundant first
	cramped map[model.ShardID]string // why running moves no longer fit
	notes   []string
	busy    bool // Moves were queued or running when it was made.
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
	if finished {
		return false
	}
	return t == p.task &&
		r.now-p.made < planLife &&
		slices.Equal(p.brokers, r.image.Brokers()) &&
		slices.Equal(p.closed, r.closed())
}

func (p *plan) say(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// closed returns the brokers that get no replicas now, whatever room they have.
func (r *review) closed() (ids []int32) {
	for _, b := range r.image.Brokers() {
		if b.Fenced || b.Cordoned || b.Maintenance || r.probation(b) > 0 {
			ids = append(ids, b.NodeID)
		}
	}
	return ids
}

// makePlan finds the running moves that no longer fit on their disks, and queues the task's moves unless the survey is in doubt.
func (r *review) makePlan(t task, survey Survey) *plan {
	p := &plan{task: t, made: r.now, brokers: r.image.Brokers(), closed: r.closed(), cramped: map[model.ShardID]string{}}
	keepFree := keepFreeToImprove
	if t.replaces {
		keepFree = keepFreeToReplace
	}
	l := newLayout(r.image, survey, p.closed, keepFree, t.allows)

	for _, id := range r.census.running {
		_, state := r.image.Partition(id)
		for _, broker := range copying(state) {
			if l.cramped(id, broker) {
				p.cramped[id] = fmt.Sprintf("the disk of node %d is filling up or has failed", broker)
			}
		}
	}

	switch doubt := survey.doubt(r.image); {
	case t.idle():
	case doubt != "":
		p.say("It waits, because %s.", doubt)
	case t.replaces:
		p.replace(r, l)
	default:
		p.improve(r, l)
	}
	p.busy = len(p.queue)+len(r.census.running) > 0
	return p
}

// replace queues the moves off a lost broker. Like `cluster remove` it makes none unless all fit, since full disks would stop
// writes. What cannot move is explained in the plan's notes.
func (p *plan) replace(r *review, l *layout) {
	lost := p.task.lost
	planned := placement.New(l.Cluster)
	short := planned.Evacuate(lost)
	if !short.Empty() { //rule: self-healing moves only what fits; off: false
		for _, space := range short.Space {
			disk := space.Disks[0]
			p.say("The replicas of node %d do not fit: %s of node %d lacks %d MB. Add a node or a disk, or delete records.",
				lost, l.dirs[disk].Path, l.Disks[disk].Broker, space.MissingBytes/1e6+1)
		}
		for _, refusal := range short.Budgets {
			p.say("The replicas of node %d do not fit: %s.", lost, refusal)
		}
		return
	}

	homeless := p.enqueue(r, l, planned)
	if len(p.queue)+len(r.census.running) > 0 {
		p.say("It is replacing the replicas of node %d.", lost)
	}
	if homeless > 0 {
		p.say("Replicas of node %d that no other node can take, or only in fewer racks: %d. Add a node.", lost, homeless)
	}

	stuck := 0
	for i, part := range l.Partitions {
		if _, state := r.image.Partition(l.ids[i]); part.Fixed && slices.Contains(state.Target(), lost) {
			stuck++
		}
	}
	if stuck > 0 {
		p.say("Partitions that stay on node %d while they are offline, damaged or being reassigned: %d.", lost, stuck)
	}
}

// improve queues the moves that repair racks and fill new brokers. Once none is queued or running, it marks the new brokers as
// filled in the review's decision.
func (p *plan) improve(r *review, l *layout) {
	unfilled := r.unfilled()
	planned := placement.New(l.Cluster)
	planned.Fill(unfilled)
	p.enqueue(r, l, planned)

	if len(p.queue)+len(r.census.running) == 0 {
		for _, id := range unfilled {
			r.Filled = append(r.Filled, r.image.Broker(id).Session())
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

// enqueue queues the planned moves, and counts those that it leaves out because they would cost a replica or a rack.
func (p *plan) enqueue(r *review, l *layout, planned *placement.Plan) (worse int) {
	for i, part := range l.Partitions {
		if part.Fixed {
			continue
		}
		to := planned.Replicas(i)
		if slices.Equal(to, part.Replicas) {
			continue
		}
		racksGained := r.image.RackCount(to) - r.image.RackCount(part.Replicas)
		if len(to) < len(part.Replicas) || racksGained < 0 {
			worse++
			continue
		}

		q := queued{Move: Move{From: part.Replicas}, adding: except(to, part.Replicas), bytes: part.Bytes}
		q.Reassignment = cluster.Reassignment{ID: l.ids[i], Replicas: to}
		q.Dirs = l.dirsFor(q.adding, func(broker int32) int { return planned.Disk(i, broker) })
		switch {
		case len(q.adding) == 0:
			continue
		case p.task.replaces:
			q.rank = len(part.ISR)
			q.Reason = fmt.Sprintf("node %d is lost", p.task.lost)
		case racksGained > 0:
			q.Reason = "it gains a rack"
		default:
			q.rank = 1 // Filling comes after the repair of racks.
			q.Reason = fmt.Sprintf("node %d is new", q.adding[0])
		}
		p.queue = append(p.queue, q)
	}

	slices.SortStableFunc(p.queue, func(a, b queued) int { return cmp.Or(a.rank-b.rank, cmp.Compare(a.bytes, b.bytes)) })
	return worse
}
