package engine

import (
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"millrace/diskio"
	"millrace/engine/ondisk"
	"millrace/engine/readahead"
)

// handle is a reference-counted open segment file with its memory mapping. The cache of open files holds one reference, and so
// does each writer, fsync and reader. Releasing the last reference passes the handle to the fileReaper, which unmaps and closes
// it. So a reader never loses its bytes, and an event loop never calls munmap.
type handle struct {
	segment *segment
	log     *ondisk.SegmentFile
	file    diskio.File // log.Writable
	refs    atomic.Int64
	slot    int         // index in handleCache.open while it is there; guarded by the cache's mu
	used    atomic.Bool // the reference bit of the cache's clock algorithm
	ahead   readahead.Window

	view    atomic.Pointer[view]
	mu      sync.Mutex
	retired []diskio.Mapping // earlier, shorter mappings that readers may still use
}

// newHandle returns a handle without references.
func newHandle(s *segment, f *ondisk.SegmentFile) *handle {
	return &handle{segment: s, log: f, file: f.Writable()}
}

// view is a mapping, boxed to be replaced atomically.
type view struct{ mapping diskio.Mapping }

// acquire returns a new reference to the segment's file, or nil if the file is not open.
func (s *segment) acquire() *handle {
	for {
		h := s.handle.Load()
		if h == nil {
			return nil
		}
		if h.tryRef() {
			if !h.used.Load() {
				h.used.Store(true)
			}
			return h
		}

		// The handle was evicted after it was loaded. Another attempt helps only if the segment has changed its handle since.
		if s.handle.Load() == h {
			return nil
		}
	}
}

// tryRef takes a reference, unless the last one is gone and the handle is about to be closed.
func (h *handle) tryRef() bool {
	for {
		n := h.refs.Load()
		if n == 0 {
			return false
		}
		if h.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// release drops a reference.
func (h *handle) release() {
	if h.refs.Add(-1) == 0 {
		h.segment.shard.store.handles.retire(h)
	}
}

// mapped returns a mapping of at least end bytes, or nil if there is none yet.
func (h *handle) mapped(end int64) diskio.Mapping {
	if v := h.view.Load(); v != nil && v.mapping.Len() >= end {
		return v.mapping
	}
	return nil
}

// mapTo returns a mapping of at least end bytes of the file as it is stored. An active segment is mapped once at its maximum size, so
// that later appends appear in the same mapping. It may block.
func (h *handle) mapTo(end int64) (diskio.Mapping, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m := h.mapped(end); m != nil {
		return m, nil
	}

	size := end
	if s := h.segment; s.compressed {
		size = max(size, s.compressedBytes)
	} else if !s.sealed.Load() {
		size = max(size, s.shard.config.Load().SegmentBytes)
	}
	m, err := h.log.Map(size)
	if err != nil {
		return nil, fmt.Errorf("map segment %s: %w: %w", h.segment.path, ErrStorage, err)
	}
	h.segment.shard.store.metrics.Mappings.Add(1)

	if old := h.view.Load(); old != nil {
		h.retired = append(h.retired, old.mapping)
	}
	h.view.Store(&view{mapping: m})
	return m, nil
}

// close unmaps and closes the file. No references may remain.
func (h *handle) close() error {
	metrics := h.segment.shard.store.metrics
	mappings := h.retired
	if v := h.view.Load(); v != nil {
		mappings = append(mappings, v.mapping)
	}

	var first error
	for _, m := range mappings {
		metrics.Mappings.Add(-1)
		if err := m.Unmap(); err != nil && first == nil {
			first = err
		}
	}

	metrics.SegmentsOpen.Add(-1)
	// Writeback serves only open files, so the segment's bytes no longer count toward Metrics.DirtyBytes.
	h.segment.cleanUpTo(math.MaxInt64)
	if err := h.log.Close(); err != nil && first == nil {
		first = err
	}
	return first
}
