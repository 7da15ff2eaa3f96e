package engine

import (
	"fmt"
	"math"
	"time"

	"millrace/diskio"
	"millrace/engine/ondisk"
)

// The stages of a bundle's write, run by whoever owns its shard (see write_dispatch.go):
//
//  1. plan assigns each append a segment and position, rolling where due.
//  2. write, or a ring, carries the writes out.
//  3. checkWrite undoes and fails everything from the first failed write on.
//  4. finish publishes the rest, or hands it to a groupCommitter where the flush policy wants an fsync first.

// write performs the planned writes with ordinary system calls, without io_uring.
func (c *bundle) write() {
	if len(c.ops) == 0 {
		return
	}

	s := c.shard.store
	start := time.Now()
	s.fs.Write(c.ops)
	s.metrics.noteWrite(&s.metrics.PlainBytes, c, start)
	s.space.Wrote(c.bytes)
}

// planInto is a non-blocking version of plan for a bundle that fits into the active segment, whose file must be open and pinned.
func (c *bundle) planInto(h *handle) {
	s := h.segment
	c.good = len(c.entries)
	c.err = nil
	if c.bytes == 0 { // only duplicates
		s.unpin()
		h.release()
		return
	}

	c.parts = append(c.parts, part{segment: s, to: c.good, position: s.tail, end: s.tail + c.bytes, handle: h})
	s.tail += c.bytes
	c.addOp(&c.parts[0])
}

// plan assigns the bundle's entries to segments, rolling new ones as needed, and builds its list of writes. Entries that cannot
// be placed are left out, as recorded in c.good and c.err. A part whose file cannot be opened gets no write, and keeps the error for
// checkWrite.
func (c *bundle) plan(now int64) {
	sh := c.shard
	c.good = len(c.entries)
	c.err = nil

	for i := range c.entries {
		e := &c.entries[i]
		if e.length == 0 {
			continue
		}

		// An empty segment can have the wrong base offset, if the write of an append that straddled the log start failed.
		rolls := sh.rollDue(int64(e.length), e.writtenAt(now)) || (sh.active.tail == ondisk.SegmentHeaderSize && sh.active.base != e.base)
		if rolls {
			if err := sh.roll(e.base, now); err != nil {
				c.good = i
				c.err = err
				sh.store.NoteRefusal(err)
				break
			}
		}

		s := sh.active
		if s.tail == ondisk.SegmentHeaderSize {
			s.firstWritten.Store(e.writtenAt(now))
		}
		n := len(c.parts)
		if rolls || n == 0 {
			if n > 0 {
				c.parts[n-1].to = i
			}
			c.parts = append(c.parts, part{segment: s, from: i, position: s.tail, op: -1, made: rolls})
			n++
		}
		s.tail += int64(e.length)
		c.parts[n-1].end = s.tail
	}

	if n := len(c.parts); n > 0 {
		c.parts[0].from = 0 // duplicates before the first append belong to the first part
		c.parts[n-1].to = c.good
	}

	for i := range c.parts {
		p := &c.parts[i]
		p.handle, p.err = sh.store.handles.openToWrite(p.segment)
		if p.err == nil {
			c.addOp(p)
		} else {
			sh.store.NoteRefusal(p.err)
		}
	}
}

// addOp adds the write of a part: entries that are adjacent in a buffer are coalesced. Zeros may follow them, as padding or to mask
// what a failed write has left.
func (c *bundle) addOp(p *part) {
	first := len(c.bufs)
	buffer := int32(math.MaxInt32) // No buffer has this index.
	var start, end uint32          // the current run of entries in buffer
	for i := p.from; i < p.to; i++ {
		e := &c.entries[i]
		if e.length == 0 {
			continue
		}
		if e.buffer != buffer {
			if end > 0 {
				c.bufs = append(c.bufs, c.buffer(buffer)[start:end])
			}
			buffer = e.buffer
			start = e.position
		}
		end = e.position + e.length
	}
	c.bufs = append(c.bufs, c.buffer(buffer)[start:end])

	if n := p.zerosBehind(c); n > 0 {
		c.bufs = append(c.bufs, zeros[:n])
	}

	p.op = len(c.ops)
	p.masks = p.segment.staleEnd != 0
	c.ops = append(c.ops, diskio.WriteOp{
		File: p.handle.file, Pos: p.position, Bufs: c.bufs[first:len(c.bufs):len(c.bufs)],
	})
}

// checkWrite checks the results of a bundle's writes and then publishes the bundle, hands it to the groupCommitter, or fails it.
// Parts after a failed one are undone too, because no data may follow a gap. A write error also fails the store, unless it is a
// temporary shortage such as a full disk.
func (c *bundle) checkWrite(d *deliverer, now int64) {
	sh := c.shard
	written := len(c.parts) // the number of parts before the first that failed
	for i := range c.parts {
		p := &c.parts[i]
		if p.handle != nil {
			p.handle.release()
			p.err = c.ops[p.op].Err
			if p.err != nil {
				sh.store.metrics.WriteErrors.Add(1)
				// The write may have left bytes up to here, which later writes must hide from recovery.
				p.segment.staleEnd = max(p.segment.staleEnd, p.end)
				sh.store.writeFailed(p.err)
			} else {
				sh.store.writeSucceeded()
			}
		}
		if p.err != nil && written == len(c.parts) {
			written = i
			c.good = p.from
			c.err = fmt.Errorf("append to %s at %d: %w: %w", p.segment.path, p.position, ErrStorage, p.err)
		}
	}

	for i := len(c.parts) - 1; i >= written; i-- {
		sh.undoPart(&c.parts[i], i > written)
	}

	parts := c.parts
	c.parts = parts[:written]
	for i := range c.parts {
		p := &c.parts[i]
		sh.noteWritten(p.segment, p.end, c.nextAfter(p), now)
		if c.awaitsFsync() {
			p.segment.suspendPadding(p.end)
		}
	}
	for i := range parts {
		if parts[i].handle != nil {
			parts[i].segment.unpin()
		}
	}

	if c.good < len(c.entries) {
		sh.store.warnAppend(sh, c.err)
		good := c.good // If it is 0, fail recycles the bundle.
		d.fail(c, good, c.err)
		if good == 0 {
			return
		}
	}
	c.finish(d)
}

// undoPart releases the segment space reserved for a part that was not written. If remove is set, a segment that was created
// for the part is removed too, because the log will not reach its base offset.
func (sh *Shard) undoPart(p *part, remove bool) {
	p.segment.tail = p.position
	if !remove || !p.made {
		return
	}
	sh.unroll(p.segment)
}

// finish publishes a written bundle, or hands it to the groupCommitter if it or an earlier bundle of the shard needs an fsync. Records
// that need no fsync yet start the shard's flush.ms timer.
func (c *bundle) finish(d *deliverer) {
	sh := c.shard
	config := sh.config.Load()
	sh.unflushed += c.records
	c.flushes = sh.unflushed >= config.FlushMessages || c.durable
	if c.flushes {
		sh.unflushed = 0
	} else if config.FlushInterval != math.MaxInt64 && c.records > 0 {
		sh.store.flushTimer.note(sh, config.FlushInterval)
	}

	sh.mu.Lock()
	wait := c.flushes || sh.syncing > 0
	if wait {
		sh.syncing++
		c.syncing = true
	}
	sh.mu.Unlock()

	if wait {
		sh.committer().enqueue(c)
		return
	}
	d.publish(c)
}

// noteWritten records that a segment is written up to position end and offset next. It lists the segment for the next fsync, and queues
// it for preallocation and writeback if those are due.
func (sh *Shard) noteWritten(s *segment, end, next, now int64) {
	s.inherited.Store(false)
	grown := end - s.written.Swap(end)
	s.writtenNext = next
	s.lastWritten.Store(now)
	// What a failed write may have left ends at staleEnd, and needs no masking once it is overwritten.
	if end >= s.staleEnd {
		s.staleEnd = 0
	}

	sh.noteUnsynced(s)
	// A backlog causes no preallocation, which could double the space planned for a new replica.
	if next <= sh.backlogEnd.Load() {
		s.backlog.Store(end)
	} else if s.preallocationDue(end) {
		sh.store.preallocator.request(s)
	}
	s.noteDirty(grown)
}
