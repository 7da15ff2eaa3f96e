package engine

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

// makeRoomSyncs is how many files the opener syncs at most while its appends wait for room.
const makeRoomSyncs = 64

// handleCache bounds the open segment files and mappings. A segment that is written or has bytes to be synced
// stays open: an error of writeback is reported for certain only to a descriptor that was open when it
// happened. Where such segments fill the cache, those that have waited longest are synced early, by the checkpointer
// once they are most of it and by the opener once they are all. The bound is passed by files that are being
// opened, synced or read.
type handleCache struct {
	store       *Store
	max         int // open files
	mappingsMax int64

	mu      sync.Mutex
	open    []*handle
	hand    int
	retired []*handle // to be closed by the fileReaper

	makingRoom sync.Mutex // held over the fsyncs of makeRoom

	order   atomic.Int64 // counts segments that came to have unsynced bytes
	crowded atomic.Bool  // most files wait for a sync: the checkpointer should not wait for the checkpoints
}

// openSegment returns a reference to the segment's open file, opening it where needed. It may block.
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
	file, err := c.store.fs.Open(s.path)
	if err != nil && s.removed.Load() { // between the look before and the call
		return nil, fmt.Errorf("open segment %s: %w", s.path, ErrOffsetOutOfRange)
	}
	if err != nil {
		return nil, fmt.Errorf("open segment %s: %w: %w", s.path, ErrStorage, err)
	}
	h := &handle{segment: s, file: file}
	h.refs.Store(1) // the caller's
	c.add(h)
	return h, nil
}

// States of segment.pin. A pinned file is not closed between a write and the note that there is something to sync.
const (
	unpinned = iota
	pinned   // by the one who owns the shard's write side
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

// openToWrite is pinOpen that makes room for the file and opens it where needed.
func (c *handleCache) openToWrite(s *segment) (h *handle, err error) {
	h = s.pinOpen()
	if h != nil {
		return h, nil
	}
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

// syncMax is how many files are open for one batch of syncs: after a crash those with something to sync are
// not open yet.
func (c *handleCache) syncMax() int { return max(1, c.max/4) }

// makeRoom closes files until one more may be opened, and syncs those that have waited longest where nothing
// else can be closed. Files in use may leave no room all the same. It blocks; an error is a failed sync.
func (c *handleCache) makeRoom() error {
	if c.trim() {
		return nil
	}
	c.makingRoom.Lock()
	defer c.makingRoom.Unlock()
	if c.trim() { // another has made room
		return nil
	}
	if err := c.syncOldest(min(c.syncMax(), makeRoomSyncs)); err != nil {
		return err
	}
	c.trim()
	c.closeRetired()
	return nil
}

// trim closes files to leave room for one more and tells whether there is.
func (c *handleCache) trim() bool {
	c.mu.Lock()
	out := c.evictLocked(c.max-1, nil)
	room := len(c.open) < c.max
	c.mu.Unlock()
	c.letGo(out)
	return room
}

// syncOldest syncs the n open files whose bytes have waited longest.
func (c *handleCache) syncOldest(n int) error {
	type waiting struct {
		shard *Shard
		order int64
	}
	var all []waiting
	c.mu.Lock()
	for _, h := range c.open {
		if s := h.segment; s.pin.Load() == unpinned && s.held() {
			all = append(all, waiting{s.shard, s.unsyncedOrder.Load()})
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

// add takes an open file into the cache, which gets a reference of its own.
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
	c.letGo(out)
}

// evictLocked takes handles out of the cache until at most so many are left, or no more can be.
func (c *handleCache) evictLocked(most int, keep *handle) (out []*handle) {
	for len(c.open) > most || c.store.metrics.Mappings.Load() > c.mappingsMax {
		victim := c.victimLocked(keep)
		if victim == nil {
			break
		}
		out = append(out, victim)
		if len(out) > 64 {
			break
		}
	}
	return out
}

// letGo drops the cache's reference to what was taken out of it. Where the fileReaper falls behind, or does not
// run yet as in recovery, it does its work.
func (c *handleCache) letGo(out []*handle) {
	for _, victim := range out {
		c.store.metrics.SegmentEvictions.Add(1)
		victim.segment.index.unload()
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

// victimLocked takes the next handle out of the cache that was not used since the last look (clock). It calls
// the checkpointer where most of what it met waits for a sync.
func (c *handleCache) victimLocked(keep *handle) *handle {
	held := 0
	defer func() {
		if held > len(c.open)/2 && !c.crowded.Swap(true) {
			c.store.checkpointer.kick()
		}
	}()
	for range 2 * len(c.open) {
		if c.hand >= len(c.open) {
			c.hand = 0
		}
		h := c.open[c.hand]
		switch {
		case h.segment.pin.Load() == pinned || h.segment.held():
			held++
		case h == keep || h.used.Swap(false):
		case h.detach():
			c.removeLocked(c.hand)
			return h
		}
		c.hand++
	}
	return nil
}

// detach takes the handle from its segment unless a write has come in between. The next one opens the file anew.
func (h *handle) detach() bool {
	s := h.segment
	if !s.pin.CompareAndSwap(unpinned, evicting) {
		return false
	}
	defer s.unpin()
	if s.held() {
		return false
	}
	s.handle.CompareAndSwap(h, nil)
	return true
}

func (c *handleCache) removeLocked(i int) {
	last := len(c.open) - 1
	c.open[i] = c.open[last]
	c.open[i].slot = i
	c.open[last] = nil
	c.open = c.open[:last]
}

// forget drops the cache's reference to a segment that left the log.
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

// retire queues a handle that nobody uses for closing.
func (c *handleCache) retire(h *handle) {
	c.mu.Lock()
	c.retired = append(c.retired, h)
	c.mu.Unlock()
	c.store.fileReaper.kick()
}

// closeRetired closes what nobody uses any more.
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

// closeAll drops the cache's references at the end.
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

// leasedFilesMax is half of the descriptors that netio leaves for everything but cached segments.
const leasedFilesMax = 512

// ShortOfFiles tells whether leases keep far more segments open than OpenSegmentsMax. A reader that already holds a Span
// should then serve what it has rather than open another file.
func (s *Store) ShortOfFiles() bool {
	return s.metrics.SegmentsOpen.Load() > int64(s.handles.max+min(s.handles.max/4, leasedFilesMax))
}
