package engine

import (
	"errors"
	"runtime"
	"sync"
	"time"

	"millrace/diskio"
)

// ringRetry is the pause after a failure to open a ring, for example for lack of file descriptors.
const ringRetry = time.Minute

// ringWriter submits one event loop's large writes to io_uring and publishes them when they complete. It runs on that loop
// and never waits: the kernel's workers write different files in parallel. The ring is opened for the first write.
type ringWriter struct {
	store *Store
	loop  EventLoop

	mu           sync.Mutex
	ring         diskio.Ring
	wake, detach func()
	queue        []*Shard
	retryAt      time.Time
	closed       bool

	running sync.Mutex // held by run, rescue and close; guards the fields below
	ended   bool
	pinned  bool        // The loop is locked to its thread.
	taken   []*Shard    // swapped with queue
	writes  []ringWrite // indexed by the ring's slots
	free    []int       // unused indexes of writes
	round   writeRound
}

// ringWrite is a write in flight, or zero in a free slot.
type ringWrite struct {
	bundle  *bundle
	started time.Time
}

// newRingWriter returns a ringWriter for the sink's event loop. If the sink is not an EventLoop it returns nil, whose enqueue
// refuses every shard.
func newRingWriter(s *Store, sink Sink) *ringWriter {
	if loop, ok := sink.(EventLoop); ok {
		return &ringWriter{store: s, loop: loop, round: newWriteRound(s)}
	}
	return nil
}

// enqueue queues the shard and reports whether the ring accepted it. The loop submits after handling its current events, so
// that writes are batched.
func (r *ringWriter) enqueue(sh *Shard) bool {
	if r == nil {
		return false
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return false
	}
	if r.ring == nil {
		opened := r.openLocked()
		if !opened {
			return false
		}
	}

	r.queue = append(r.queue, sh)
	if len(r.queue) == 1 {
		r.wake()
	}
	return true
}

// openLocked opens the ring and attaches it to the loop. After a failure it returns false for ringRetry without trying.
func (r *ringWriter) openLocked() bool {
	if time.Now().Before(r.retryAt) {
		return false
	}

	ring, err := r.store.fs.OpenRing()
	if err == nil {
		r.wake, r.detach, err = r.loop.Attach(ring.FD(), r.run, r.close)
		if err == nil {
			r.ring = ring
			return true
		}
		ring.Close()
	}

	r.retryAt = time.Now().Add(ringRetry)
	r.store.log.Warn("an event loop has no io_uring: its appends use plain writes for a minute", "dir", r.store.opts.Dir, "err", err)
	return false
}

// run publishes the completed writes and submits the queued ones.
func (r *ringWriter) run() {
	if !r.running.TryLock() { // held by close or rescue
		return
	}
	defer r.running.Unlock()
	if r.ended {
		return
	}

	r.mu.Lock()
	ring := r.ring
	r.mu.Unlock()

	r.reap(ring, false /* wait */)
	started := r.submit(ring)
	if started {
		r.reap(ring, false /* wait */) // some file systems complete the write during submission
	}

	if !r.inFlight() {
		r.pin(false)
	}
}

// inFlight reports whether any write has yet to be reaped.
func (r *ringWriter) inFlight() bool { return len(r.free) < len(r.writes) }

// pin locks the loop to its thread, or unlocks it. The kernel completes a write on the thread that submitted it, which must not get
// stuck in another directory's system call meanwhile. A locked loop pays two thread switches at each idle poll, so it stays locked
// only while writes are in flight.
func (r *ringWriter) pin(pinned bool) {
	if pinned == r.pinned {
		return
	}

	r.pinned = pinned
	if pinned {
		runtime.LockOSThread()
	} else {
		runtime.UnlockOSThread()
	}
}

// submit starts the writes of the queued shards, and reports whether any were queued. Shards that find the ring full go to a writer.
func (r *ringWriter) submit(ring diskio.Ring) (started bool) {
	r.mu.Lock()
	r.taken, r.queue = r.queue, r.taken
	r.mu.Unlock()
	if len(r.taken) == 0 {
		return false
	}

	r.pin(r.store.opts.HasSiblings)
	now := r.store.nowMillis()
	startedAt := time.Now()
	for _, sh := range r.taken {
		if len(r.free) == 0 && len(r.writes) < diskio.RingSlots {
			r.free = append(r.free, len(r.writes))
			r.writes = append(r.writes, ringWrite{})
		}
		if len(r.free) == 0 {
			r.store.writerOf(sh).enqueue(sh)
			continue
		}

		c := sh.takeReady(now)
		if c == nil { // The opener or the throttle has taken the shard.
			continue
		}
		if len(c.ops) == 0 { // The bundle holds only duplicates.
			r.round.checkWrite(c, now)
			continue
		}

		slot := r.free[len(r.free)-1]
		r.free = r.free[:len(r.free)-1]
		r.writes[slot] = ringWrite{bundle: c, started: startedAt}
		ring.Start(slot, &c.ops[0]) //path: write: ring
	}

	clear(r.taken)
	r.taken = r.taken[:0]
	ring.Submit()
	return true
}

// reap finishes the writes that have completed. If wait is true, it waits for all of them. A write that has failed or is incomplete, or
// whose shard is locked by a SubmitLong, is finished on another goroutine, because the loop must not block.
func (r *ringWriter) reap(ring diskio.Ring, wait bool) {
	s := r.store
	for {
		// Reap is called also with nothing in flight, since the answer to a cancellation would keep the ring readable.
		slot, ok := ring.Reap(wait && r.inFlight())
		if !ok {
			break
		}

		write := r.writes[slot]
		r.writes[slot] = ringWrite{}
		r.free = append(r.free, slot)

		c := write.bundle
		if c.ops[0].Err == nil {
			s.metrics.noteWrite(&s.metrics.RingBytes, c, write.started)
			s.space.WroteOnLoop(c.bytes)
		}

		if c.ops[0].Err != nil || c.shard.Occupied() {
			s.tasks.Go(c.finishOffLoop)
		} else {
			r.round.checkWrite(c, s.nowMillis())
		}
	}
	r.round.end()
}

// rescue asks the kernel to cancel the writes that began before a time, and reports whether there are any. It runs off the loop, and
// returns false without looking if run or close is in progress.
func (r *ringWriter) rescue(before time.Time) (found bool) {
	if r == nil || !r.running.TryLock() {
		return false
	}

	r.mu.Lock()
	ring := r.ring
	r.mu.Unlock()

	for slot, write := range r.writes {
		if write.bundle != nil && write.started.Before(before) {
			ring.Cancel(slot)
			found = true
		}
	}
	if found {
		ring.Submit()
	}
	r.running.Unlock()

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ring != nil { // The loop may have found running locked.
		r.wake()
	}
	return found
}

// finishOffLoop ends a ring write on a separate goroutine, for the cases in which that may block.
func (c *bundle) finishOffLoop() {
	if errors.Is(c.ops[0].Err, diskio.ErrUnfinished) {
		c.write()
	}

	round := newWriteRound(c.shard.store)
	round.checkWrite(c, round.store.nowMillis())
	round.end()
}

// close waits for the writes in flight and passes the queued shards to the writers. It is called when the loop or the store
// shuts down.
func (r *ringWriter) close() {
	if r == nil {
		return
	}
	r.running.Lock()
	defer r.running.Unlock()

	r.mu.Lock()
	ring := r.ring
	queue := r.queue
	r.closed = true
	r.ring = nil
	r.queue = nil
	r.mu.Unlock()

	r.ended = true
	if ring == nil {
		return
	}

	r.detach()
	for _, sh := range queue {
		r.store.writerOf(sh).enqueue(sh)
	}
	r.reap(ring, true /* wait */)
	ring.Close()
}
