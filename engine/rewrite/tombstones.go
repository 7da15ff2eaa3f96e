package rewrite

import "millrace/engine/model"

// deleteHorizon returns the time from which an append's tombstones may go: delete.retention.ms after the first compaction that kept
// them. It is never 0, which stands for none.
func (f *Filter) deleteHorizon(h *model.AppendHeader) int64 {
	if h.Flags&model.FlagDeleteHorizon != 0 && h.DeleteHorizon != 0 {
		return h.DeleteHorizon
	}
	return max(f.Now+f.DeleteRetention, 1)
}

// expired reports whether an append's tombstones, or its marker, may be removed.
func (f *Filter) expired(h *model.AppendHeader) bool {
	return h.Flags&model.FlagDeleteHorizon != 0 && h.DeleteHorizon <= f.Now && h.LastOffset < f.TombstoneBound
}
