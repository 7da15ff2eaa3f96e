package engine

import (
	"cmp"
	"fmt"

	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/producers"
)

// Submit adds an append to the shard's next write. It is called on event loops: it encodes under the shard's lock and never
// waits for the disk. If it returns nil, the shard owns the append until it is passed to its Sink. A retry of one of the
// producer's last five batches completes the same way, with the original offsets. An error means that nothing was added:
// ErrNotLeader, ErrFencedEpoch, ErrUnknownEpoch, ErrStorage, ErrShardDeleted, ErrClosed, ErrBackpressure, ErrStalled,
// ErrOutOfOrderSequence, ErrInvalidProducerEpoch, ErrNotEnrolled, ErrOpenTransaction, ErrDiverged, ErrTooManyProducers,
// ErrUnknownProducer, or the encoder's error.
func (sh *Shard) Submit(a *Append, e Encoder) error {
	if err := sh.store.refusal(); err != nil {
		return err
	}
	if err := sh.store.Stalled(); err != nil {
		return err
	}

	sh.mu.Lock()
	err := sh.gatherLocked(a, e)
	if err == nil {
		sh.loop = a.Loop
	}
	sh.unlockAndQueue(err == nil)
	return err
}

// SubmitLong is Submit for an append that is slow to encode. It is called on a worker, and concurrent Submit calls block until
// it returns.
func (sh *Shard) SubmitLong(a *Append, e Encoder) error {
	sh.occupied.Add(1)
	defer sh.occupied.Add(-1)
	return sh.Submit(a, e)
}

// Occupied reports whether a SubmitLong is in progress, in which case an event loop must not take the shard's lock.
func (sh *Shard) Occupied() bool { return sh.occupied.Load() != 0 }

// refusalLocked returns the reason why the shard cannot accept appends now, or nil.
func (sh *Shard) refusalLocked() error {
	if err := sh.unusable(); err != nil {
		return err
	}
	if sh.exclusive {
		return ErrBackpressure
	}
	if sh.store.closing.Load() {
		return ErrClosed // checked under the lock, so that Close sees every accepted append
	}
	return nil
}

// gatherLocked checks the shard's role, the leader epoch and the producer's sequence, and adds the append to the gathered bundle. A
// duplicate joins the bundle without bytes. A Mirrored append, which is a copy from another cluster, skips the producer checks but must
// begin at the shard's next offset.
func (sh *Shard) gatherLocked(a *Append, e Encoder) error {
	if sh.following.Load() || sh.stopsAppends {
		return ErrNotLeader
	}
	if err := sh.refusalLocked(); err != nil {
		return err
	}

	epoch := sh.leaderEpoch.Load()
	if a.ExpectedEpoch >= 0 && a.ExpectedEpoch != epoch {
		if a.ExpectedEpoch < epoch {
			return ErrFencedEpoch
		}
		return ErrUnknownEpoch
	}

	// The append may still hold the results of its last use.
	a.Next = nil
	a.Err = nil
	a.Duplicate = false
	a.Crowds = false

	if a.Mirrored && a.Header.BaseOffset != sh.next {
		return ErrDiverged
	}
	if a.Header.ProducerID >= 0 && !a.Mirrored {
		repeated, err := sh.checkProducerLocked(a, e)
		if err != nil {
			return err
		}
		if repeated != nil { //rule: a repeated batch is not stored; off: false
			sh.gatherDuplicateLocked(a, repeated)
			return nil
		}
	}
	return sh.encodeLocked(a, e, epoch)
}

// encodeLocked encodes the append straight into the gathered bundle. It assigns the offsets, and stores them in a. An error of the
// encoder leaves the log unchanged.
func (sh *Shard) encodeLocked(a *Append, e Encoder, epoch int32) error {
	c := sh.bundleLocked()
	buffer, index := c.room(sh.store.pool, e.SizeBound())
	start := len(buffer.B)

	h := &a.Header
	h.LeaderEpoch = epoch
	h.TransactionStarted = a.Ticket.StartTime()
	if h.Kind == 0 {
		h.Kind = model.KindData
	}

	sh.builder.Begin(buffer.B, sh.identity, h, sh.next)
	if err := e.EncodeAppend(&sh.builder, sh.next); err != nil {
		sh.dropEmptyLocked(c)
		return err
	}
	buffer.B = sh.builder.Finish(h)
	if h.BaseOffset != sh.next || h.LastOffset < h.BaseOffset {
		panic(fmt.Sprintf("engine: append encoded for offsets %d to %d at %d", h.BaseOffset, h.LastOffset, sh.next))
	}

	now := int64(0)
	if h.ProducerID >= 0 {
		now = sh.store.nowMillis()
	}
	a.BaseOffset, a.LastOffset = h.BaseOffset, h.LastOffset
	a.MaxTimestamp = h.MaxTimestamp
	c.durable = c.durable || a.Durable
	if a.promised() && !c.promised {
		c.promised = true
		c.promisedFrom = sh.next
	}
	sh.addLocked(c, a, h, index, start, now)
	return nil
}

// addLocked adds an entry to c for the append that is encoded at position in the given buffer, and updates the derived state. On a
// follower, a is nil.
func (sh *Shard) addLocked(c *bundle, a *Append, h *model.AppendHeader, buffer int32, position int, now int64) {
	e := entry{
		append:       a,
		at:           sh.next,
		base:         h.BaseOffset,
		last:         h.LastOffset,
		maxTimestamp: h.MaxTimestamp,
		records:      int32(h.RecordCount),
		length:       h.Length,
		buffer:       buffer,
		position:     uint32(position),
	}
	if a != nil {
		e.received = cmp.Or(a.ReceivedBytes, h.Length)
	} else {
		e.date = sh.dateAppend(h)
	}

	submitted := a != nil && !a.Mirrored
	sh.states.Note(logstate.Append{Header: h, Stored: c.bytesOf(&e), Now: now, Pending: true, Submitted: submitted})
	sh.next = h.LastOffset + 1

	c.entries = append(c.entries, e)
	c.bytes += int64(e.length)
	c.records += int64(max(e.records, 1)) // flush.messages covers empty appends too
	sh.store.metrics.GatheredBytes.Add(int64(e.length))
}

// gatherDuplicateLocked queues a duplicate batch behind its original, so that it completes only once the original is published,
// and fails if the original does.
func (sh *Shard) gatherDuplicateLocked(a *Append, b *producers.Batch) {
	a.Duplicate = true
	sh.producers.NoteRetry(a.Header.ProducerID, sh.store.nowMillis())
	a.BaseOffset, a.LastOffset, a.MaxTimestamp = b.Result()

	c := sh.bundleLocked()
	c.durable = c.durable || a.Durable
	if a.promised() && sh.flushesAlone() { //rule: a lone replica fsyncs the original of a repeated batch; off: false
		// After a kill, the original is below the high watermark although it may never have been fsynced.
		c.durable = true
	}
	c.entries = append(c.entries, entry{append: a, at: sh.next, base: a.BaseOffset, last: a.LastOffset})
	sh.store.metrics.DuplicateAppends.Add(1)
}

// bundleLocked returns the bundle that gathers new appends, and begins one if there is none.
func (sh *Shard) bundleLocked() *bundle {
	if sh.gather == nil {
		sh.gather = sh.store.bundles.get(sh)
	}
	return sh.gather
}

// dropEmptyLocked discards the gathered bundle c if it has no entry, since the write path expects at least one.
func (sh *Shard) dropEmptyLocked(c *bundle) {
	if len(c.entries) == 0 {
		sh.gather = nil
		sh.store.bundles.put(c)
	}
}

// finishLocked removes a bundle from the pending ones. It wakes those who wait for the shard to become idle.
func (sh *Shard) finishLocked(c *bundle) {
	for i, p := range sh.pending {
		if p == c {
			copy(sh.pending[i:], sh.pending[i+1:])
			sh.pending[len(sh.pending)-1] = nil
			sh.pending = sh.pending[:len(sh.pending)-1]
			break
		}
	}

	if c.syncing {
		sh.syncing--
	}
	sh.signalLocked()
}

// signalLocked wakes the goroutines that wait for the shard to become idle.
func (sh *Shard) signalLocked() {
	if !sh.queued {
		sh.idle.Broadcast()
	}
}

// busyLocked reports whether the shard has appends, their fsync or a roll in progress.
func (sh *Shard) busyLocked() bool {
	return len(sh.pending) > 0 || sh.gather != nil || sh.queued || sh.committing > 0
}
