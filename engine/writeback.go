package engine

import (
	"time"

	"millrace/engine/iosched"
	"millrace/engine/ondisk"
)

const (
	// writebackWorkers limits the pieces that are in flight or lined up at the I/O scheduler.
	writebackWorkers = 8
	// segmentQueueMax limits the segments that wait for writeback, and those that wait for preallocation. One that finds its queue full
	// tries again at its next write.
	segmentQueueMax = 1024
)

// writeback is the goroutines that write dirty pages to the disk steadily. The kernel would let them pile up and then write them in
// a burst, behind which appends and fsyncs wait for seconds on a slow volume. It makes nothing durable.
type writeback struct {
	store *Store
	queue chan dueSegment
	stop  chan struct{}
}

type dueSegment struct {
	*segment
	since time.Time
}

func newWriteback(s *Store) *writeback {
	return &writeback{store: s, queue: make(chan dueSegment, segmentQueueMax), stop: s.jobsStop}
}

// due reports whether a segment with so many dirty bytes is to be written back: they make two pieces, or the store has too many
// and this is its share. Small writes are left to the checkpoints, since they would use up a volume's IOPS.
func (w *writeback) due(dirty int64) bool {
	s := w.store
	if dirty < s.opts.Thresholds.DiskPieceMin/4 {
		return false
	}
	// The kernel writes all dirty pages at once when they expire, which is to take a second at most. Less would make the pieces small.
	most := min(s.opts.DirtyBytesMax, s.metrics.DiskSpeed.Load())
	return dirty >= 2*s.io.piece.Load() || s.metrics.DirtyBytes.Estimate() > most && dirty*s.metrics.SegmentsOpen.Load() >= most
}

// noteDirty counts written bytes, and queues the segment if its writeback is due.
func (s *segment) noteDirty(bytes int64) {
	store := s.shard.store
	store.metrics.DirtyBytes.Add(bytes)
	if store.writeback.due(s.dirtyBytes.Add(bytes)) && !s.writingBack.Load() && !s.writingBack.Swap(true) {
		store.writeback.enqueue(dueSegment{s, time.Now()})
	}
}

// cleanUpTo counts only the bytes from a position on as dirty, and returns how many those are. A concurrent write may go uncounted.
func (s *segment) cleanUpTo(position int64) (dirty int64) {
	dirty = max(s.written.Load()-position, 0)
	s.shard.store.metrics.DirtyBytes.Add(dirty - s.dirtyBytes.Swap(dirty))
	return dirty
}

// enqueue queues a segment whose writingBack is set. It does not block.
func (w *writeback) enqueue(s dueSegment) {
	select {
	case w.queue <- s:
	default:
		s.writingBack.Store(false)
	}
}

func (w *writeback) run() {
	for !stopped(w.stop) {
		select {
		case <-w.stop:
		case s := <-w.queue:
			w.writePiece(s)
		}
	}
}

// writePiece writes a segment's next piece back, and waits for it. The rest is queued again first, so that a single busy segment
// also keeps the disk busy. The last folio stays, since the next append dirties it again.
func (w *writeback) writePiece(s dueSegment) {
	io, folio := w.store.io, min(ondisk.PaddingBytes, w.store.opts.Thresholds.DiskPieceMin/4)
	from, to := max(s.writtenBack.Load(), s.synced.Load()), s.written.Load()/folio*folio
	h := s.acquire()
	if h != nil {
		defer h.release()
	}
	if h == nil || from >= to {
		s.writingBack.Store(false)
		return
	}
	io.noteLag(time.Since(s.since))
	to = min(to, (from+io.nextPiece(to-from)+folio-1)/folio*folio)
	ticket := io.begin(iosched.Writeback, to-from)
	if !w.beginWait(s.segment) {
		io.withdraw(ticket)
		s.writingBack.Store(false)
		return
	}
	s.writtenBack.Store(to)
	if w.due(s.cleanUpTo(max(to, s.synced.Load()))) {
		w.enqueue(s)
	} else {
		s.writingBack.Store(false)
	}
	w.endWait(s.segment, h.file.WriteBack(from, to-from, true))
	io.end(ticket)
	w.store.metrics.WritebackBytes.Add(to - from)
}

// beginWait reports whether a segment may be written back. The wait for that consumes the file's writeback error, as an fsync does,
// so fsyncs have to wait for its result. It never begins during one, which would otherwise wait for one piece after another.
func (w *writeback) beginWait(s *segment) bool {
	w.store.syncEnded.L.Lock()
	defer w.store.syncEnded.L.Unlock()
	if s.syncers > 0 || w.store.Failed() != nil {
		return false
	}
	s.syncs++
	return true
}

func (w *writeback) endWait(s *segment, err error) {
	if err != nil {
		w.store.failSync(err)
	}
	w.store.syncEnded.L.Lock()
	defer w.store.syncEnded.L.Unlock()
	s.syncs--
	w.store.syncEnded.Broadcast()
}
