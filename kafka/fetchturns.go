package kafka

import (
	"millrace/node/work"
	"millrace/perf"
)

// A response that is too large to encode in one go is encoded on the loop all the same, a partition at a time, in the turns of its
// connection (netio.Builder). A worker would compete with the loop for the CPU and lose, so that producers outran the consumer.

// fitsTurns reports whether no step of the planned response is too long for the loop. Each partition is a step, and so is copying all
// records that are too small to be spliced.
func (f *fetchRequest) fitsTurns() bool {
	t := f.thresholds()
	for i := range f.slots {
		if s := &f.slots[i]; s.spanBytes > t.LoopReplyMax && !f.streams(s) {
			return false
		}
	}
	return f.copiedBytes() <= t.LoopReplyMax
}

// fetchInTurns has the planned response built and sent. Until then the connection's other fetches wait, as they do for a worker.
func (l *loop) fetchInTurns(f *fetchRequest, total int) {
	f.e.conn.fetching = true
	l.chargeReply(f, total, f.e.conn.credit())
	f.e.Preferred = !f.farBehind
	f.e.BuildInTurns((*buildingFetch)(f)) //path: encode: in turns
}

// buildingFetch is a fetchRequest between fetchInTurns and its response.
type buildingFetch fetchRequest

// Build implements netio.Builder.
func (b *buildingFetch) Build(bytes int) (built int, more bool) {
	f := (*fetchRequest)(b)
	l := f.loop
	resident := true
	f.e.conn.quota.During(func() {
		for built < bytes && f.collected < len(f.slots) && resident {
			s := &f.slots[f.collected]
			// A flush may have locked its pages since the plan.
			resident = s.spanBytes == 0 || s.span.Resident()
			if resident {
				built += f.collectAhead(&l.encoder, s)
			}
		}
	})

	switch {
	case !resident:
		l.handToWorker(f, work.Replies)
	case f.collected < len(f.slots):
		return built, true
	default:
		f.encode(&l.encoder)
		f.RunOnLoop(l.net)
	}
	return built, false
}

// collectAhead encodes the records of the next slot and keeps them in f.pieces. It returns the bytes that it has encoded.
func (f *fetchRequest) collectAhead(c *fetchEncoder, s *fetchSlot) int {
	f.collectRecords(c, s)
	s.piecesFrom = len(f.pieces)
	f.pieces = append(f.pieces, c.pieces...)
	s.piecesTo = len(f.pieces)
	f.collected++
	clear(c.pieces)
	c.pieces = c.pieces[:0]
	return min(s.spanBytes, s.recordBytes-s.hole.bytes)
}

// recordsOf returns the pieces of the i-th slot's records, which the caller takes over. They are valid until the next call.
func (f *fetchRequest) recordsOf(c *fetchEncoder, i int) []perf.Piece {
	s := &f.slots[i]
	if i < f.collected {
		return f.pieces[s.piecesFrom:s.piecesTo]
	}
	f.collectRecords(c, s)
	pieces := c.pieces
	c.pieces = c.pieces[:0]
	return pieces
}
