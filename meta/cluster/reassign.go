package cluster

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
)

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
		dst = binary.AppendVarint(append(dst, kindReassignThrottled, commandVersion), c.Rate)
	}
	dst = appendList(dst, c.Reassignments, func(dst []byte, r Reassignment) []byte {
		return appendInts(appendShard(dst, r.ID), r.Replicas)
	})
	dst = fields.AppendBool(dst, c.KeepFactor)
	if c.Planned {
		dst = fields.AppendBool(dst, true)
	}
	return dst
}

func parseReassignPartitions(r *reader) ReassignPartitions {
	list := readList(r, shardBytesMin, func() Reassignment { return Reassignment{r.shard(), r.ints()} })
	c := ReassignPartitions{Reassignments: list, KeepFactor: r.Bool()}
	if len(r.Rest()) > 0 {
		c.Planned = r.Bool()
	}
	return c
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
	d.transition.to, d.Replicas = to, union(to, d.Replicas)
	if d.image.Level >= LevelMoveRate { // A snapshot below that level would lose the rate.
		d.transition.rate = cmp.Or(rate, d.transition.rate)
	}
	return Outcome{}
}

// targetReady reports whether the added replicas are in sync and enough in-sync replicas remain without the removed ones.
func (p *Partition) targetReady(minISR int) bool {
	if !p.Reassigning() ||
		len(without(p.Adding(), p.ISR...)) > 0 { //rule: reassignment waits for new replicas; off: false
		return false
	}
	// An offline partition keeps its original replicas. If none is eligible it keeps all, since any log may be the longest.
	needed := func(id int32) bool {
		return p.Eligible(id) || //rule: reassignment keeps eligible replicas; off: false
			len(p.ISR) == 0 &&
				(len(p.ELR()) == 0 || //rule: reassignment keeps logs to compare; off: false
					!p.Incoming(id))
	}
	return !slices.ContainsFunc(p.Removing(), needed) || len(within(p.ISR, p.Target())) >= min(minISR, len(p.Target()))
}

func (d *draft) finishReassignment() {
	removing := d.Removing()
	if !d.targetReady(d.minISR) ||
		slices.Contains(removing, d.Leader) { //rule: reassignment waits for the handover; off: false
		return
	}
	t := d.transition
	d.Replicas, d.ISR = t.to, within(d.ISR, t.to)
	t.elr, t.lastKnown = within(t.elr, t.to), within(t.lastKnown, t.to)
	t.from, t.to = nil, nil
	t.rate = 0
	t.automatic = false
	d.newEpoch = d.newEpoch ||
		len(removing) > 0 //rule: new epoch after a removal; off: false
}
