package compact

import "millrace/engine/model"

// expired reports whether an append's tombstones, or its marker, may be removed. The first compaction that keeps a tombstone sets the
// delete horizon to delete.retention.ms from then (cleanPass.append).
func (j *Job) expired(h *model.AppendHeader) bool {
	return h.Flags&model.FlagDeleteHorizon != 0 && h.DeleteHorizon <= j.Now && h.LastOffset < j.TombstoneBound
}
