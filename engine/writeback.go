package engine

import "millrace/engine/ondisk"

// Once a store has more than Options.DirtyBytesMax of dirty pages, it starts the writeback of each segment that holds its share
// of them. That keeps dirty pages well below the kernel's limit, at which every writer to the disk is throttled. Below
// DirtyBytesMax no writeback is started, because it slows appends to the same file.
const (
	writebackStepMin = 256 << 10
	writebackStepMax = 16 << 20
)

// noteDirty counts written bytes and reports whether the segment's writeback is due.
func (s *segment) noteDirty(bytes int64) bool {
	metrics, most := s.shard.store.metrics, s.shard.store.opts.DirtyBytesMax
	metrics.DirtyBytes.Add(bytes)
	dirty := s.dirtyBytes.Add(bytes)
	return dirty >= writebackStepMin && metrics.DirtyBytes.Estimate() > most &&
		(dirty >= writebackStepMax || dirty*metrics.SegmentsOpen.Load() >= most)
}

// forgetDirty resets the segment's dirty byte count after a writeback, fsync or close. Bytes written in the meantime go
// uncounted.
func (s *segment) forgetDirty() { s.shard.store.metrics.DirtyBytes.Add(-s.dirtyBytes.Swap(0)) }

// writeBack starts the writeback of what is written, except the last folio, which the next append dirties again. It does
// not wait for completion, so as with the kernel's own writeback an error is left for the next fsync to report.
func (s *segment) writeBack(h *handle) {
	from, to := max(s.writtenBack.Load(), s.synced.Load()), s.written.Load()&^(ondisk.PaddingBytes-1)
	s.forgetDirty()
	if to > from {
		_ = h.file.WriteBack(from, to-from, false)
		s.writtenBack.Store(to)
		s.shard.store.metrics.WritebackBytes.Add(to - from)
	}
}
