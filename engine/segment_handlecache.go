package engine

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

// makeRoomSyncs limits how many files the opener fsyncs while its appends wait for a slot in the cache of open files.
const makeRoomSyncs = 64

// evictionStepMax ends a run of evictions once it has taken more handles than this. The count of mappings falls only when they are
// closed, so a run for too many mappings would otherwise empty the cache.
const evictionStepMax = 64

// handleCache limits the number of open segment files and mappings. A segment that is being written or has unsynced bytes stays
// open, because the kernel reliably reports a writeback error only to a descriptor that was open when it happened. If such
// segments fill the cache, those that have been dirty longest are fsynced early: by the checkpointer once they are the
// majority, and by the opener once nothing else is left. Files that are being opened, fsynced or read may exceed the limit.
type handleCache struct {
	store       *Store
	max         int // open files
	mappingsMax int64

	mu      sync.Mutex
	open    []*handle
	hand    int       // the clock algorithm's position in open
	retired []*handle // to be closed by the fileReaper

	makingRoom sync.Mutex // held over the fsyncs of makeRoom

	order       atomic.Int64 // sequence number that orders segments by when they became dirty
	mostlyDirty atomic.Bool  // most open files are dirty, so the checkpointer should fsync early
}

// openSegment returns a reference to the segment's file, opening it if necessary. It returns ErrOffsetOutOfRange if the segment has
// left the log and its file is not open. It may block.
func (c *handleCache) openSegment(s *segment) (*handle, error) {
	if h := s.acquire(); h != nil {
		return h, nil
	}

	s.opening.Lock()
	defer s.opening.Unlock()
	if h := s.acquire(); h != nil {
		return h, nil
	}
	if s.removed.Load() {
		return nil, fmt.Errorf("open segment %s: %w", s.path, ErrOffsetOutOfRange)
	}

	file, err := s.format().OpenToWrite(c.store.fs, s.path)
	if err != nil && s.removed.Load() { // removed since the check above
		return nil, fmt.Errorf("open segment %s: %w", s.path, ErrOffsetOutOfRange)
	}
	if err != nil {
		return nil, fmt.Errorf("open segment %s: %w: %w", s.path, ErrStorage, err)
	}

	h := newHandle(s, file)
	h.refs.Store(1) // the caller's
	c.add(h)
	return h, nil
}

// States of segment.pin. Pinning keeps a file open from the start of a write until the segment is marked as dirty.
const (
	unpinned = iota
	pinned   // by the owner of the shard's write side
	evicting // only while the cache's mu is held
)

// pinOpen pins the segment's file and returns a reference, or nil if it is not open. It takes no lock.
func (s *segment) pinOpen() *handle {
	if !s.pin.CompareAndSwap(unpinned, pinned) {
		return nil
	}
	h := s.acquire()
	if h == nil {
		s.unpin()
	}
	return h
}

func (s *segment) unpin() { s.pin.Store(unpinned) }

// openToWrite is like pinOpen, but opens the file if necessary, after making room for it in the cache.
func (c *handleCache) openToWrite(s *segment) (h *handle, err error) {
	h = s.pinOpen()
	if h != nil {
		return h, nil
	}

	// Under mu no eviction is in progress, so the pin cannot be overwritten by one.
	c.mu.Lock()
	s.pin.Store(pinned)
	c.mu.Unlock()

	err = c.makeRoom()
	if err == nil {
		h, err = c.openSegment(s)
	}
	if err != nil {
		s.unpin()
	}
	return h, err
}

// syncMax limits the number of files that one batch of fsyncs holds open. It matters after a crash, when the dirty files are
// not open yet.
func (c *handleCache) syncMax() int { return max(1, c.max/4) }

// makeRoom closes files until one more may be opened. If only dirty files are left, it fsyncs those that have been dirty
// longest. Files in use may still keep the cache full. It blocks, and returns an error only if an fsync failed.
func (c *handleCache) makeRoom() error {
	hasRoom := c.trim()
	if hasRoom {
		return nil
	}

	c.makingRoom.Lock()
	defer c.makingRoom.Unlock()
	hasRoom = c.trim() // Another goroutine may have made room meanwhile.
	if hasRoom {
		return nil
	}

	if err := c.syncOldest(min(c.syncMax(), makeRoomSyncs)); err != nil {
		return err
	}
	c.trim()
	c.closeRetired()
	return nil
}

// trim evicts files to make room for one more, and reports whether it succeeded.
func (c *handleCache) trim() bool {
	c.mu.Lock()
	out := c.evictLocked(c.max-1, nil)
	room := len(c.open) < c.max
	c.mu.Unlock()
	c.releaseEvicted(out)
	return room
}

// syncOldest picks the n open files that have been dirty longest and are not being written, and fsyncs all dirty segments of their
// shards.
func (c *handleCache) syncOldest(n int) error {
	type waiting struct {
		shard *Shard
		order int64
	}

	var all []waiting
	c.mu.Lock()
	for _, h := range c.open {
		if s := h.segment; s.pin.Load() == unpinned && s.mustStayOpen() {
			all = append(all, waiting{shard: s.shard, order: s.unsyncedOrder.Load()})
		}
	}
	c.mu.Unlock()
	if len(all) == 0 {
		return nil
	}

	slices.SortFunc(all, func(a, b waiting) int { return cmp.Compare(a.order, b.order) })
	var group syncGroup
	for _, w := range all[:min(n, len(all))] {
		group.add(w.shard)
	}
	c.store.metrics.EarlySyncs.Add(1)
	return group.sync(c.store)
}

// add inserts an open file into the cache, which takes its own reference.
func (c *handleCache) add(h *handle) {
	h.refs.Add(1)
	h.used.Store(true)
	c.store.metrics.SegmentsOpen.Add(1)
	h.segment.handle.Store(h)

	c.mu.Lock()
	h.slot = len(c.open)
	c.open = append(c.open, h)
	out := c.evictLocked(c.max, h)
	c.mu.Unlock()
	c.releaseEvicted(out)
}

// evictLocked removes handles other than keep from the cache while there are more than limit, or too many mappings. The caller must
// pass the result to releaseEvicted, without mu.
func (c *handleCache) evictLocked(limit int, keep *handle) (out []*handle) {
	for len(c.open) > limit || c.store.metrics.Mappings.Load() > c.mappingsMax {
		victim := c.victimLocked(keep)
		if victim == nil {
			break
		}
		out = append(out, victim)
		if len(out) > evictionStepMax {
			break
		}
	}
	return out
}

// releaseEvicted drops the cache's references to evicted handles. If the fileReaper is behind, or is not running yet, as
// during recovery, it closes the files itself. The index entries of the evicted segments are unloaded too, if the index store has them.
func (c *handleCache) releaseEvicted(out []*handle) {
	for _, victim := range out {
		c.store.metrics.SegmentEvictions.Add(1)
		victim.segment.index.Unload()
		victim.release()
	}
	if len(out) == 0 {
		return
	}

	c.mu.Lock()
	behind := len(c.retired) > c.max/8
	c.mu.Unlock()
	if behind {
		c.closeRetired()
	}
}

// victimLocked removes and returns the next handle that has not been used since the last sweep (the clock algorithm). It wakes
// the checkpointer if most of the handles that it passed are dirty.
func (c *handleCache) victimLocked(keep *handle) *handle {
	held := 0
	defer func() {
		if held <= len(c.open)/2 {
			return
		}
		wasMostlyDirty := c.mostlyDirty.Swap(true)
		if !wasMostlyDirty {
			c.store.checkpointer.kick()
		}
	}()

	for range 2 * len(c.open) { // The first sweep may do no more than clear the reference bits.
		if c.hand >= len(c.open) {
			c.hand = 0
		}
		h := c.open[c.hand]
		if h.segment.pin.Load() == pinned || h.segment.mustStayOpen() {
			held++
		} else if h != keep {
			wasUsed := h.used.Swap(false)
			if !wasUsed && h.tryDetach() {
				c.removeLocked(c.hand)
				return h
			}
		}
		c.hand++
	}
	return nil
}

// tryDetach unlinks the handle from its segment, unless a write has intervened. The next write opens the file again.
func (h *handle) tryDetach() bool {
	s := h.segment
	if !s.pin.CompareAndSwap(unpinned, evicting) {
		return false
	}
	defer s.unpin()

	if s.mustStayOpen() {
		return false
	}
	s.handle.CompareAndSwap(h, nil)
	return true
}

// removeLocked removes the handle in slot i, and moves the last one there.
func (c *handleCache) removeLocked(i int) {
	last := len(c.open) - 1
	c.open[i] = c.open[last]
	c.open[i].slot = i
	c.open[last] = nil
	c.open = c.open[:last]
}

// forget drops the cache's reference to a segment that was removed from the log.
func (c *handleCache) forget(s *segment) {
	h := s.handle.Swap(nil)
	if h == nil {
		return
	}

	c.mu.Lock()
	cached := h.slot < len(c.open) && c.open[h.slot] == h
	if cached {
		c.removeLocked(h.slot)
	}
	c.mu.Unlock()
	if cached {
		h.release()
	}
}

// retire queues an unreferenced handle for closing.
func (c *handleCache) retire(h *handle) {
	c.mu.Lock()
	c.retired = append(c.retired, h)
	c.mu.Unlock()
	c.store.fileReaper.kick()
}

// closeRetired closes the unreferenced handles.
func (c *handleCache) closeRetired() {
	c.mu.Lock()
	retired := c.retired
	c.retired = nil
	c.mu.Unlock()

	for _, h := range retired {
		if err := h.close(); err != nil {
			c.store.log.Warn("segment close failed", "segment", h.segment.path, "err", err)
		}
	}
}

// closeAll drops all of the cache's references when the store closes.
func (c *handleCache) closeAll() {
	c.mu.Lock()
	open := c.open
	c.open = nil
	c.mu.Unlock()

	for _, h := range open {
		h.segment.handle.CompareAndSwap(h, nil)
		h.release()
	}
	c.closeRetired()
}

// leasedFilesMax is half of the file descriptors that netio reserves for uses other than cached segments.
const leasedFilesMax = 512

// ShortOfFiles reports whether leases keep far more segments open than OpenSegmentsMax. A reader that already holds a Span
// should then serve what it has rather than open another file.
func (s *Store) ShortOfFiles() bool {
	return s.metrics.SegmentsOpen.Load() > int64(s.handles.max+min(s.handles.max/4, leasedFilesMax))
}
