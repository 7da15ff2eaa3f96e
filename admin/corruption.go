package admin

import (
	"millrace/admin/census"
	"millrace/engine"
	"millrace/engine/model"
)

// corruptReplica is a replica in a node's answer to queryCorruption.
type corruptReplica struct {
	ID       model.ShardID
	Lost     bool // no replica has some of the records
	Unserved bool
}

func (r corruptReplica) condition() string {
	switch {
	case r.Unserved:
		return census.Offline
	case r.Lost:
		return census.LostRecords
	}
	return census.Corrupt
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
func (v *view) corruption() census.Corruption {
	return v.corruptionBoard.look(func([]census.Corruption, float64) []census.Corruption {
		c := census.Corruption{}
		for _, replicas := range survey(v, queryCorruption, v.ownCorruption, struct{}{}) {
			for _, r := range replicas {
				c[r.ID] = census.Worse(c[r.ID], r.condition())
			}
		}
		return []census.Corruption{c}
	})[0]
}
