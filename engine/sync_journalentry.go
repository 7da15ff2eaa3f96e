package engine

import (
	"millrace/engine/journal"
	"millrace/engine/ondisk"
)

// A bundle's journal entry begins where its segment is durable, since a replay would otherwise put the bundle behind a gap. The appends in
// between, its lead, have waited for no fsync, as with acks=1. Their buffers are gone, so they are read from the segment.
//
// Only the group committer calls these methods.

// journalable reports whether a journal entry of less than bytesMax can make the bundle durable. The bundle must still have its bytes, and
// go to one segment that was never rewritten. It must not mask a failed write, since an entry would lack the masking zeros.
func (c *bundle) journalable(bytesMax int64) bool {
	hasBytes := len(c.buffers) > 0 || len(c.borrowed) > 0
	if !hasBytes || len(c.parts) != 1 {
		return false
	}

	p := &c.parts[0]
	if p.segment.generation != 1 || p.masks || c.journalBytes() >= bytesMax {
		return false
	}
	return p.segment.followsDurable() //rule: the journal continues a durable log; off: true
}

// followsDurable reports whether the segment's header and directory entry are durable, and all segments before it.
func (s *segment) followsDurable() bool {
	sh := s.shard
	sh.mu.Lock()
	defer sh.mu.Unlock()

	for _, other := range sh.unsynced {
		if other.number < s.number {
			return false
		}
	}
	return s.dirEntrySynced.Load() && s.synced.Load() >= ondisk.SegmentHeaderSize
}

// leadFrom returns the position at which the part's lead begins.
func (p *part) leadFrom() int64 {
	return min(max(p.segment.synced.Load(), p.segment.journaledEnd), p.position)
}

// journalBytes returns the size of a bundle of one part, with its lead.
func (c *bundle) journalBytes() int64 { return c.parts[0].end - c.parts[0].leadFrom() }

// readLead sets c.lead, and reports whether it could. The bytes are verified: after a failed writeback the kernel may drop their pages,
// and only an fsync of the segment would tell.
func (c *bundle) readLead() bool {
	sh := c.shard
	p := &c.parts[0]
	from := p.leadFrom()
	if from == p.position { //rule: a journal entry begins where the log is durable; off: true
		return true
	}

	h := p.segment.acquire()
	if h == nil {
		return false
	}
	defer h.release()

	buffer := sh.store.pool.Get(int(p.position - from))
	c.buffers = append(c.buffers, buffer)
	lead := buffer.B[:p.position-from]
	if _, err := h.file.ReadAt(lead, from); err != nil {
		return false
	}
	run, err := verifyStored(lead, sh.identity)
	if err != nil || run.placeholdersEnd != 0 { //rule: the journal takes only intact appends; off: false
		return false
	}

	c.lead = lead //path: fsync: journal, with earlier appends
	return true
}

// addTo makes the bundle's lead and written appends an entry of the stream's next commit.
func (c *bundle) addTo(stream *journal.Stream[segmentReach]) {
	p := &c.parts[0]
	id := journal.Segment{Shard: c.shard.id, Number: p.segment.number, Created: p.segment.created}
	stream.Begin(id, p.position-int64(len(c.lead)), segmentReach{p.segment, p.segment.journaledEnd})

	stream.Add(c.lead)
	for i := p.from; i < p.to; i++ {
		if e := &c.entries[i]; e.length != 0 {
			stream.Add(c.bytesOf(e))
		}
	}
	c.shard.journaled.Store(true)
}
