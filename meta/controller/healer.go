package controller

import (
	"fmt"
	"slices"
	"time"

	"millrace/meta/cluster"
	"millrace/meta/config"
)

// The limits of concurrent moves. Few moves finish soon, so the least redundant partitions do not share the disks with all others.
const (
	MovesMax          = 10
	MovesPerBrokerMax = 2 // that copy to one broker
)

// planLife is how long a plan, and the survey behind it, are used while no broker changes.
const planLife = 15 * time.Second

// Healer decides the moves of self-healing during one Raft term. Its rules are:
//
//   - It makes nothing worse. A move keeps the partition's replication factor and racks, and takes an in-sync replica away only from a
//     full ISR. A move to a disk that fills is cancelled.
//   - It starts nothing while it cannot tell what has happened: with several brokers or a whole rack down, with mixed releases, or for
//     a partition that is offline or damaged.
//   - It comes to rest. It replaces a broker only after an unbroken absence, and fills one only once. A pinned partition moves only
//     off a lost broker.
//
// All that the next controller needs is in the cluster state, except for the time since a broker went down. That begins again, which
// errs towards waiting.
type Healer struct {
	sightings map[int32]sighting
	census    *census
	plan      *plan // nil unless there is work
}

// sighting is the state of a broker, and since when the healer has seen it unchanged.
type sighting struct {
	epoch               int64
	fenced, maintenance bool
	since               time.Duration
}

// HealingStatus says what self-healing does, will do, or waits for. It names no topic, since its readers may lack that right.
type HealingStatus struct {
	Enabled bool     `json:"enabled"`
	Running int      `json:"running_moves"`
	Queued  int      `json:"queued_moves"`
	Notes   []string `json:"notes"` // whole sentences
}

// Decision is the result of a review. It holds only for the brokers of the image that was reviewed.
type Decision struct {
	Status       HealingStatus
	Lost, Filled []cluster.Session
	Moves        []Move
}

// Move starts a reassignment or, without replicas, cancels one.
type Move struct {
	cluster.HealingMove
	From   []int32
	Reason string
	Dirs   map[int32]string // The directories for the new replicas, on brokers that have several.
}

// review is one call of Healer.Review.
type review struct {
	*Healer
	Decision
	image    *cluster.Image
	settings config.Healing
	now      time.Duration
}

// Review returns what to do now. Call it about every second, also while self-healing is off. It calls survey only if there is work.
// A decision that is not carried out is made again. While self-healing is off, the decision cancels the automatic moves that are
// still copying.
func (h *Healer) Review(image *cluster.Image, settings config.Healing, now time.Duration, survey func() Survey) Decision {
	r := &review{Healer: h, image: image, settings: settings, now: now}
	r.Status = HealingStatus{Enabled: settings.Enabled, Notes: []string{}}
	h.observe(image, now)
	if h.census == nil || h.census.image != image {
		h.census = takeCensus(image)
	}
	r.Status.Running = len(h.census.running)

	if !settings.Enabled {
		h.plan = nil
		r.revise(func(*cluster.Partition) string { return "self-healing is off" })
		return r.Decision
	}
	if err := image.Require(cluster.LevelHealing, "it"); err != nil {
		r.say("It waits, because %v.", err)
		return r.Decision
	}

	task := r.chooseTask()
	if task.idle() && len(h.census.running) == 0 {
		h.plan = nil
		return r.Decision
	}
	if h.plan == nil || !h.plan.holds(r, task) {
		h.plan = r.makePlan(task, survey())
	}

	r.Status.Notes = append(r.Status.Notes, h.plan.notes...)
	r.revise(r.hopeless)
	r.startMoves()
	return r.Decision
}

// observe updates the sightings. A broker's time starts anew whenever its epoch, fencing or maintenance changes.
func (h *Healer) observe(image *cluster.Image, now time.Duration) {
	sightings := map[int32]sighting{}
	for _, b := range image.Brokers() {
		before, known := h.sightings[b.NodeID]
		s := sighting{epoch: b.Epoch, fenced: b.Fenced, maintenance: b.Maintenance, since: before.since}
		if !known || s != before {
			s.since = now
		}
		sightings[b.NodeID] = s
	}
	h.sightings = sightings
}

// say adds a sentence to the status that operators see. "It" in these sentences is self-healing.
func (r *review) say(format string, args ...any) {
	r.Status.Notes = append(r.Status.Notes, fmt.Sprintf(format, args...))
}

// patience returns for how much longer a fenced broker is waited for.
func (r *review) patience(b *cluster.Broker) time.Duration {
	if b.Lost {
		return 0
	}
	downFor := r.now - r.sightings[b.NodeID].since
	return max(r.settings.Delay-downFor, 0)
}

// probation returns how much longer a live broker must stay up before it gets replicas.
func (r *review) probation(b *cluster.Broker) time.Duration {
	upFor := r.now - r.sightings[b.NodeID].since
	return max(min(stableFor, r.settings.Delay)-upFor, 0)
}

// hopeless returns why a running move should be cancelled, or "".
func (r *review) hopeless(p *cluster.Partition) string {
	// A move that takes a live replica away must not complete beside a lost one, which it would keep instead.
	needed := copying(p)
	if slices.ContainsFunc(p.Removing(), r.image.Live) {
		needed = p.Target()
	}

	for _, id := range needed {
		b := r.image.Broker(id)
		if b == nil || (b.Fenced && r.patience(b) == 0) {
			return fmt.Sprintf("node %d is gone", id)
		}
	}
	return ""
}

// revise cancels the running moves against which there is a reason or whose disk fills, and gives the others the current throttle.
// It only adds to r.Moves. r.plan may be nil if there is a reason against every move.
func (r *review) revise(reasonAgainst func(*cluster.Partition) string) {
	for _, id := range r.census.running {
		_, p := r.image.Partition(id)
		m := Move{From: p.Replicas, Reason: reasonAgainst(p)}
		m.ID = id
		m.PartitionEpoch = p.PartitionEpoch

		if m.Reason == "" {
			m.Reason = r.plan.cramped[id]
		}
		if m.Reason == "" && p.MoveRate() != r.settings.Rate {
			m.Replicas = p.Target()
			m.Reason = "the throttle has changed"
		}
		if m.Reason != "" {
			r.Moves = append(r.Moves, m)
		}
	}
}

// startMoves takes moves from the plan while there are free slots. It adds them to r.Moves and leaves them queued, so that a move
// which is not carried out is offered again.
func (r *review) startMoves() {
	total := 0
	incoming := map[int32]int{} // the moves that copy to each broker
	occupy := func(brokers []int32) {
		total++
		for _, id := range brokers {
			incoming[id]++
		}
	}
	for _, id := range r.census.running {
		if _, p := r.image.Partition(id); p.Leader != cluster.NoLeader {
			occupy(copying(p))
		}
	}

	// A move leaves the queue once it has begun, or once its partition is no longer as it was planned.
	r.plan.queue = slices.DeleteFunc(r.plan.queue, func(q queued) bool {
		_, p := r.image.Partition(q.ID)
		return p == nil || !r.plan.task.allows(p) || !slices.Equal(p.Replicas, q.From)
	})
	r.Status.Queued = len(r.plan.queue)

	for _, q := range r.plan.queue {
		// The queue is sorted by rank, and no move begins while a more urgent one is queued.
		if total >= MovesMax || q.rank > r.plan.queue[0].rank {
			break
		}
		if slices.ContainsFunc(q.adding, func(id int32) bool { return incoming[id] >= MovesPerBrokerMax }) {
			continue
		}
		_, p := r.image.Partition(q.ID)
		q.PartitionEpoch = p.PartitionEpoch
		r.Moves = append(r.Moves, q.Move)
		occupy(q.adding)
	}
}

// copying returns the new replicas of a reassignment that are not in sync yet.
func copying(p *cluster.Partition) []int32 { return except(p.Adding(), p.ISR) }

func except(list, ids []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(id int32) bool { return slices.Contains(ids, id) })
}
