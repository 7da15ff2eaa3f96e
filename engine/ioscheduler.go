package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/diskio"
	"millrace/engine/iosched"
)

const (
	// A store counts as serving producers for appendsMemory after an append.
	appendsMemory = time.Second
	// writebackLagMax is how long a segment may wait for its writeback before throughput matters more than latency.
	writebackLagMax = time.Second
)

// ioScheduler makes a store's bulk I/O wait for its turn, and paces its background fsyncs, by the rules of iosched. Appends, and
// the fsyncs that clients wait for, bypass it.
type ioScheduler struct {
	metrics *Metrics
	began   time.Time
	piece   atomic.Int64 // the size of a piece while latency matters

	mu          sync.Mutex
	queue       *iosched.Queue[chan iosched.Ticket]
	pace        iosched.Pace
	appended    int64 // Metrics.AppendBytes at the last look
	servesUntil time.Duration
	lagsUntil   time.Duration
}

func newIOScheduler(s *Store) *ioScheduler {
	t := &s.opts.Thresholds
	q := &ioScheduler{metrics: s.metrics, began: time.Now(), queue: iosched.New[chan iosched.Ticket](t.DiskPieceMin, t.DiskPieceMax)}
	q.publishLocked()
	return q
}

func (q *ioScheduler) now() time.Duration { return time.Since(q.began) }

// servesLocked reports whether there are producers whom a busy disk would delay.
func (q *ioScheduler) servesLocked(now time.Duration) bool {
	if appended := q.metrics.AppendBytes.Load(); appended != q.appended {
		q.appended, q.servesUntil = appended, now+appendsMemory
	}
	return now < q.servesUntil
}

func (q *ioScheduler) serves() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.servesLocked(q.now())
}

func (q *ioScheduler) relaxedLocked(now time.Duration) bool {
	return now < q.lagsUntil && q.queue.Distant(now) || !q.servesLocked(now)
}

func (q *ioScheduler) publishLocked() {
	q.piece.Store(q.queue.Piece(false))
	q.metrics.DiskSpeed.Store(int64(min(q.queue.Speed(), 1e12)))
}

// speed returns the bytes per second that the disk has lately moved.
func (q *ioScheduler) speed() float64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.queue.Speed()
}

// noteLag is told how long a segment has waited for its writeback. A disk with a high latency needs a wider window to keep up.
func (q *ioScheduler) noteLag(lag time.Duration) {
	if lag > writebackLagMax {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.lagsUntil = q.now() + writebackLagMax/4
	}
}

func (q *ioScheduler) lags() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.now() < q.lagsUntil
}

// nextPiece returns how many of so many bytes to transfer with one request. It leaves no small remainder.
func (q *ioScheduler) nextPiece(bytes int64) int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if piece := q.queue.Piece(q.relaxedLocked(q.now())); bytes >= piece+piece/2 {
		return piece
	}
	return bytes
}

// begin blocks until a request may start. end or withdraw must follow.
func (q *ioScheduler) begin(class iosched.Class, bytes int64) iosched.Ticket {
	ready := make(chan iosched.Ticket, 1)
	q.change(func() { q.queue.Add(class, bytes, ready) })
	if len(ready) > 0 {
		return <-ready
	}
	if class == iosched.Background {
		defer func(since time.Time) { q.metrics.DiskWaitNanos.Add(int64(time.Since(since))) }(time.Now())
	}
	patience := time.NewTicker(iosched.Patience) //path: write: writeback waits for its turn; if class == iosched.Writeback
	defer patience.Stop()                        //path: write: background work gives way; if class == iosched.Background
	for {
		select {
		case t := <-ready:
			return t
		case <-patience.C:
			q.change(func() {})
		}
	}
}

func (q *ioScheduler) end(t iosched.Ticket) {
	q.change(func() {
		q.queue.End(q.now(), t)
		q.publishLocked()
	})
}

func (q *ioScheduler) withdraw(t iosched.Ticket) { q.change(func() { q.queue.Withdraw(t) }) }

// change applies a change to the queue, and starts the requests whose turn has come.
func (q *ioScheduler) change(apply func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	apply()
	for now := q.now(); ; {
		ready, t, ok := q.queue.Next(now, q.relaxedLocked(now))
		if !ok {
			return
		}
		ready <- t
	}
}

// GiveWay blocks while writeback is behind. Work that nobody has to wait for calls it with the bytes that it is about to read or
// write by other means, and so gets what the producers leave of the disk, but at least a share.
func (s *Store) GiveWay(bytes int64) { s.io.withdraw(s.io.begin(iosched.Background, bytes)) }

// eachPiece calls load for each piece of a range of a mapping, until one fails. A range that is cached is a single piece.
func (q *ioScheduler) eachPiece(m diskio.Mapping, from, to int64, load func(from, to int64) error) error {
	if m.Cached(from, to) {
		return load(from, to)
	}
	for end := from; from < to; from = end {
		end = from + q.nextPiece(to-from)
		if err := load(from, end); err != nil {
			return err
		}
	}
	return nil
}

// loadPiece calls load, which brings a piece of a mapping into memory. If that needs the disk, it waits for its turn first.
func (q *ioScheduler) loadPiece(m diskio.Mapping, from, to int64, load func(from, to int64) error) error {
	if !m.Cached(from, to) {
		defer q.end(q.begin(iosched.Background, to-from))
	}
	return load(from, to)
}

// loadInBackground brings a range of a mapping into memory with load, for work that no client waits for.
func (q *ioScheduler) loadInBackground(m diskio.Mapping, from, to int64, load func(from, to int64) error) error {
	return q.eachPiece(m, from, to, func(from, to int64) error { return q.loadPiece(m, from, to, load) })
}

// batch returns how many files a background job is to fsync in its next step.
func (q *ioScheduler) batch() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.servesLocked(q.now()) {
		return iosched.BatchMax
	}
	return q.pace.Batch()
}

// pacedDuration estimates how long a background job takes to fsync so many files.
func (q *ioScheduler) pacedDuration(files int) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.pace.Duration(files)
}

// step runs one step of a background job, which fsyncs a batch of files or, with 0, does other work on the disk. It returns how long
// the job is to rest unless it is in a hurry. No lock may be held during that rest.
func (q *ioScheduler) step(files int, work func()) (rest time.Duration) {
	began := q.now()
	work()
	q.mu.Lock()
	defer q.mu.Unlock()
	now := q.now()
	if !q.servesLocked(now) {
		return 0
	}
	q.pace.Measure(files, now-began)
	return q.pace.Step(began, now)
}
