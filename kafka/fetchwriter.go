package kafka

import (
	"encoding/binary"

	"millrace/internal/hotpath"
	"millrace/kafka/wire"
	"millrace/perf"
)

// pinnedRatioMax bounds the memory that an unread reply keeps alive, as a multiple of its size.
const pinnedRatioMax = 4

// replyWriter appends to a reply whose array lengths are known only afterwards. Small pieces of records are copied into it. Large
// ones are spliced: they stay in their own buffers, and the reply notes where they belong.
type replyWriter struct {
	b        []byte
	flexible bool
	splices  []perf.Splice
	spare    int          // The room left in b for copied records.
	copies   *perf.Buffer // Collects small pieces once spare is used up; splices holds the reference.
	copied   int          // The bytes that spliceCopy has copied, which size its next buffer.

	thresholds *hotpath.Thresholds // Only appendRecords needs them.
}

// count is a placeholder for an array length that is filled in later.
type count struct {
	at       int // Its position in the reply.
	reserved int // Its size in bytes.
	n        int // The number of elements so far.
}

// openCount reserves room for an array length, sized for the expected number of elements.
func (w *replyWriter) openCount(expected int) count {
	c := count{at: len(w.b), reserved: 4}
	if w.flexible {
		c.reserved = uvarintSize(uint64(expected) + 1)
	}
	w.b = append(w.b, "\x00\x00\x00\x00\x00"[:c.reserved]...)
	return c
}

// closeCount fills in c.n. If that needs more or fewer bytes than were reserved, the following bytes are shifted.
func (w *replyWriter) closeCount(c count) {
	if !w.flexible {
		binary.BigEndian.PutUint32(w.b[c.at:], uint32(c.n))
		return
	}

	if need := uvarintSize(uint64(c.n) + 1); need != c.reserved {
		body := w.b[c.at+c.reserved:]
		if need > c.reserved {
			w.b = append(w.b, "\x00\x00\x00\x00"[:need-c.reserved]...)
		}
		copy(w.b[c.at+need:], body)
		w.b = w.b[:c.at+need+len(body)]
		for i := len(w.splices) - 1; i >= 0 && w.splices[i].At > c.at; i-- {
			w.splices[i].At += need - c.reserved
		}
	}
	binary.PutUvarint(w.b[c.at:], uint64(c.n)+1)
}

func uvarintSize(v uint64) int {
	n := 1
	for ; v >= 0x80; v >>= 7 {
		n++
	}
	return n
}

// appendRecords writes a records field of the given size, and takes ownership of the pieces. A piece without a buffer is a hole,
// which is filled while the reply is sent (fetchstream.go).
func (w *replyWriter) appendRecords(pool *perf.Pool, pieces []perf.Piece, bytes int) {
	w.b = wire.AppendArrayLength(w.b, bytes, w.flexible)
	for _, p := range pieces {
		size := p.Len()
		isHole := p.Buffer == nil
		worthSplice := !isHole && size >= w.thresholds.SpliceBytesMin && size*pinnedRatioMax >= cap(p.Buffer.B)

		switch {
		case isHole || worthSplice:
			w.splices = append(w.splices, perf.Splice{At: len(w.b), Piece: p})
			continue //path: reply: spliced; if !isHole
		case size <= w.spare:
			w.b = append(w.b, p.Bytes()...)
			w.spare -= size //path: reply: copied
		default:
			w.spliceCopy(pool, p.Bytes())
		}
		p.Buffer.Release()
	}
	clear(pieces)
}

// spliceCopy copies records for which the reply's own buffer has no room. They go to w.copies, which is spliced in at the
// reply's current end.
func (w *replyWriter) spliceCopy(pool *perf.Pool, records []byte) {
	last := len(w.splices) - 1
	switch b := w.copies; {
	case b == nil || cap(b.B)-len(b.B) < len(records):
		w.copies = pool.Get(max(len(records), min(w.copied, w.thresholds.CopyBytesMax)))
		w.splices = append(w.splices, perf.Splice{At: len(w.b), Piece: perf.Piece{Buffer: w.copies}})
	case w.splices[last].Buffer != b || w.splices[last].At != len(w.b):
		// The buffer has room, but other bytes follow its last splice in the reply, so that splice cannot be extended.
		b.Retain()
		w.splices = append(w.splices, perf.Splice{At: len(w.b), Piece: perf.Piece{Buffer: b, From: len(b.B)}})
	}

	w.copies.B = append(w.copies.B, records...)
	w.splices[len(w.splices)-1].To = len(w.copies.B)
	w.copied += len(records) //path: reply: copied and spliced
}
