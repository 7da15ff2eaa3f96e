package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/engine/model"
)

// ISRChange is a leader's proposal for one partition. If PartitionEpoch is current, the epoch is incremented even if the change
// is refused, so a leader can see from the image alone that its proposal can no longer take effect.
type ISRChange struct {
	ID             model.ShardID
	PartitionEpoch int32
	Add            []Session
	Remove         []int32
	Leader         int32 // the proposer, or its Partition.Successor
}

// AlterISR changes the ISRs of partitions that one broker leads.
type AlterISR struct {
	Changes []ISRChange
}

// AppendCommand implements Command.
func (c AlterISR) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindAlterISR, commandVersion)
	return appendList(dst, c.Changes, func(dst []byte, change ISRChange) []byte {
		dst = appendShard(dst, change.ID)
		dst = binary.AppendVarint(dst, int64(change.PartitionEpoch))
		dst = appendList(dst, change.Add, appendSession)
		dst = appendInts(dst, change.Remove)
		return binary.AppendVarint(dst, int64(change.Leader))
	})
}

func parseAlterISR(r *reader) AlterISR {
	changes := readList(r, shardBytesMin, func() ISRChange {
		return ISRChange{
			ID:             r.shard(),
			PartitionEpoch: r.Int32(),
			Add:            readList(r, 2, r.session),
			Remove:         r.ints(),
			Leader:         r.Int32(),
		}
	})
	return AlterISR{Changes: changes}
}

func (c AlterISR) apply(t *transaction) []byte {
	return each(c.Changes, func(change ISRChange) Outcome { return t.edit(change.ID, change.apply) })
}

// apply sets the draft's ISR and leader, or refuses the whole change. transaction.edit raises the epochs afterwards.
func (c ISRChange) apply(d *draft) Outcome {
	stale := c.PartitionEpoch != d.PartitionEpoch //rule: partition epoch in ISR changes; off: false
	if stale || d.Leader == NoLeader {
		return Outcome{ErrConflict, "the partition changed meanwhile"}
	}
	d.touched = true //rule: refusal raises the partition epoch

	isr := without(d.ISR, c.Remove...)
	for _, s := range c.Add {
		// A follower that has restarted since it caught up may have lost records.
		if !d.image.Current(s) { //rule: broker epoch in ISR changes; off: false
			return staleSession(s)
		}
		fenced := !d.image.Live(s.NodeID) //rule: no fenced ISR members; off: false
		if fenced || !slices.Contains(d.Replicas, s.NodeID) {
			return Outcome{ErrInvalidRequest, fmt.Sprintf("broker %d is fenced or not a replica", s.NodeID)}
		}
		isr = union(isr, []int32{s.NodeID})
	}
	if !slices.Contains(isr, c.Leader) {
		return Outcome{ErrInvalidRequest, fmt.Sprintf("leader %d is not in the ISR", c.Leader)}
	}

	d.setISR(isr)
	d.Leader = c.Leader
	// Records can be committed again, so no later election needs to wait for the replicas that were eligible before.
	if !d.UnderMinISR(d.minISR) {
		d.transition.lastKnown = nil
	}
	return Outcome{}
}

// ResignReplicas removes a running broker's damaged or unwritable replicas from the ISR and the ELR. It increments the leader
// epoch, which invalidates everything that they acknowledged. It is refused for a partition that no other replica can lead.
type ResignReplicas struct {
	Broker Session
	IDs    []model.ShardID
}

// AppendCommand implements Command.
func (c ResignReplicas) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindResignReplicas, commandVersion)
	dst = appendSession(dst, c.Broker)
	return appendList(dst, c.IDs, appendShard)
}

func parseResignReplicas(r *reader) ResignReplicas {
	return ResignReplicas{
		Broker: r.session(),
		IDs:    readList(r, shardBytesMin, r.shard),
	}
}

// CanResign reports whether a replica other than a broker's own could lead now.
func (i *Image) CanResign(p *Partition, nodeID int32) bool {
	return slices.ContainsFunc(p.Replicas, func(id int32) bool { return id != nodeID && p.Eligible(id) && i.Live(id) })
}

func (c ResignReplicas) apply(t *transaction) []byte {
	return each(c.IDs, func(id model.ShardID) Outcome { return t.edit(id, c.resign) })
}

func (c ResignReplicas) resign(d *draft) Outcome {
	if !d.image.Current(c.Broker) {
		return staleSession(c.Broker)
	}
	if !d.image.CanResign(&d.Partition, c.Broker.NodeID) { //rule: last replica cannot resign; off: false
		return Outcome{ErrNoEligibleLeader, "no other replica can lead"}
	}

	d.disqualify(c.Broker.NodeID)
	d.newEpoch = true //rule: new epoch after a resignation
	return Outcome{}
}
