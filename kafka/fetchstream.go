package kafka

import (
	"millrace/engine"
	"millrace/engine/model"
	"millrace/kafka/recordbatch"
	"millrace/perf"
)

// A large reply would leave the CPU's cache before it is sent. So of a partition that is far behind only the first block is
// encoded at once. The rest is a hole in the reply, which the loop fills piece by piece as the socket takes it.
//
// The hole's size has to be announced before its records are read, so it is an estimate, and the last batch is cut short as
// at Apache Kafka's byte limits. Clients drop such a batch. No lease is held between pieces: if the log cannot be read on, the
// hole ends in a made-up batch that is cut short too, and the next fetch loads the pages or reports the error.
const (
	streamReplyMin   = loopReplyMax
	streamSpanMin    = 512 << 10
	streamHeadBytes  = model.BlockPayloadTarget + 4<<10
	streamPieceBytes = 512 << 10
	// streamPadMax is the rest of a hole that is not worth verifying another block for.
	streamPadMax = 4 << 10
	// streamRecordMax bounds the mean size of records, and so what a cut wastes.
	streamRecordMax = 16 << 10
)

// hole is what is still to be sent of a partition.
type hole struct {
	offset int64
	bytes  int
	padded bool // the records have ended
}

// fetchStream is a fetchRequest whose reply is being sent.
type fetchStream struct {
	request *fetchRequest
	conn    *conn
	slot    int // the first that may have a hole left
	noZstd  bool
}

// streams reports whether the span of s is sent while it is encoded.
func (f *fetchRequest) streams(s *fetchSlot) bool {
	h := &s.span.Header
	if f.planned <= streamReplyMin || f.wide || s.spanBytes < streamSpanMin || h.Packed() || s.span.Borrowed() {
		return false
	}
	perOffset := float64(h.Length) / float64(h.LastOffset-h.BaseOffset+1)
	return perOffset <= streamRecordMax && perOffset*float64(s.upTo-s.spanOffset) > float64(s.spanBytes+nearEndBytes)
}

// streamedBytes returns about how much of the planned reply is left to its stream.
func (f *fetchRequest) streamedBytes() (bytes int) {
	for i := range f.slots {
		if s := &f.slots[i]; f.streams(s) {
			bytes += s.spanBytes - streamHeadBytes
		}
	}
	return bytes
}

// leaveHole reserves room for the span of s behind its first consumed bytes, which took encoded bytes in the reply.
func (f *fetchRequest) leaveHole(c *fetchEncoder, s *fetchSlot, consumed, encoded int) {
	size := min(int(int64(s.spanBytes-consumed)*int64(encoded)/int64(consumed)), s.maxBytes-s.recordBytes, f.maxBytes-f.bytes)
	if size <= 0 {
		return
	}
	s.hole = hole{offset: c.result.NextOffset, bytes: size}
	f.stream = fetchStream{request: f, conn: f.e.conn, noZstd: c.in.NoZstd}
	c.pieces = append(c.pieces, perf.Piece{To: size})
	s.recordBytes += size
	f.bytes += size
}

// Next implements netio.Stream.
func (t *fetchStream) Next() (b *perf.Buffer) {
	f := t.request
	for f.slots[t.slot].hole.bytes == 0 {
		t.slot++
	}
	s := &f.slots[t.slot]
	h := &s.hole
	if !h.padded {
		t.conn.quota.During(func() { b = t.encode(s) })
	}
	if b == nil {
		b = f.loop.encoder.pool.Get(min(h.bytes, streamPieceBytes))
	}
	if len(b.B) == 0 || h.bytes-len(b.B) <= streamPadMax && h.bytes <= cap(b.B) {
		b.B = h.pad(b.B)
	}
	b.B = b.B[:min(len(b.B), h.bytes)]
	h.bytes -= len(b.B)
	return b
}

// pad fills b up to the end of the hole or of its capacity.
func (h *hole) pad(b []byte) []byte {
	if len(b) >= h.bytes {
		return b
	}
	padding := b[len(b):min(h.bytes, cap(b))]
	clear(padding)
	if !h.padded {
		recordbatch.PutCutBatch(padding, h.offset, h.bytes-len(b))
	}
	h.padded = true
	return b[:len(b)+len(padding)]
}

// encode returns the next batches of s, or nil if there are none to be had without blocking.
func (t *fetchStream) encode(s *fetchSlot) *perf.Buffer {
	l, h, shard := t.request.loop, &s.hole, s.found.Shard
	defer s.span.Release()
	// A little more than the hole, since records are larger when they are stored.
	if shard.Reader().Read(&s.span, h.offset, s.upTo, min(h.bytes+streamHeadBytes, streamPieceBytes)) != nil || !s.span.Resident() {
		return nil
	}
	if s.span.Len() > loopReplyMax {
		return nil // a huge record, which is for a worker
	}
	if now := shard.State(); now.LeaderEpoch != s.state.LeaderEpoch || now.HighWatermark < s.upTo || now.LogStart > h.offset {
		return nil // the log may have been truncated, or the read has skipped an evicted segment
	}
	c := &l.encoder
	c.in = recordbatch.Input{Span: s.span.Bytes(), AtBlock: s.span.AtBlock, Header: s.span.Header, Identity: shard.Identity(),
		From: h.offset, UpTo: s.upTo, MaxBytes: h.bytes, AtLeastOne: true, NoZstd: t.noZstd}
	b := c.pool.Get(s.span.Len())
	c.dst, c.compresses = b.B, false
	err := engine.Guard(c)
	b.B, c.in.Span, c.dst = c.dst, nil, nil
	if err != nil || len(b.B) == 0 {
		b.Release()
		return nil
	}
	if len(b.B) <= h.bytes {
		l.server.metrics.FetchedRecords.Add(int64(c.result.Records))
	}
	h.offset = c.result.NextOffset
	return b
}

// End implements netio.Stream.
func (t *fetchStream) End() { t.request.loop.freeFetch(t.request) }
