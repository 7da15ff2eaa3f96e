package engine

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/perf"
)

const (
	// writeOverhead is the fixed cost of a write, expressed as the number of bytes that could be copied in the same time.
	writeOverhead = 16 << 10

	// A write overtakes the queue if it is queued with less than the mean of the last ones divided by overtakeDivisor. Each moves the mean
	// by its difference divided by meanDivisor. So those that overtake lower it, and cannot keep the others waiting for long.
	overtakeDivisor = 4
	meanDivisor     = 8

	// stallAfter is how long other shards wait behind one write before a new goroutine takes over. Detection may take up to
	// twice as long.
	stallAfter = 5 * time.Millisecond
	// stalledMax limits the threads of a store that are stuck in a write for longer than stallAfter. Reaching it means that the
	// whole disk has stalled.
	stalledMax = 256
)

// writer writes to shards with ordinary system calls. There is one per P. An event loop always queues at the same writer, so a
// light load wakes one goroutine and is acknowledged in one batch. A writer with a long queue gives half of it to an idle one.
//
// A writer is not tied to its goroutine: when a write stalls, a new goroutine takes over the queue and the round, and the
// old one exits after its write.
type writer struct {
	store *Store
	index int
	wake  chan struct{}
	stall *time.Timer
	busy  atomic.Bool // its goroutine is awake; changed under mu

	mu        sync.Mutex
	queue     []*Shard // the queued shards are queue[head:]
	head      int
	round     writeRound
	running   bool  // it has a goroutine
	shift     int64 // identifies the current goroutine; a replaced one sees a higher value
	writing   bool
	turn      int64 // counts the writes
	watched   int64 // the value of turn when the stall timer was armed, or 0 if it is not armed
	lastCost  int64 // cost of the previous write, used as an estimate for queued ones
	meanBytes int64 // of the last shards, when they were queued
	overtook  bool  // the last write was light and the next is not, so the round ends before that
	_         perf.Padding
}

func newWriter(s *Store, index int) *writer {
	w := &writer{store: s, index: index, wake: make(chan struct{}, 1), round: newWriteRound(s)}
	w.stall = time.AfterFunc(time.Hour, w.relieve)
	w.stall.Stop()
	return w
}

// enqueue queues shards for writing, the light ones at the front. It does not block.
func (w *writer) enqueue(shards ...*Shard) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, sh := range shards {
		if w.head < len(w.queue) && w.isLightLocked(sh.queuedBytes) {
			w.queue = slices.Insert(w.queue, w.head, sh) //path: write: a light one overtakes
		} else {
			w.queue = append(w.queue, sh)
		}
	}
	w.rouseLocked()
}

func (w *writer) isLightLocked(bytes int64) bool {
	return bytes < w.meanBytes/overtakeDivisor
}

// rouseLocked wakes or starts the writer's goroutine. If that is already busy, it arms the stall timer.
func (w *writer) rouseLocked() {
	if w.busy.Load() {
		w.watchLocked()
		return
	}

	w.busy.Store(true)
	if w.running {
		signal(w.wake)
	} else {
		w.startLocked()
	}
}

// startLocked starts a goroutine for the writer, which replaces any earlier one.
func (w *writer) startLocked() {
	w.running = true
	w.writing = false
	w.shift++
	shift := w.shift
	w.store.tasks.Go(func() { w.run(shift) })
}

// run writes the queued shards, and delivers their results whenever the queue is empty, the round has reached RoundCostMax or a
// write has overtaken. It returns when another goroutine has taken over or the store closes.
func (w *writer) run(shift int64) {
	own := newWriteRound(w.store) // Unlike w.round, it may be used without the lock.
	w.mu.Lock()
	defer w.mu.Unlock()

	for {
		written := int64(len(w.round.shards))
		roundCost := w.round.bytes + written*writeOverhead
		more := w.head < len(w.queue)

		switch {
		case more && roundCost < w.store.opts.Thresholds.RoundCostMax && !(w.overtook && written > 0):
			current := w.writeNextLocked(shift, &own)
			if !current {
				return
			}
		case written > 0:
			own.absorb(&w.round)
			w.mu.Unlock()
			own.end()
			if more {
				//path: write: a round is cut short
				runtime.Gosched() // the loop may need this P to send the acknowledgements
			}
			w.mu.Lock()
		default:
			running := w.sleepLocked()
			if !running {
				return
			}
		}
	}
}

// writeNextLocked writes the first shard of the queue, with mu released meanwhile. It returns false if another goroutine
// has taken over. In that case it has delivered the result itself, which otherwise waits in w.round. A shard that is not ready goes to
// the opener or the throttle unwritten.
func (w *writer) writeNextLocked(shift int64, own *writeRound) bool {
	sh := w.queue[w.head]
	w.head++
	if 2*w.head >= len(w.queue) {
		w.queue = slices.Delete(w.queue, 0, w.head)
		w.head = 0
	}
	w.splitLocked()
	light := w.isLightLocked(sh.queuedBytes)
	w.meanBytes += (sh.queuedBytes - w.meanBytes) / meanDivisor

	w.writing = true
	w.turn++
	w.watchLocked()
	w.mu.Unlock()

	now := w.store.nowMillis()
	c := sh.takeReady(now)
	if c != nil {
		c.write() //path: write: writer
		own.checkWrite(c, now)
	}

	w.mu.Lock()
	if w.shift != shift {
		w.mu.Unlock()
		own.end()
		w.store.stalledWriters.Add(-1)
		w.mu.Lock()
		return false
	}

	w.writing = false
	w.lastCost = own.bytes + writeOverhead
	w.overtook = light && w.head < len(w.queue) && !w.isLightLocked(w.queue[w.head].queuedBytes)
	w.round.absorb(own)
	return true
}

// sleepLocked waits for work. It returns false if there is none and the store is closing.
func (w *writer) sleepLocked() bool {
	w.busy.Store(false)
	w.mu.Unlock()

	select {
	case <-w.wake:
	case <-w.store.writersStop:
	}

	w.mu.Lock()
	w.running = w.busy.Load() || !stopped(w.store.writersStop)
	return w.running
}

// splitLocked gives half of a long queue to the next idle writer.
func (w *writer) splitLocked() {
	waiting := len(w.queue) - w.head
	writers := w.store.writers
	if int64(waiting)*w.lastCost < w.store.opts.Thresholds.SplitCostMin {
		return
	}

	for i := 1; i < len(writers); i++ {
		other := writers[(w.index+i)%len(writers)]
		if other.busy.Load() {
			continue
		}
		if !other.mu.TryLock() { // Lock could deadlock, because the other writer may be splitting its queue too.
			continue
		}

		keep := w.head + waiting/2
		other.queue, _ = moveAll(other.queue, w.queue[keep:])
		w.queue = w.queue[:keep]
		other.rouseLocked() //path: write: split queue
		other.mu.Unlock()
		return
	}
}

// watchLocked sets the stall timer if shards or acknowledgements wait behind the write in progress.
func (w *writer) watchLocked() {
	if w.watched == 0 && w.blocksOthersLocked() {
		w.watched = w.turn
		w.stall.Reset(stallAfter)
	}
}

func (w *writer) blocksOthersLocked() bool {
	return w.writing && (w.head < len(w.queue) || len(w.round.shards) > 0)
}

// relieve starts another goroutine if the write that the timer was set for is still in progress.
func (w *writer) relieve() {
	w.mu.Lock()
	defer w.mu.Unlock()

	stalled := w.watched == w.turn && w.blocksOthersLocked()
	if stalled && w.store.stalledWriters.Load() < stalledMax {
		w.store.stalledWriters.Add(1) //path: write: a stalled writer is relieved
		w.store.metrics.StalledWrites.Add(1)
		w.startLocked()
	}

	w.watched = 0
	w.watchLocked()
}
