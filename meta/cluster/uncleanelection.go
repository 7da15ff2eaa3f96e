package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/engine/model"
)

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
	dst = append(dst, kindElectLeaders, commandVersion)
	return appendList(dst, c.Elections, func(dst []byte, e Election) []byte {
		dst = appendShard(dst, e.ID)
		dst = binary.AppendVarint(dst, int64(e.PartitionEpoch))
		return appendSession(dst, e.Leader)
	})
}

func parseElectLeaders(r *reader) ElectLeaders {
	elections := readList(r, shardBytesMin, func() Election {
		return Election{
			ID:             r.shard(),
			PartitionEpoch: r.Int32(),
			Leader:         r.session(),
		}
	})
	return ElectLeaders{Elections: elections}
}

func (c ElectLeaders) apply(t *transaction) []byte {
	return each(c.Elections, func(e Election) Outcome { return t.edit(e.ID, e.apply) })
}

// apply makes the chosen replica the leader and the whole ISR, unless it has restarted or the partition has changed since the logs
// were compared. transaction.edit raises the epochs afterwards.
func (e Election) apply(d *draft) Outcome {
	switch id := e.Leader.NodeID; {
	case d.Leader != NoLeader:
		return Outcome{ErrElectionNotNeeded, fmt.Sprintf("broker %d leads", d.Leader)}
	case !d.image.Current(e.Leader) || !d.image.Live(id) || !slices.Contains(d.Replicas, id):
		return Outcome{ErrNoEligibleLeader, "no replica with a readable log is running"}
	case e.PartitionEpoch != d.PartitionEpoch: //rule: partition epoch in elections; off: false
		return Outcome{ErrNoEligibleLeader, "the partition changed while its logs were compared: try again"}
	}

	d.Leader = e.Leader.NodeID
	d.ISR = []int32{e.Leader.NodeID}

	// The new leader's log now defines what is committed, and the logs that were eligible may diverge from it.
	d.transition.elr = nil       //rule: unclean election ends the ELR
	d.transition.lastKnown = nil //rule: unclean election ends the ELR
	return Outcome{}
}
