package kafka

import (
	"millrace/engine"
	"millrace/internal/hotpath"
	"millrace/kafka/recordbatch"
	"millrace/perf"
)

// A large response would be evicted from the CPU's cache before it is sent. For a partition that is far behind, only the first
// block is therefore encoded up front. The rest is a hole in the response, which the loop fills piece by piece as the socket
// accepts data.
//
// The hole's size must be sent before its records are read, so it is an estimate, and the last batch is truncated, as Apache
// Kafka does at its byte limits. Clients discard such a batch. No lease is held between pieces. If the log cannot be read
// further, the hole is padded with a synthetic truncated batch, and the next fetch loads the pages or reports the error.
const (
	// streamPadMax is the largest remainder of a hole that is padded rather than filled by verifying another block.
	streamPadMax = 4 << 10
	// streamRecordMax limits the mean record size for streaming, and so the bytes that a truncated batch wastes.
	streamRecordMax = 16 << 10
	// measuredAppendMin is the size of packed appends from which reading their headers is cheaper than sending a truncated one.
	measuredAppendMin = 32 << 10
)

// hole is the part of a partition's records that is still to be sent.
type hole struct {
	offset int64
	bytes  int
	loaded int  // The stored bytes from offset on that the fetch has made resident.
	padded bool // Whether the records have ended and only padding follows.

	afterEmpty bool // See recordbatch.Input.
}

// fetchStream is a fetchRequest whose reply is being sent.
type fetchStream struct {
	request *fetchRequest
	conn    *conn
	slot    int // The first slot that may still have a hole.
}

// streams reports whether the span of s is encoded while it is sent. It must be resident even if it was just loaded: on a file system
// that cannot tell, no piece would count as resident later, and all of the hole would be padding.
func (f *fetchRequest) streams(s *fetchSlot) bool {
	t := f.thresholds()
	// Each piece is read anew, which needs a mapped segment, and the response to an old version is converted as a whole.
	if f.planned <= t.LoopReplyMax || f.wide || s.spanBytes < t.StreamSpanMin || s.span.Borrowed() || f.e.old != nil || s.compresses {
		return false
	}

	h := &s.span.Header
	small := s.bytesPerOffset() <= streamRecordMax
	if h.Packed() { // It is encoded whole or not at all.
		small = int(h.Length) <= min(t.StreamPieceBytes, s.spanBytes/2)
	}
	return small && s.farBehind(t) && s.span.Resident()
}

// bytesPerOffset estimates the size of the records in the span of s from its first append.
func (s *fetchSlot) bytesPerOffset() float64 {
	h := &s.span.Header
	return float64(h.Length) / float64(h.LastOffset-h.BaseOffset+1)
}

// farBehind reports whether s has a span that leaves the consumer more than NearEndBytes to read.
func (s *fetchSlot) farBehind(t *hotpath.Thresholds) bool {
	return s.spanBytes > 0 && s.bytesPerOffset()*float64(s.upTo-s.spanOffset) > float64(s.spanBytes+t.NearEndBytes)
}

// headBytes returns how much of a streamed span is encoded up front. It holds a whole batch, so that the consumer makes progress.
func (s *fetchSlot) headBytes(t *hotpath.Thresholds) int {
	if h := &s.span.Header; h.Packed() {
		return max(int(h.Length), t.StreamHeadBytes/8)
	}
	return t.StreamHeadBytes
}

// streamedBytes estimates how much of the planned response will be encoded while it is sent.
func (f *fetchRequest) streamedBytes() (bytes int) {
	for i := range f.slots {
		if s := &f.slots[i]; f.streams(s) {
			bytes += s.spanBytes - s.headBytes(f.thresholds())
		}
	}
	return bytes
}

// leaveHole reserves room in the response for the rest of the span of s. It estimates the size from the first consumed bytes of
// the span, which took encoded bytes in the response. Large packed appends are measured instead. If nothing more fits, it leaves no hole.
func (f *fetchRequest) leaveHole(c *fetchEncoder, s *fetchSlot, consumed, encoded int) {
	room := min(s.maxBytes-s.recordBytes, f.maxBytes-f.bytes)
	remaining := s.spanBytes - consumed
	estimate := int(int64(remaining) * int64(encoded) / int64(consumed))
	size := min(estimate, room)

	h := &s.span.Header
	if h.Packed() && !c.result.AtBlock && h.Length >= measuredAppendMin {
		size = c.measure(s.span.Bytes()[consumed:], room)
	}
	if size <= 0 {
		return
	}

	s.hole = hole{offset: c.result.NextOffset, bytes: size, loaded: remaining, afterEmpty: c.result.EndsEmpty}
	f.stream = fetchStream{request: f, conn: f.e.conn}
	c.pieces = append(c.pieces, perf.Piece{To: size}) // A piece without a buffer is a hole.
	s.recordBytes += size
	f.bytes += size
}

// measuring is a fetchEncoder that finds the size of a hole.
type measuring fetchEncoder

// RunGuarded implements engine.Guarded.
func (m *measuring) RunGuarded() error {
	m.measured = m.in.ServedBytes()
	return nil
}

// measure returns the size in a response of the leading appends of stored that fit in room, or 0 if they cannot be read.
func (c *fetchEncoder) measure(stored []byte, room int) int {
	c.in.Span = stored
	c.in.MaxBytes = room
	c.measured = 0
	_ = engine.Guard((*measuring)(c)) // If the read faults, so does that of the next fetch, which reports it.
	c.in.Span = nil
	return c.measured
}

// Next implements netio.Stream. It returns the next piece of the first unfilled hole: records, padding, or both.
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
		b = f.loop.encoder.pool.Get(min(h.bytes, f.thresholds().StreamPieceBytes))
	}

	nearlyFilled := h.bytes-len(b.B) <= streamPadMax && h.bytes <= cap(b.B)
	if len(b.B) == 0 || nearlyFilled {
		records := len(b.B)
		b.B = h.pad(b.B)
		f.loop.server.metrics.FetchPadding.Add(int64(len(b.B) - records))
	}

	b.B = b.B[:min(len(b.B), h.bytes)] // The end of the hole truncates the last batch.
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
	h.padded = true //path: encode: a hole is padded
	return b[:len(b)+len(padding)]
}

// lease reads the next piece of the hole of s into its span, and reports whether that piece is resident.
func (s *fetchSlot) lease(t *hotpath.Thresholds) bool {
	h := &s.hole
	reader := s.found.Shard.Reader()
	read := func(bytes int) bool { return reader.Read(&s.span, h.offset, s.upTo, bytes) == nil && s.span.Resident() }

	// It asks for a little more than the hole, since records are larger when they are stored. That excess may be on disk.
	wanted := min(h.bytes+t.StreamHeadBytes, t.StreamPieceBytes)
	resident := read(wanted)
	if !resident && h.loaded > 0 && h.loaded < wanted {
		resident = read(h.loaded)
	}
	return resident
}

// encode returns the next batches of s and advances the hole's offset. It returns nil if they cannot be read or encoded on the
// loop, or if the log may have changed. Next then pads the rest of the hole.
func (t *fetchStream) encode(s *fetchSlot) *perf.Buffer {
	l := t.request.loop
	h := &s.hole
	shard := s.found.Shard

	defer s.span.Release()
	resident := s.lease(l.server.thresholds)
	if !resident {
		return nil
	}
	if s.span.Len() > l.server.thresholds.LoopReplyMax {
		return nil // A huge record must be encoded on a worker.
	}
	if now := shard.State(); now.LeaderEpoch != s.state.LeaderEpoch || now.HighWatermark < s.upTo {
		return nil // The log may have been truncated.
	}

	c := &l.encoder
	c.in = recordbatch.Input{
		Span:       s.span.Bytes(),
		AtBlock:    s.span.AtBlock,
		Header:     s.span.Header,
		Identity:   shard.Identity(),
		From:       h.offset,
		UpTo:       s.upTo,
		MaxBytes:   h.bytes,
		AtLeastOne: true,
		AfterEmpty: h.afterEmpty,
		Mode:       s.codecs.Mode,
		NoZstd:     s.codecs.NoZstd,
		Thresholds: l.server.thresholds,
	}
	c.compresses = false

	b := c.pool.Get(s.span.Len())
	c.dst = b.B
	err := engine.Guard(c)
	b.B = c.dst
	c.in.Span = nil
	c.dst = nil
	if err != nil || len(b.B) == 0 {
		b.Release()
		return nil
	}

	if len(b.B) <= h.bytes { // Otherwise the batch is truncated, and the client discards it.
		l.server.metrics.FetchedRecords.Add(int64(c.result.Records))
	}
	h.offset = c.result.NextOffset //path: encode: while it is sent
	h.afterEmpty = c.result.EndsEmpty
	h.loaded -= c.result.Consumed
	return b
}

// End implements netio.Stream.
func (t *fetchStream) End() { t.request.loop.freeFetch(t.request) }
