package engine

import "millrace/engine/ondisk"

// A segment's writeback starts whenever it has a step of dirty bytes. The steps of all open segments add up to about
// dirtyBytesMax, so dirty pages stay far from the kernel's limit, at which it throttles every writer of the disk.
const (
	dirtyBytesMax    = 1 << 30
	writebackStepMin = 256 << 10
	writebackStepMax = 16 << 20
)

// writebackDue tells whether a segment that is written up to end has a step of dirty bytes.
func (s *segment) writebackDue(end int64) bool {
	dirty := end - max(s.writtenBack.Load(), s.synced.Load())
	return dirty >= writebackStepMin &&
		(dirty >= writebackStepMax || dirty*s.shard.store.metrics.SegmentsOpen.Load() >= dirtyBytesMax)
}

// writeBack starts the writeback of what is written, except the last folio, which the next append dirties again. It does
// not wait for completion, so as with the kernel's own writeback an error is left for the next fsync to report.
func (s *segment) writeBack(h *handle) {
	from, to := max(s.writtenBack.Load(), s.synced.Load()), s.written.Load()&^(ondisk.PaddingBytes-1)
	if to > from {
		_ = h.file.WriteBack(from, to-from, false)
		s.writtenBack.Store(to)
		s.shard.store.metrics.WritebackBytes.Add(to - from)
	}
}
