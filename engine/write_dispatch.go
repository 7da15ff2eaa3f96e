package engine

import "millrace/engine/ondisk"

// A shard with work is queued at exactly one of four parties, which owns its write side until it calls release:
//
//   - the ringWriter of the event loop that appended last, for a large write;
//   - a writer, for a small one or where there is no ring;
//   - the opener, to which both pass a shard that needs more than a write to an open file;
//   - the dirtyThrottle, to which both pass a busy shard while the disk is saturated.
//
// So a shard has one write in flight, and what arrives meanwhile is batched into the next.

// noLoop is the loop of a shard whose appends come from its leader.
const noLoop = -1

// unlockAndQueue releases mu and, if work is true, queues the shard unless it is already queued.
func (sh *Shard) unlockAndQueue(work bool) {
	if !work || sh.queued {
		sh.mu.Unlock()
		return
	}
	sh.queued = true
	sh.unlockAndDispatch()
}

// unlockAndDispatch releases mu and passes the shard, which is marked as queued, to a ring or a writer.
func (sh *Shard) unlockAndDispatch() {
	s := sh.store
	loop := sh.loop
	sh.noteQueuedLocked()
	large := sh.gather != nil && sh.queuedBytes >= s.ringBytesMin
	sh.mu.Unlock()

	if loop == noLoop {
		s.writerOf(sh).enqueue(sh)
		return
	}

	if large && !s.stall.avoidsRings.Load() {
		loops := s.loopList()
		if loop < len(loops) {
			accepted := loops[loop].ring.enqueue(sh)
			if accepted {
				return
			}
		}
	}
	s.writers[loop%len(s.writers)].enqueue(sh)
}

// noteQueuedLocked records the size of the write for which the shard is being queued.
func (sh *Shard) noteQueuedLocked() {
	sh.queuedBytes = 0
	if sh.gather != nil {
		sh.queuedBytes = sh.gather.bytes
	}
}

// writerOf returns the writer for a shard that no loop has queued.
func (s *Store) writerOf(sh *Shard) *writer { return s.writers[sh.identity%uint32(len(s.writers))] }

// release gives up the caller's ownership of the shard, and queues the shard again if more appends have arrived. The results of
// the caller's write must already be delivered, so that results stay in log order.
func (sh *Shard) release() {
	if sh.Occupied() {
		sh.store.tasks.Go(sh.releaseWaiting)
		return
	}
	sh.releaseWaiting()
}

// releaseWaiting does the work of release. It waits for the shard's lock, which a SubmitLong may hold for long.
func (sh *Shard) releaseWaiting() {
	sh.mu.Lock()
	if sh.gather != nil || len(sh.rollAsked) > 0 {
		sh.unlockAndDispatch()
		return
	}

	sh.queued = false
	sh.signalLocked()
	sh.mu.Unlock()
}

// takeReady plans and returns the gathered bundle if it needs only a write to an open file. Otherwise it passes the shard to the
// opener or the throttle, and returns nil. It does not block.
func (sh *Shard) takeReady(now int64) *bundle {
	s := sh.store
	// A SubmitLong may hold the shard's lock for long, and the opener can afford to wait for it.
	if sh.Occupied() {
		s.opener.enqueue(nil /* request */, sh)
		return nil
	}

	sh.mu.Lock()
	held := s.throttle.holdLocked(sh)
	if held {
		sh.mu.Unlock()
		return nil
	}

	// The opener handles rolls, the first write to a segment, the first write after the store was marked clean, and a failed store.
	c := sh.gather
	continuesSegment := c != nil && len(sh.rollAsked) == 0 && !sh.rollDue(c.bytes, c.entries[len(c.entries)-1].writtenAt(now)) &&
		sh.active.tail != ondisk.SegmentHeaderSize
	var h *handle
	if continuesSegment && !s.cleanMark.Load() && s.Failed() == nil {
		h = sh.active.pinOpen()
	}
	if h == nil {
		// The opener serves requests in turn, so it is told which one this shard belongs to.
		var request Owner
		if c != nil && c.entries[0].append != nil {
			request = c.entries[0].append.Owner
		}
		sh.mu.Unlock()
		s.opener.enqueue(request, sh) //path: write: opener
		return nil
	}

	sh.takeLocked()
	sh.mu.Unlock()
	c.planInto(h)
	return c
}

// takeLocked moves the gathered bundle, if any, to the pending list and returns it.
func (sh *Shard) takeLocked() *bundle {
	c := sh.gather
	if c != nil {
		sh.gather = nil
		sh.pending = append(sh.pending, c)
	}
	return c
}

// awaitReleased blocks until the shard is no longer queued for writing.
func (sh *Shard) awaitReleased() {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for sh.queued {
		sh.idle.Wait()
	}
}

// writeRound holds the results of the writes of several shards until they are delivered together.
type writeRound struct {
	deliverer
	shards []*Shard
	bytes  int64
}

// checkWrite adds the result of a bundle's write.
func (r *writeRound) checkWrite(c *bundle, now int64) {
	r.shards = append(r.shards, c.shard)
	r.bytes += c.bytes
	c.checkWrite(&r.deliverer, now)
}

// absorb moves the results of other into r.
func (r *writeRound) absorb(other *writeRound) {
	r.deliverer.absorb(&other.deliverer)
	r.shards, other.shards = moveAll(r.shards, other.shards)
	r.bytes += other.bytes
	other.bytes = 0
}

// end delivers the results and releases the shards.
func (r *writeRound) end() {
	if r.bytes > 0 {
		r.store.metrics.WriteBatches.Add(1)
		r.store.metrics.WriteBatchBytes.Observe(r.bytes)
	}

	r.flush()
	for _, sh := range r.shards {
		sh.release()
	}

	clear(r.shards)
	r.shards = r.shards[:0]
	r.bytes = 0
}

func newWriteRound(s *Store) writeRound { return writeRound{deliverer: deliverer{store: s}} }

// moveAll appends the elements of from to to. It returns the extended slice, and from emptied with its capacity intact.
func moveAll[T any](to, from []T) (all, emptied []T) {
	to = append(to, from...)
	clear(from)
	return to, from[:0]
}
