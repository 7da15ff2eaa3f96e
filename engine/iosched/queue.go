// Package iosched decides when a data directory's bulk I/O may start: writeback, cold reads and background work. It is pure.
// Times are readings of one monotonic clock.
//
// A block device serves its queue in order. So the bytes in flight are limited to a window, which is what the disk has lately moved
// in a few milliseconds, and an fsync or a commit of the file system's journal never waits for longer than that. Writeback goes
// first, since the kernel throttles all producers once dirty pages pile up. The other class keeps a share, so it cannot starve.
package iosched

import (
	"time"

	"millrace/internal/fifo"
)

const (
	// windowTime is how long the disk needs for a full window. It is relaxedFactor times as long when latency does not matter.
	windowTime    = 10 * time.Millisecond
	relaxedFactor = 10
	// windowPiecesMax limits the window of a disk that seems infinitely fast.
	windowPiecesMax = 8

	// probeInterval is how often a disk with a high latency is tried with the normal window again. See Distant.
	probeInterval = 4 * time.Second

	// Background gets one byte in backgroundShare while Writeback always has more to do.
	backgroundShare = 10

	// Patience is how long the requests in flight may all hang before they no longer hold up others. A disk may well read while its
	// writes hang.
	Patience = 500 * time.Millisecond

	// The speed is averaged over about speedMemory of busy time, and assumed to be that of a small cloud volume at first.
	speedMemory  = 200 * time.Millisecond
	assumedSpeed = 50e6
)

// Class is the priority of a request.
type Class int

// The classes. Each is served in order of arrival.
const (
	Writeback  Class = iota
	Background       // cold reads, and work that nobody has to wait for
	classes
)

// Queue holds the requests of one disk. T identifies a request to its caller. It is not safe for concurrent use.
type Queue[T any] struct {
	pieceMin, pieceMax int64

	waiting [classes]fifo.Queue[request[T]]
	passed  int64 // the bytes of Writeback that have overtaken the first request of Background

	inFlight   int64
	generation int           // counts how often the requests in flight were given up
	progressAt time.Duration // when a request last ended, or began on an idle disk

	commits         int           // group commits in progress
	committingSince time.Duration // when the first of them began, or another last ended
	saturated       bool          // The last commit has saturated the disk, and no other was in progress at its end.
	backgroundUntil time.Duration // see BackgroundBusy

	// The disk has moved movedBytes in the time busy. Both decay, see count.
	movedBytes float64
	busy       time.Duration
	quickAt    time.Duration // when a request last took less than the window's time
}

type request[T any] struct {
	id    T
	bytes int64
}

// Ticket is a request that has started.
type Ticket struct {
	bytes      int64
	generation int
	began      time.Duration
}

// New returns a queue whose pieces have sizes within the given bounds, in bytes.
func New[T any](pieceMin, pieceMax int64) *Queue[T] {
	return &Queue[T]{pieceMin: pieceMin, pieceMax: pieceMax, movedBytes: assumedSpeed * windowTime.Seconds(), busy: windowTime}
}

// Speed returns the bytes per second that the disk has lately moved while it had requests.
func (q *Queue[T]) Speed() float64 { return q.movedBytes / max(q.busy, time.Microsecond).Seconds() }

// window returns how many bytes may be in flight.
func (q *Queue[T]) window(relaxed bool) int64 {
	bytes := q.Speed() * windowTime.Seconds()
	if relaxed {
		bytes *= relaxedFactor
	}
	bytes = min(bytes, float64(windowPiecesMax*q.pieceMax))
	return max(int64(bytes), 2*q.pieceMin)
}

// Distant reports whether the disk's latency is so high that only the relaxed window fills it. Since that window makes all requests
// slow, it says no for a moment in each probeInterval.
func (q *Queue[T]) Distant(now time.Duration) bool {
	slow := now-q.quickAt > probeInterval/2
	probing := now%probeInterval <= 2*relaxedFactor*windowTime
	return slow && !probing
}

// Piece returns the size into which long transfers are to be cut. Several fit the window, so that the disk does not idle.
func (q *Queue[T]) Piece(relaxed bool) int64 {
	return min(max(q.window(relaxed)/4, q.pieceMin), q.pieceMax)
}

// Add queues a request.
func (q *Queue[T]) Add(class Class, bytes int64, id T) {
	q.waiting[class].Push(request[T]{id: id, bytes: bytes})
}

// Next starts the request whose turn it is, if the window has room for it. End or Withdraw must follow.
func (q *Queue[T]) Next(now time.Duration, relaxed bool) (id T, t Ticket, ok bool) {
	if q.inFlight > 0 && now-q.progressAt >= Patience {
		// The requests in flight hang, so they give up their room in the window.
		q.count(now, 0)
		q.inFlight = 0
		q.generation++
	}

	class, ok := q.turn(now)
	if !ok {
		return id, t, false
	}
	r := q.waiting[class].All()[0]
	if q.inFlight > 0 && q.inFlight+r.bytes > q.window(relaxed) {
		return id, t, false
	}

	q.waiting[class].Drop(1)
	q.passed += r.bytes
	if class == Background || q.waiting[Background].Len() == 0 {
		q.passed = 0
	}

	if class == Background {
		q.backgroundUntil = now + 2*windowTime
	}
	if q.inFlight == 0 {
		q.progressAt = now
	}
	q.inFlight += r.bytes
	return r.id, Ticket{bytes: r.bytes, generation: q.generation, began: now}, true
}

// turn returns the class to serve next: Writeback, unless it has no request or Background is due its share. ok is false if none may.
func (q *Queue[T]) turn(now time.Duration) (class Class, ok bool) {
	writes := q.waiting[Writeback].All()
	others := q.waiting[Background].All()
	mayStart := len(others) > 0 && !q.commitExcludes(now)
	if mayStart && (len(writes) == 0 || q.passed >= (backgroundShare-1)*others[0].bytes) {
		return Background, true
	}
	return Writeback, len(writes) > 0
}

// End notes that a request has moved its bytes.
func (q *Queue[T]) End(now time.Duration, t Ticket) {
	if t.generation == q.generation {
		q.inFlight -= t.bytes
		q.count(now, t.bytes)
	}
	if now-t.began < windowTime*4/5 {
		q.quickAt = now
	}
}

// Withdraw ends a request that has not used the disk.
func (q *Queue[T]) Withdraw(t Ticket) {
	if t.generation == q.generation {
		q.inFlight -= t.bytes
	}
}

// count adds bytes, and the time since the last progress, to the estimate of the disk's speed.
func (q *Queue[T]) count(now time.Duration, bytes int64) {
	q.movedBytes += float64(bytes)
	q.busy += now - q.progressAt
	q.progressAt = now

	if q.busy > speedMemory {
		// Scaling both down keeps the speed, and gives the past less weight.
		q.movedBytes = q.movedBytes * float64(speedMemory) / 2 / float64(q.busy)
		q.busy = speedMemory / 2
	}
}
