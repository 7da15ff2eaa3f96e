package controller

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/internal/invariant"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// The limits of the bytes in flight. Few of them arrive soon, so the least redundant partitions do not share the disks with all others.
// A move counts as at least moveBytesMin, for the work that an empty replica causes, and as at most moveBytesMax, so that some large
// ones run at once.
const (
	moveBytesMin = 1 << 20
	moveBytesMax = 64 << 20

	inFlightBytesMax = 10 * moveBytesMax
	incomingBytesMax = 2 * moveBytesMax // to one broker
)

// surveyEveryMax is how long a survey, and the plan made from it, are used while no broker changes.
const surveyEveryMax = 15 * time.Second

// Healer decides the moves of self-healing during one Raft term. Its rules are:
//
//   - It judges by the outcome. It replaces a replica that has been unable to follow for the delay, and cancels a copy likewise
//     (standstills.go). One that advances is left alone, since further copies would only add to an overload.
//   - It makes nothing worse. A move keeps the partition's replication factor and racks, and takes an in-sync replica away only from a
//     full ISR. A move to a disk that fills is cancelled.
//   - It starts nothing while it cannot tell what has happened: with several brokers down, with mixed releases, or for a partition
//     that is offline, is damaged or has a leader that several brokers cannot follow (leaderblame.go).
//   - It comes to rest. It fills a broker only once after it has joined or has lost replicas (refills.go), and moves a pinned
//     partition only to replace a replica.
//
// The next controller finds the standstills and the refills in the cluster state. It does not know which disks this one avoids.
type Healer struct {
	sightings map[int32]sighting
	census    *census
	plan      *plan // nil unless there is work

	standstills   map[replicaID]*standstill // nil before the first review
	clockOffset   time.Duration             // from the caller's clock to that of cluster.Standstills
	resumedAt     time.Duration             // on the latter, as is recordChecked
	recordChecked time.Duration

	avoided map[failure]time.Duration // since when
	blamed  map[int32]*blame          // by leader
	refills map[int32]bool            // the brokers for which one is due
	// undeletable holds the directories of cancelled copies while they take no writes. The broker cannot delete such a copy, and so
	// cannot begin another of that partition.
	undeletable map[replicaID]string
}

// diskName names a data directory. An empty path stands for all of the broker's.
type diskName struct {
	broker int32
	path   string
}

// failure is the reason to avoid a disk: a copy to it was given up, or its broker is in a crash loop.
type failure struct {
	diskName
	leader int32 // The source of the copy, which may be at fault instead. NoLeader if the disk or its broker is known to be.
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
	Standstills  *cluster.Standstills // nil unless the cluster state is out of date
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
	clock    time.Duration // now, on the clock of cluster.Standstills
}

// Review returns what to do now. Call it about every second, also while self-healing is off. It calls survey only if there is work,
// or a replica of a running broker stays behind. A decision that is not carried out is made again. While self-healing is off, the
// decision cancels the automatic moves that are still copying.
func (h *Healer) Review(image *cluster.Image, settings config.Healing, now time.Duration, survey func() Survey) Decision {
	if h.standstills == nil {
		h.resume(image.Standstills, now)
	}
	h.observe(image, now)
	if h.census == nil || h.census.image != image {
		h.census = takeCensus(image)
	}

	r := &review{Healer: h, image: image, settings: settings, now: now, clock: now + h.clockOffset}
	r.Status = HealingStatus{Enabled: settings.Enabled, Running: len(h.census.running), Notes: []string{}}
	maps.DeleteFunc(h.avoided, func(_ failure, since time.Duration) bool { return (now-since)/avoidedDelays >= settings.Delay })
	r.trackStandstills()
	r.judgeLeaders()
	r.dropRefills()

	if settings.Enabled {
		r.heal(survey)
	} else {
		h.plan = nil
		r.revise(func(model.ShardID) string { return "self-healing is off" })
	}

	r.recordStandstills()
	return r.Decision
}

// heal renews the plan if that is due, and follows it.
func (r *review) heal(survey func() Survey) {
	task := r.chooseTask()
	if task == noTask && len(r.census.running) == 0 && !r.needsSurvey() {
		r.plan = nil
		return
	}
	if r.plan == nil || !r.plan.holds(r, task) {
		r.plan = r.makePlan(task, survey())
	}

	r.nameBlamedLeaders()
	r.Status.Notes = append(r.Status.Notes, r.plan.notes...)
	r.revise(r.hopeless)
	if !r.plan.outdated {
		r.startMoves()
	}
}

// surveyEvery leaves time for some surveys within the delay.
func (r *review) surveyEvery() time.Duration { return min(r.settings.Delay/4, surveyEveryMax) }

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

// probation returns how much longer a live broker must stay up before racks are repaired or brokers are filled.
func (r *review) probation(b *cluster.Broker) time.Duration {
	upFor := r.now - r.sightings[b.NodeID].since
	return max(min(stableFor, r.settings.Delay)-upFor, 0)
}

// hopeless returns why a running move should be cancelled, or "".
func (r *review) hopeless(id model.ShardID) string {
	// A move that takes an in-sync replica away must not complete beside a failed one, which it would keep instead.
	_, p := r.image.Partition(id)
	needed := copying(p)
	if len(except(p.Removing(), p.ISR)) < len(p.Removing()) {
		needed = p.Target()
	}

	for _, broker := range needed {
		overdue := r.overdue(id, broker)
		if overdue && p.Incoming(broker) {
			r.avoidTarget(replicaID{ShardID: id, broker: broker})
		}
		switch {
		case r.image.Broker(broker) == nil, overdue && !r.image.Live(broker):
			return fmt.Sprintf("node %d is gone", broker)
		case overdue:
			return fmt.Sprintf("the replica on node %d does not advance", broker)
		}
	}
	return r.plan.cancelled[id]
}

// avoidTarget keeps the next plans from the disk of a copy that has failed, or from all of a broker in a crash loop.
func (r *review) avoidTarget(id replicaID) {
	s := r.standstills[id]
	f := failure{diskName: diskName{broker: id.broker, path: s.dir}, leader: cluster.NoLeader}
	switch {
	case s.looping():
		f.path = ""
	case !r.image.Live(id.broker):
		return
	case !s.diskFault:
		f.leader = s.leader
	}
	r.avoided[f] = r.now
	delete(r.refills, id.broker)
	r.plan.outdated = true
}

// revise cancels the running moves against which there is a reason, and gives the others the current throttle. It only adds to
// r.Moves.
func (r *review) revise(reasonAgainst func(model.ShardID) string) {
	for _, id := range r.census.running {
		_, p := r.image.Partition(id)
		m := Move{From: p.Replicas, Reason: reasonAgainst(id)}
		m.ID = id
		m.PartitionEpoch = p.PartitionEpoch

		if m.Reason == "" && p.MoveRate() != r.settings.Rate {
			m.Replicas = p.Target()
			m.Reason = "the throttle has changed"
		}
		if m.Reason != "" {
			r.Moves = append(r.Moves, m)
		}
	}
}

// startMoves takes moves from the plan while the bytes in flight allow. It adds them to r.Moves and leaves them queued, so that a
// move which is not carried out is offered again.
func (r *review) startMoves() {
	var inFlight int64
	incoming := map[int32]int64{}
	occupy := func(id model.ShardID, brokers []int32) {
		inFlight += r.weight(id)
		for _, broker := range brokers {
			incoming[broker] += r.weight(id)
		}
	}
	for _, id := range r.census.running {
		if _, p := r.image.Partition(id); r.hasSource(p) {
			occupy(id, copying(p))
		}
	}

	// A move leaves the queue once it has begun, or once its partition is no longer as it was planned.
	r.plan.queue = slices.DeleteFunc(r.plan.queue, func(q queued) bool {
		_, p := r.image.Partition(q.ID)
		return p == nil || !r.allows(r.plan.task, q.ID, p) || !slices.Equal(p.Replicas, q.From) || r.hasRecovered(q)
	})
	r.Status.Queued = len(r.plan.queue)

	for _, q := range r.plan.queue {
		// The queue is sorted by rank, and no move begins while a more urgent one is queued.
		if inFlight >= inFlightBytesMax || q.rank > r.plan.queue[0].rank {
			break
		}
		if slices.ContainsFunc(q.adding, func(id int32) bool { return incoming[id] >= incomingBytesMax }) {
			continue
		}
		_, p := r.image.Partition(q.ID)
		q.PartitionEpoch = p.PartitionEpoch
		r.checkMove(q.Move, p)
		r.Moves = append(r.Moves, q.Move)
		r.noteRefills(q.Move)
		occupy(q.ID, q.adding)
	}
}

// checkMove checks a move that is about to begin against the rules of Healer. Its plan was made from an earlier image.
func (r *review) checkMove(m Move, p *cluster.Partition) {
	if !invariant.Enabled {
		return
	}
	check := func(holds bool, fault string) {
		invariant.Check(holds, "the move of %s from %v to %v %s", m.ID, p.Replicas, m.Replicas, fault)
	}

	check(p.Leader != cluster.NoLeader && !p.Reassigning(), "has no source, or overrides another")
	check(len(m.Replicas) == len(p.Replicas), "changes the replication factor")
	check(r.image.RackCount(m.Replicas) >= r.knownRacks(p.Replicas), "costs a rack")
	for _, broker := range except(m.Replicas, p.Replicas) {
		check(r.image.Live(broker), "has a target that is down")
	}
	if len(except(p.ISR, m.Replicas)) > 0 {
		check(len(p.ISR) == len(p.Replicas), "takes an in-sync replica from a partition that lacks one")
		check(!p.Pinned, "takes an in-sync replica that an operator has chosen")
	}
}

// hasRecovered reports whether a move would replace a replica that follows again.
func (r *review) hasRecovered(q queued) bool {
	follows := func(broker int32) bool { return !r.overdue(q.ID, broker) }
	return r.plan.task == replacing && slices.ContainsFunc(except(q.From, q.Replicas), follows)
}

// weight returns what a move adds to the bytes in flight. Under a throttle every move counts as large, since the writes to many small
// partitions could use up the rate, and none would catch up.
func (r *review) weight(id model.ShardID) int64 {
	bytes, known := r.plan.sizes[id]
	if !known || r.settings.Rate > 0 {
		return moveBytesMax
	}
	return min(max(bytes, moveBytesMin), moveBytesMax)
}

// copying returns the new replicas of a reassignment that are not in sync yet.
func copying(p *cluster.Partition) []int32 { return except(p.Adding(), p.ISR) }

func except(list, ids []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(id int32) bool { return slices.Contains(ids, id) })
}
