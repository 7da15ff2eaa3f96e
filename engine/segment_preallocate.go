package engine

import "slices"

// Preallocation doubles what producers have written to a segment, in steps of at most allocateMax. Segments below allocateMin get none.
const (
	allocateMin = 256 << 10
	allocateMax = 32 << 20

	// allocateStepMin is the smallest step that is worth a system call.
	allocateStepMin = allocateMin / 4
)

// preallocator is the goroutines that reserve blocks for growing segments, off the append path.
type preallocator struct {
	queue chan *segment
	stop  <-chan struct{}
}

func newPreallocator(stop <-chan struct{}) *preallocator {
	return &preallocator{queue: make(chan *segment, segmentQueueMax), stop: stop}
}

// request queues a segment unless it is already queued. It does not block.
func (p *preallocator) request(s *segment) {
	queued := s.allocating.Swap(true)
	if queued {
		return
	}

	select {
	case p.queue <- s:
	default:
		s.allocating.Store(false)
	}
}

func (p *preallocator) run() {
	for {
		select {
		case <-p.stop:
			return
		case s := <-p.queue:
			p.serve(s)
		}
	}
}

// serve preallocates for a queued segment, unless its file has been closed.
func (p *preallocator) serve(s *segment) {
	if h := s.acquire(); h != nil {
		s.preallocate(h)
		h.release()
	}
	s.allocating.Store(false)
}

// preallocationDue reports whether a segment that is written up to end has used half of its last preallocation step.
func (s *segment) preallocationDue(end int64) bool {
	allocated := s.allocated.Load()
	if end < max(allocateMin, s.allocateAt.Load()) {
		return false
	}
	halfUsed := allocated-end <= s.allocationStep(end)/2
	return halfUsed && s.nextAllocation(end)-max(allocated, end) >= allocateStepMin
}

// allocationStep returns how many bytes to preallocate beyond end: as many as were written, without a backlog.
func (s *segment) allocationStep(end int64) int64 {
	return min(max(end-s.backlog.Load(), 0), allocateMax)
}

// nextAllocation returns the end position of the next preallocation step, capped at segment.bytes.
func (s *segment) nextAllocation(end int64) int64 {
	return min(end+s.allocationStep(end), s.shard.config.Load().RollBytes())
}

// preallocate calls fallocate for the next step. A failure never fails an append. On a disk that is filling up it does
// nothing, because one step may be larger than the reserve.
func (s *segment) preallocate(h *handle) {
	end := s.written.Load()
	from, to := max(s.allocated.Load(), end), s.nextAllocation(end)
	if s.sealed.Load() || to-from < allocateStepMin {
		return
	}

	allocated := false
	if s.shard.store.space.Spares(to - from) {
		err := h.file.Preallocate(from, to-from)
		allocated = err == nil
	}
	if !allocated {
		s.allocateAt.Store(to) // Otherwise every append would ask the file system again.
		return
	}

	s.allocated.Store(to)
	s.shard.store.space.Took(to - from)
	// If the segment was sealed in the meantime, the fileReaper may already have released its tail.
	s.shard.store.fileReaper.sealed(s)
}

// PreallocatedBytes returns the space that the file system counts as used, beyond the log's records: that for the next appends, and
// the tails of sealed segments until their fsync. It lacks what an earlier run has preallocated. It does not block.
func (r *Reader) PreallocatedBytes() (bytes int64) {
	segments := r.list.Load().segments
	for i, s := range slices.Backward(segments) {
		if i < len(segments)-1 && (s.compressed || !s.dirty()) {
			break
		}
		bytes += max(s.allocated.Load()-s.written.Load(), 0)
	}
	return bytes
}

// PreallocatedFile returns the path and the size of the active segment, or "" if that is too small for preallocation. It does not block.
func (r *Reader) PreallocatedFile() (path string, bytes int64) {
	s := r.list.Load().active()
	if s == nil || s.written.Load() < allocateMin {
		return "", 0
	}
	return s.path, s.written.Load()
}

// PreallocatedFiles returns the PreallocatedFile of each shard that has one.
func (s *Store) PreallocatedFiles() (paths []string) {
	for _, sh := range s.all() {
		if path, _ := sh.Reader().PreallocatedFile(); path != "" {
			paths = append(paths, path)
		}
	}
	return paths
}
