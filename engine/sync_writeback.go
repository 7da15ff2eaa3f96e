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

// dueSegment is a segment in the writeback queue, with the time at which it became due.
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

	most := w.dirtyMax()
	if dirty >= 2*s.io.Piece() {
		return true
	}
	return s.metrics.DirtyBytes.Estimate() > most && dirty*s.metrics.SegmentsOpen.Load() >= most
}

// dirtyMax is the bound, in bytes, that writeback keeps the store's dirty pages below. It is at most what the disk writes in a second,
// because the kernel writes them all at once when they expire. A lower bound would make the pieces small.
func (w *writeback) dirtyMax() int64 {
	return min(w.store.opts.DirtyBytesMax, w.store.metrics.DiskSpeed.Load())
}

// noteDirty counts written bytes, and queues the segment if its writeback is due.
func (s *segment) noteDirty(bytes int64) {
	store := s.shard.store
	store.metrics.DirtyBytes.Add(bytes)
	dirty := s.dirtyBytes.Add(bytes)
	if store.writeback.due(dirty) && trySet(&s.writingBack) {
		store.writeback.enqueue(dueSegment{segment: s, since: time.Now()})
	}
}

// cleanUpTo counts only the bytes from a position on as dirty, and returns how many those are. A concurrent write may go uncounted,
// or count twice, until the next call.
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

// writePiece writes a queued segment's next piece back. The rest is queued again before the wait, so that a single busy segment also
// keeps the disk busy.
func (w *writeback) writePiece(s dueSegment) {
	w.store.io.NoteLag(time.Since(s.since))
	p, ok := w.begin(s.segment, s.written.Load())

	if ok && w.due(s.dirtyBytes.Load()) {
		w.enqueue(s)
	} else {
		s.writingBack.Store(false)
	}

	if ok {
		w.finish(p)
	}
}

// drain prepares an fsync: while producers are at work, it writes back those segments of a shard that have several dirty pieces. The
// fsync would put them all into the device's queue, where the file system's journal, and with it every append, waits behind them.
// drain returns false if there was no such segment, or if it gave up because hurried returned true.
func (w *writeback) drain(sh *Shard, hurried func() bool) (drained bool) {
	var g syncGroup
	g.collect(sh)

	for i, s := range g.segments {
		if s.dirtyBytes.Load() < 2*w.store.io.Piece() || !w.store.io.ServesProducers() {
			continue
		}

		drained = true
		for !hurried() {
			p, ok := w.begin(s, g.upTo[i])
			if !ok {
				break
			}
			w.finish(p)
		}
	}
	return drained && !hurried()
}

// together prepares the fsync of several files, of which some may be nil. On ext4 the first fsync whose data is written commits the
// file system's journal, and the others then need further commits of the same blocks. If all data is written first, they share one.
// It waits for the last file only, since a device serves its queue in order. An error fails the store.
func (w *writeback) together(files []*handle) {
	for i, h := range files {
		if h == nil {
			continue
		}

		s := h.segment
		from, to := s.synced.Load(), s.written.Load()
		if from < to && w.beginWait(s) {
			last := i == len(files)-1
			w.endWait(s, h.file.WriteBack(from, to-from, last /* wait */))
		}
	}
}

// writebackPiece is a range of a segment whose turn has come.
type writebackPiece struct {
	*handle
	from, to int64
	ticket   iosched.Ticket
}

// begin waits for the turn of a segment's next piece below end, if there is one. finish must then follow. The last folio stays,
// since the next append dirties it again. It also returns false if the file is closed, an fsync of it is in progress, or the store has
// failed. In the last two cases the piece still counts as written back.
func (w *writeback) begin(s *segment, end int64) (p writebackPiece, ok bool) {
	io := w.store.io
	folio := min(ondisk.PaddingBytes, w.store.opts.Thresholds.DiskPieceMin/4)
	p.from = max(s.writtenBack.Load(), s.synced.Load())
	end = end / folio * folio
	if p.from >= end {
		return p, false
	}
	p.handle = s.acquire()
	if p.handle == nil {
		return p, false
	}

	pieceEnd := p.from + io.NextPiece(end-p.from)
	p.to = min(end, (pieceEnd+folio-1)/folio*folio)
	s.writtenBack.Store(p.to) //path: write: writeback
	p.ticket = io.Begin(iosched.Writeback, p.to-p.from)
	s.cleanUpTo(max(s.writtenBack.Load(), s.synced.Load()))

	allowed := w.beginWait(s)
	if !allowed {
		io.Withdraw(p.ticket)
		p.release()
		return p, false
	}
	return p, true
}

// finish writes a piece back, and waits for it.
func (w *writeback) finish(p writebackPiece) {
	defer p.release()
	err := p.file.WriteBack(p.from, p.to-p.from, true /* wait */)
	w.endWait(p.segment, err)

	w.store.io.End(p.ticket)
	w.store.metrics.WritebackBytes.Add(p.to - p.from)
	w.store.throttle.sample()
}

// beginWait registers a writeback of a segment, and returns false if none may begin. Waiting for writeback consumes the file's
// writeback error, so fsyncs have to wait for its result. No writeback begins during an fsync, which would otherwise wait for one
// piece after another.
func (w *writeback) beginWait(s *segment) bool {
	w.store.syncEnded.L.Lock()
	defer w.store.syncEnded.L.Unlock()
	if s.syncers > 0 || w.store.Failed() != nil {
		return false
	}
	s.syncs++
	return true
}

// endWait ends what beginWait has registered. An error fails the store before the waiting fsyncs wake, so that they see it.
func (w *writeback) endWait(s *segment, err error) {
	if err != nil { //rule: a failed writeback counts as a failed fsync; off: false
		w.store.failSync(err)
	}

	w.store.syncEnded.L.Lock()
	defer w.store.syncEnded.L.Unlock()
	s.syncs--
	w.store.syncEnded.Broadcast()
}
