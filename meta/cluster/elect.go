package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/engine/model"
)

// PreferLeaders asks the leaders of partitions to hand over to the first replica; see Partition.Successor.
type PreferLeaders struct {
	IDs []model.ShardID
}

// AppendCommand implements Command.
func (c PreferLeaders) AppendCommand(dst []byte) []byte {
	return appendList(append(dst, kindPreferLeaders, commandVersion), c.IDs, appendShard)
}

func parsePreferLeaders(r *reader) PreferLeaders {
	return PreferLeaders{readList(r, shardBytesMin, r.shard)}
}

func (c PreferLeaders) apply(t *transaction) []byte {
	return each(c.IDs, func(id model.ShardID) Outcome { return t.edit(id, prefer) })
}

func prefer(d *draft) Outcome {
	switch preferred := d.Replicas[0]; {
	case d.Leader == preferred:
		return Outcome{ErrElectionNotNeeded, fmt.Sprintf("the preferred replica, broker %d, already leads", preferred)}
	case !slices.Contains(d.ISR, preferred):
		return Outcome{ErrPreferredUnavailable, fmt.Sprintf("the preferred replica, broker %d, is not in the ISR", preferred)}
	case d.image.InMaintenance(preferred):
		return Outcome{ErrPreferredUnavailable, fmt.Sprintf("the preferred replica, broker %d, is in maintenance", preferred)}
	}
	d.transition.prefer = true
	return Outcome{}
}

// Election names the leader of an offline partition.
type Election struct {
	ID             model.ShardID
	PartitionEpoch int32 // at which the logs were compared
	Leader         Session
}

// ElectLeaders gives offline partitions a leader that is not known to have every committed record.
type ElectLeaders struct {
	Elections []Election
}

// AppendCommand implements Command.
func (c ElectLeaders) AppendCommand(dst []byte) []byte {
	return appendList(append(dst, kindElectLeaders, commandVersion), c.Elections, func(dst []byte, e Election) []byte {
		return appendSession(binary.AppendVarint(appendShard(dst, e.ID), int64(e.PartitionEpoch)), e.Leader)
	})
}

func parseElectLeaders(r *reader) ElectLeaders {
	return ElectLeaders{readList(r, shardBytesMin, func() Election { return Election{r.shard(), r.Int32(), r.session()} })}
}

func (c ElectLeaders) apply(t *transaction) []byte {
	return each(c.Elections, func(e Election) Outcome { return t.edit(e.ID, e.apply) })
}

func (e Election) apply(d *draft) Outcome {
	switch id := e.Leader.NodeID; {
	case d.Leader != NoLeader:
		return Outcome{ErrElectionNotNeeded, fmt.Sprintf("broker %d leads", d.Leader)}
	case !d.image.Current(e.Leader) || !d.image.Live(id) || !slices.Contains(d.Replicas, id):
		return Outcome{ErrNoEligibleLeader, "no replica with a readable log is running"}
	case e.PartitionEpoch != d.PartitionEpoch: //rule: partition epoch in elections; off: false
		return Outcome{ErrNoEligibleLeader, "the partition changed while its logs were compared: try again"}
	}
	d.Leader, d.ISR = e.Leader.NodeID, []int32{e.Leader.NodeID}
	d.transition.elr, d.transition.lastKnown = nil, nil //rule: unclean election ends the ELR
	return Outcome{}
}
