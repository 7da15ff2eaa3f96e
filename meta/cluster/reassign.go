package cluster

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// The invariants of a reassignment:
//
//   - While it runs, Replicas only grows: it lists the target first, and then every replica that is to be removed.
//   - No replica is removed before all added ones are in sync, so a move never lowers the redundancy on its way.
//   - In-sync replicas are not given up for a part of the target that is out of sync.
//   - The leader is not removed before it has handed over, because only it can ensure that no acks=1 record is lost.
//   - A cancellation is a reassignment back to the original replicas, and obeys these rules too.

// Reassignment gives a partition new replicas. If Replicas is empty, it cancels the reassignment in progress.
type Reassignment struct {
	ID       model.ShardID
	Replicas []int32
}

// ReassignPartitions starts, redirects or cancels reassignments (KIP-455). A reassignment completes within the command that
// brings its new replicas into the ISR, so there is no further step that a controller failure could lose.
type ReassignPartitions struct {
	Reassignments []Reassignment
	KeepFactor    bool // refuse a change of the replication factor
	// Rate limits the copies to the new replicas, in bytes per second. With 0, a reassignment in progress keeps its rate. Other values
	// need LevelMoveRate.
	Rate int64
	// Planned says that the operator chose only the number of replicas, so they are not pinned. It needs LevelHealing.
	Planned bool
}

// AppendCommand implements Command.
func (c ReassignPartitions) AppendCommand(dst []byte) []byte {
	if c.Rate == 0 {
		dst = append(dst, kindReassignPartitions, commandVersion)
	} else {
		dst = append(dst, kindReassignThrottled, commandVersion)
		dst = binary.AppendVarint(dst, c.Rate)
	}
	dst = appendList(dst, c.Reassignments, func(dst []byte, r Reassignment) []byte {
		dst = appendShard(dst, r.ID)
		return appendInts(dst, r.Replicas)
	})
	dst = fields.AppendBool(dst, c.KeepFactor)
	if c.Planned { // Below LevelHealing, the command must end without this byte.
		dst = fields.AppendBool(dst, true)
	}
	return dst
}

func parseReassignPartitions(r *reader) ReassignPartitions {
	c := ReassignPartitions{
		Reassignments: readList(r, shardBytesMin, r.reassignment),
		KeepFactor:    r.Bool(),
	}
	if len(r.Rest()) > 0 {
		c.Planned = r.Bool()
	}
	return c
}

func (r *reader) reassignment() Reassignment {
	return Reassignment{
		ID:       r.shard(),
		Replicas: r.ints(),
	}
}

func parseReassignThrottled(r *reader) ReassignPartitions {
	rate := r.Varint()
	if rate <= 0 {
		r.Fail(fmt.Errorf("rate %d", rate))
	}
	c := parseReassignPartitions(r)
	c.Rate = rate
	return c
}

// apply reassigns each partition on its own, and takes over a move that self-healing has begun. Unless c.Planned is set it pins the
// partition, so that self-healing does not undo the operator's choice.
func (c ReassignPartitions) apply(t *transaction) []byte {
	return each(c.Reassignments, func(r Reassignment) Outcome {
		return t.edit(r.ID, func(d *draft) Outcome {
			outcome := d.reassign(r.Replicas, c.KeepFactor, c.Rate)
			if outcome.Failed() {
				return outcome
			}

			if d.Automatic() { // The operator's move does not inherit the throttle of self-healing.
				d.transition.automatic = false
				d.transition.rate = c.Rate
			}
			if !c.Planned {
				t.pin(d)
			}
			return outcome
		})
	})
}

// reassign starts a reassignment to the given replicas, or redirects the one in progress. An empty list cancels it. It removes no
// replica; finishReassignment does. A rate of 0 keeps the current throttle.
func (d *draft) reassign(to []int32, keepFactor bool, rate int64) Outcome {
	if o := d.image.checkReplicas(to, d.Replicas); o.Failed() {
		return o
	}

	switch {
	case len(to) == 0 && !d.Reassigning():
		return Outcome{ErrNoReassignment, "no reassignment of the partition is in progress"}
	case len(to) == 0:
		to = d.transition.from
	case keepFactor && len(to) != d.ReplicationFactor():
		return Outcome{ErrInvalidReplicationFactor,
			fmt.Sprintf("the replication factor would change from %d to %d", d.ReplicationFactor(), len(to))}
	case !d.Reassigning():
		d.transition.from = d.Replicas
	}

	d.transition.to = to
	d.Replicas = union(to, d.Replicas)
	if d.image.Level >= LevelMoveRate { // A snapshot below that level would lose the rate.
		d.transition.rate = cmp.Or(rate, d.transition.rate)
	}
	return Outcome{}
}

// targetReady reports whether the added replicas are in sync and enough in-sync replicas remain without the removed ones.
func (p *Partition) targetReady(level Level, minISR MinISR) bool {
	if !p.Reassigning() {
		return false
	}
	copying := without(p.Adding(), p.ISR...)
	if len(copying) > 0 { //rule: reassignment waits for new replicas; off: false
		return false
	}

	if !slices.ContainsFunc(p.Removing(), p.reliesOn) {
		return true
	}
	wanted := minISR.For(len(p.Target()))
	if level >= LevelKeepRedundancy { //rule: reassignment keeps the redundancy; off: false
		inSyncBefore := len(within(p.ISR, p.transition.from))
		wanted = max(wanted, inSyncBefore)
	}
	inSyncAfterwards := len(within(p.ISR, p.Target()))
	return inSyncAfterwards >= min(wanted, len(p.Target()))
}

// reliesOn reports whether removing a replica could cost the partition a copy of its committed records.
func (p *Partition) reliesOn(id int32) bool {
	if p.Eligible(id) { //rule: reassignment keeps eligible replicas; off: false
		return true
	}
	if len(p.ISR) > 0 {
		return false
	}

	// An offline partition keeps its original replicas. If none is eligible it keeps all, since any log may be the longest.
	noneEligible := len(p.ELR()) == 0 //rule: reassignment keeps logs to compare; off: false
	return noneEligible || !p.Incoming(id)
}

// finishReassignment drops the replicas outside the target, if the target is ready and the leader is not among them.
func (d *draft) finishReassignment() {
	if !d.targetReady(d.image.Level, d.minISR) {
		return
	}
	removing := d.Removing()
	if slices.Contains(removing, d.Leader) { //rule: reassignment waits for the handover; off: false
		return
	}

	t := d.transition
	d.Replicas = t.to
	d.ISR = within(d.ISR, t.to)
	t.elr = within(t.elr, t.to)
	t.lastKnown = within(t.lastKnown, t.to)

	t.from, t.to = nil, nil
	t.rate = 0
	t.automatic = false

	// A removed replica deletes its log. If it is added again, what it acknowledged before must not count.
	if len(removing) > 0 { //rule: new epoch after a removal; off: false
		d.newEpoch = true
	}
}
