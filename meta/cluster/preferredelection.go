package cluster

import (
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
	dst = append(dst, kindPreferLeaders, commandVersion)
	return appendList(dst, c.IDs, appendShard)
}

func parsePreferLeaders(r *reader) PreferLeaders {
	return PreferLeaders{IDs: readList(r, shardBytesMin, r.shard)}
}

func (c PreferLeaders) apply(t *transaction) []byte {
	return each(c.IDs, func(id model.ShardID) Outcome { return t.edit(id, prefer) })
}

// prefer only records the request for a preferred leader election. The current leader sees it in the image and hands over.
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
