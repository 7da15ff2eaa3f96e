package admin

import (
	"cmp"

	"millrace/access/acl"
	"millrace/engine/footprint"
	"millrace/engine/model"
)

const queryPacking = "admin.packing"

// packingRow is a topic in /api/packing.
type packingRow struct {
	Name string `json:"name"`
	footprint.Size
	Advice string `json:"advice"`
}

// ledFootprints estimates the sizes of the partitions that this node leads, by topic.
func (v *view) ledFootprints(struct{}) map[string]footprint.Size {
	var shards []model.ShardID
	for t := range v.Image().Topics {
		for i := range t.Partitions {
			if t.Partitions[i].Leader == v.ID {
				shards = append(shards, model.ShardID{Topic: t.ID, Partition: int32(i)})
			}
		}
	}
	return footprint.ByTopic(v.Footprints(shards, surveyTimeout/2))
}

// packing lists topics by the bytes that millrace.keep.compressed would save.
func (v *view) packing(p *parameters) (any, error) {
	rows := v.packingBoard.look(func([]packingRow, float64) (rows []packingRow) {
		leaders := survey(v, queryPacking, v.ledFootprints, struct{}{})
		for t := range v.Image().Topics {
			var sum footprint.Size
			for _, led := range leaders {
				sum = sum.Plus(led[t.Name])
			}
			if sum.Bytes > 0 {
				rows = append(rows, packingRow{t.Name, sum, sum.Advice(t.Name)})
			}
		}
		return rows
	})
	name := func(r *packingRow) string { return r.Name }
	return listed(p, visible(p.caller, acl.Topic, rows, name), name, func(a, b *packingRow) int {
		return cmp.Compare(b.Bytes-b.Packed, a.Bytes-a.Packed)
	}), nil
}
