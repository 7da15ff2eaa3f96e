package admin

import (
	"millrace/engine"
	"millrace/engine/model"
)

// corruption holds the condition of each partition that has corrupt records on some replica: corrupt, lostRecords, or offline
// if its leader cannot open the log.
type corruption map[model.ShardID]string

// corruptReplica is a replica in a node's answer to queryCorruption.
type corruptReplica struct {
	ID       model.ShardID
	Lost     bool // no replica has some of the records
	Unserved bool
}

func (r corruptReplica) condition() string {
	switch {
	case r.Unserved:
		return offline
	case r.Lost:
		return lostRecords
	}
	return corrupt
}

// ownCorruption lists all of this node's corrupt replicas. The reports of package repair would name only the first ones.
func (v *view) ownCorruption(struct{}) (all []corruptReplica) {
	for _, p := range v.Unserved() {
		all = append(all, corruptReplica{ID: p.ID, Unserved: true})
	}
	for _, store := range v.Dirs.Stores() {
		for _, shard := range store.Damaged() {
			replica := corruptReplica{ID: shard.ID()}
			for _, d := range shard.Damage() {
				replica.Lost = replica.Lost || d.State == engine.DamageLost
			}
			all = append(all, replica)
		}
	}
	if v.engine(func(m *engine.Metrics) int64 { return m.QuarantinedShards.Load() }) == 0 {
		return all
	}
	for t := range v.Image().Topics {
		for i := range t.Partitions {
			if id := (model.ShardID{Topic: t.ID, Partition: int32(i)}); v.Quarantined(id) {
				all = append(all, corruptReplica{ID: id})
			}
		}
	}
	return all
}

// corruption asks all nodes, since the cluster state does not show it: a replica stays in its ISR while it is repaired. The result
// is shared, and must not be changed.
func (v *view) corruption() corruption {
	return v.corruptionBoard.look(func([]corruption, float64) []corruption {
		c := corruption{}
		for _, replicas := range survey(v, queryCorruption, v.ownCorruption, struct{}{}) {
			for _, r := range replicas {
				c[r.ID] = worse(c[r.ID], r.condition())
			}
		}
		return []corruption{c}
	})[0]
}

func (c corruption) of(topic model.TopicID, partition int) string {
	return c[model.ShardID{Topic: topic, Partition: int32(partition)}]
}
