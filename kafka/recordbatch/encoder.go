package recordbatch

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"

	"millrace/engine/model"
	"millrace/internal/hotpath"
	"millrace/kafka/fetchcodec"
	"millrace/perf"
)

// Encoding turns stored appends into the batches of a response. An append is the stored form of a batch. It is "decoded" if it holds
// its records in blocks, and "packed" if it keeps them as one compressed body in Kafka's format.
//
// Invariants of encoding:
//
//   - A block is never served before its checksum is verified, though it may be encoded before.
//   - A batch holds records of one append only, and ends between two records.
//   - No empty batch follows another, since kafka-go panics at that.
//   - The output stays within Input.MaxBytes. Only Input.AtLeastOne lets the first batch exceed it.
//   - The fast paths write the same bytes as the general path, encoding.record.

// Input is what AppendBatches encodes. It is reused from call to call.
type Input struct {
	// Span holds stored bytes. They start with an append header or, if AtBlock is set, with a block header. They may end
	// anywhere: an incomplete tail is not served.
	Span    []byte
	AtBlock bool
	// Header is the header of the append that Span starts in, if AtBlock is set. If Result.AtBlock is set, AppendBatches leaves
	// here the header of the append that contains Result.Consumed.
	Header   model.AppendHeader
	Identity uint32 // identifies the partition's log, and seeds the checksums of its appends and blocks
	// From and UpTo bound the offsets that are served: [From, UpTo).
	From, UpTo int64
	// MaxBytes limits the bytes appended. With AtLeastOne, the first record is served even if it alone is larger.
	MaxBytes   int
	AtLeastOne bool
	// AfterEmpty says that the output continues a response whose last batch is empty, and so must not begin with one.
	AfterEmpty bool
	// Yields makes the encoder yield the CPU every yieldBytes. A little delay matters less to a response of megabytes than to
	// the work behind it.
	Yields bool
	// Mode says which codecs the consumer gets, and NoZstd that it cannot read zstd. See NeedsCompressor.
	Mode   fetchcodec.Mode
	NoZstd bool
	// Thresholds choose the fast paths; nil stands for the defaults.
	Thresholds *hotpath.Thresholds
}

const yieldBytes = 128 << 10

// Result describes how far AppendBatches got.
type Result struct {
	// NextOffset is the first offset that was not served and may exist. It is Input.From if nothing was served.
	NextOffset int64
	// Consumed is the position in Span at which to continue. AtBlock reports whether a block or an append starts there.
	Consumed int
	AtBlock  bool
	Records  int
	// Swollen is whether any records were served uncompressed although their producer had compressed them.
	Swollen bool
	// EndsEmpty is the Input.AfterEmpty of a call that continues the response.
	EndsEmpty bool
}

// AppendBatches appends v2 batches of the records in [From, UpTo) to dst, one per stored block, and returns dst. Every block
// that is served is verified. At a damaged block it stops and serves only what came before. If that is nothing, it returns the
// error: model.ErrChecksum or the like, or model.ErrShort if Span holds no whole block. dst is reallocated only if its capacity
// is too small.
//
// A batch holds records of one append only, starts at its first record's offset and is cut between records. If it reaches the
// end of an append, its last offset delta extends to the append's last offset, so that readers skip offsets that compaction
// removed. If no record is left, an empty batch does that, or the last of several. A packed append is the exception: it is sent as one
// whole batch, which may start below From. It stops before an append for which Input.NeedsCompressor is true, as it does at damage.
func AppendBatches(dst []byte, in *Input, res *Result) ([]byte, error) {
	e := encoding{in: in, start: len(dst), paths: pathsOf(in.Thresholds)}
	return e.run(dst, res)
}

// encoding is the state of one AppendBatches call.
type encoding struct {
	in         *Input
	start      int // The length of dst at the start of the call.
	emptyEnd   int // Where the last empty batch of this call ends in dst, or 0.
	compressor *Compressor
	compresses bool // Whether the current block is compressed.
	paths
	// fused is the current block if it is verified while it is copied. bodySum is then the checksum of the batch's records.
	fused   []byte
	copier  perf.Copier
	bodySum uint32
	// batch is the position of the open batch in dst, and records is its record count.
	batch     int
	records   int
	base      int64 // offset of its first record
	lastDelta int64
	maxDelta  int64 // The largest timestamp delta.
	keepTime  int64 // A mask for timestamp deltas: 0 with log append time, all ones otherwise.
	next      int64
	cut       bool // Whether the batch ends before the block does, for lack of room.
	bounded   bool // the block has records beyond Input.UpTo
}

// run serves the span, one append header or block at a time. It returns an error only if nothing was served before it; the next call
// meets it again.
func (e *encoding) run(dst []byte, res *Result) ([]byte, error) {
	in := e.in
	*res = Result{NextOffset: in.From, AtBlock: in.AtBlock, EndsEmpty: in.AfterEmpty}
	appendStart := int64(math.MinInt64)
	yielded := 0
	var yielder perf.Yielder

	for res.Consumed < len(in.Span) && res.NextOffset < in.UpTo {
		rest := in.Span[res.Consumed:]
		var err error
		var more bool
		if res.AtBlock {
			dst, more, err = e.block(dst, rest, appendStart, res)
		} else {
			appendStart = int64(res.Consumed)
			dst, more, err = e.header(dst, rest, res)
		}

		if in.Yields && res.Consumed-yielded >= yieldBytes {
			yielded = res.Consumed
			yielder.GiveWay()
		}
		if err != nil && len(dst) == e.start {
			return dst, err
		}
		if err != nil || !more {
			break
		}
	}

	if len(dst) > e.start {
		res.EndsEmpty = len(dst) == e.emptyEnd
	}
	return dst, nil
}

// header parses an append header. It then moves on to the append's blocks, serves a packed append, serves an empty batch for an append
// without blocks, or skips an append that lies below the next offset. more is false if encoding must stop here.
func (e *encoding) header(dst, rest []byte, res *Result) (out []byte, more bool, err error) {
	h := &e.in.Header
	if err := h.Parse(rest, e.in.Identity); err != nil {
		return dst, false, err
	}

	switch {
	case h.BaseOffset >= e.in.UpTo:
		return dst, false, nil
	case h.LastOffset < res.NextOffset:
		if uint64(h.Length) > uint64(len(rest)) {
			return dst, false, model.ErrShort
		}
		res.Consumed += int(h.Length)
	case e.compressor == nil && e.in.NeedsCompressor(h):
		// The append must be compressed or decompressed, which is too slow for an event loop and is left to a Compressor.
		return dst, false, errNeedsCompressor
	case h.Packed() && e.in.NeedsCompressor(h):
		// The consumer must not get this codec, or UpTo lies inside the append, and a compressed body cannot be cut.
		return e.unpacked(dst, rest, res) //path: encode: a packed append unpacked
	case h.Packed():
		return e.verbatim(dst, rest, res) //path: encode: a packed append as it is
	case h.BlockCount == 0:
		// The append has no records, as after compaction. An empty batch moves readers past its offsets.
		dst, ok := e.emptyBatch(dst, max(h.BaseOffset, res.NextOffset))
		if !ok {
			return dst, false, nil
		}
		res.Consumed += int(h.Length)
		res.NextOffset = min(h.LastOffset+1, e.in.UpTo)
		return dst, true, nil
	default:
		res.Consumed += model.HeaderSize
		res.AtBlock = true
	}
	return dst, true, nil
}

// block serves the block at the start of rest. appendStart is the position of its append's header in the span, or math.MinInt64 if the
// span began after that header. A block records its distance from that header in Back, which reveals a valid block in the wrong
// place. more is false if encoding must stop here.
func (e *encoding) block(dst, rest []byte, appendStart int64, res *Result) (out []byte, more bool, err error) {
	var b model.BlockHeader
	e.fused = nil
	e.compresses = e.compressor != nil && e.in.NeedsCompressor(&e.in.Header)
	if e.fuses(&b, rest) {
		e.fused = rest[:b.Size()] //path: encode: verified while copied
	} else if err := b.Verify(rest, e.in.Identity); err != nil {
		return dst, false, err
	}

	records := rest[model.BlockHeaderSize:b.Size()]
	switch {
	case appendStart != math.MinInt64 && appendStart+int64(b.Back) != int64(res.Consumed):
		// Prefer to report a checksum error, which is the more likely cause.
		foreign := fmt.Errorf("block at %d: %w: it belongs to another append", res.Consumed, model.ErrMalformed)
		err = cmp.Or(b.Verify(rest, e.in.Identity), foreign)
	case e.compressor == nil && res.Consumed == 0 && e.in.NeedsCompressor(&e.in.Header):
		err = errNeedsCompressor // The span has begun behind the append's header.
	case e.compresses:
		dst, err = e.compressor.block(e, dst, records, b.Last, res.NextOffset) //path: encode: compressed
	default:
		dst, err = e.plain(dst, &b, records, res.NextOffset)
		res.Swollen = res.Swollen || e.in.Header.Codec != model.CodecNone
	}
	if err != nil {
		return dst, false, err
	}

	res.Records += e.records
	if e.cut {
		res.NextOffset = e.next
		return dst, false, nil
	}

	from := max(e.in.Header.BaseOffset, res.NextOffset)
	if e.records == 0 && (e.bounded || (b.Last && from <= e.in.Header.LastOffset)) {
		// Compaction removed the rest of this append, or all of it that lies below UpTo. An empty batch moves readers past that.
		var ok bool
		dst, ok = e.emptyBatch(dst, from)
		if !ok {
			return dst, false, nil
		}
		e.next = e.in.Header.LastOffset + 1
	}

	res.NextOffset = min(max(res.NextOffset, e.next), e.in.UpTo)
	if e.bounded {
		return dst, false, nil
	}
	res.Consumed += b.Size()
	res.AtBlock = !b.Last
	return dst, true, nil
}

// fuses parses the header of the block at the start of rest, and reports whether the block is complete and should be verified
// while it is copied. That needs a CPU with the kernel for it (e.fusing), and pays only if the mean record has fusedRecordMin bytes.
func (e *encoding) fuses(b *model.BlockHeader, rest []byte) bool {
	return e.fusing && !e.compresses && b.Parse(rest) == nil && b.Size() <= len(rest) &&
		uint64(b.Length) >= uint64(b.Count)*e.fusedRecordMin
}

// plain appends the uncompressed batch of one block. If e.fused is set, the block is not verified yet, and plain verifies it, whether
// or not any of its records are served. e.copier then computes the checksums of the batch's records and of the stored block together,
// reading long values only once. If no batch was written, the block is verified by itself.
func (e *encoding) plain(dst []byte, b *model.BlockHeader, records []byte, from int64) ([]byte, error) {
	used := len(dst) - e.start
	body := len(dst) + HeaderSize
	e.copier.Reset(0, body, e.in.Identity, model.BlockSumStart)
	out, err := e.encode(dst, records, b.Last, e.in.MaxBytes-used, e.in.AtLeastOne && used == 0, from)

	if e.fused != nil {
		if len(out) < body {
			return dst, cmp.Or(b.Verify(e.fused, e.in.Identity), err)
		}
		var stored uint32
		e.bodySum, stored = e.copier.Sums(out, e.fused)
		err = b.CheckSum(e.fused, stored)
	}

	if err != nil || e.records == 0 {
		return dst, err
	}
	e.seal(out, model.CodecNone)
	return out, nil
}

// copyValue copies a value to out[at:]. behind is the number of bytes that follow the value in its block. out[:at] must be
// final.
func (e *encoding) copyValue(out []byte, at int, value []byte, behind int) {
	if e.fused == nil {
		copy(out[at:], value)
		return
	}
	e.copier.Copy(out, at, e.fused, len(e.fused)-behind-len(value), len(value))
}

// encode appends the records of a block that lie in [from, UpTo) as an uncompressed batch of at most limit bytes. The caller
// writes the header with seal. If there is nothing to serve, dst is returned unchanged and e.records is 0. e.next is set to the
// first offset after those served. last says that the block ends its append.
func (e *encoding) encode(dst, records []byte, last bool, limit int, atLeastOne bool, from int64) ([]byte, error) {
	h := &e.in.Header
	e.batch = len(dst)
	e.records = 0
	e.next = from
	e.cut = false
	e.bounded = false
	e.maxDelta = math.MinInt64
	e.lastDelta = 0
	e.keepTime = -1
	if h.Flags&model.FlagLogAppendTime != 0 {
		e.keepTime = 0
	}

	out := reserve(dst, HeaderSize)
	at := e.batch + HeaderSize
	most := e.batch + max(limit, 0)
	end := min(len(out), most)

	// The general path handles records up to the first one served. After that, the fast paths take runs of ordinary records:
	// the assembly kernel, or loops in Go if the CPU lacks it or the block is verified while it is copied, which the kernel cannot do.
	for len(records) > 0 && !e.cut && !e.bounded {
		switch {
		case e.records == 0:
		case e.vector && e.fused == nil:
			at, records = e.kernel(out[:end], at, records)
		case e.valueRuns:
			at, records = e.values(out[:end], at, records)
			at, records = e.keyed(out[:end], at, records)
		}
		if len(records) == 0 {
			break
		}

		var r model.Record
		n, err := model.ParseRecord(records, &r)
		if err != nil {
			return dst, err
		}
		switch {
		case r.Offset < from:
		case r.Offset < h.BaseOffset || r.Offset > h.LastOffset:
			return dst, fmt.Errorf("record at offset %d: %w: outside its append", r.Offset, model.ErrMalformed)
		case r.Offset >= e.in.UpTo:
			e.bounded = true
		default:
			if e.records == 0 {
				e.base = r.Offset
			}
			body := e.bodySize(&r)
			size := varintLen(int64(body)) + body
			if at+size > end {
				if at+size > most && (e.records > 0 || !atLeastOne) {
					e.cut = true
					break // This leaves the switch, and e.cut ends the loop.
				}
				// A record is never larger on the wire than it is stored.
				out = reserve(out[:at], max(size, min(most-at, len(records))))
				end = max(min(len(out), most), at+size)
			}
			e.record(out[:at+size], at, body, &r, len(records)-n) //path: encode: general
			at += size
		}
		records = records[n:]
	}
	if e.records == 0 {
		return dst, nil
	}
	e.next = e.base + e.lastDelta + 1
	if e.bounded || (last && !e.cut) {
		e.next = min(h.LastOffset+1, e.in.UpTo)
		e.lastDelta = e.next - 1 - e.base
	}
	return out[:at], nil
}

// bodySize returns the size of r on the wire, excluding its length field.
func (e *encoding) bodySize(r *model.Record) int {
	// The attributes take a byte, and so does the length of a null key and of a null value. No headers take a byte for their count.
	size := 3 + varintLen(r.TimestampDelta&e.keepTime) + varintLen(r.Offset-e.base) + max(len(r.Headers), 1)
	if r.Key != nil {
		size += varintLen(int64(len(r.Key))) - 1 + len(r.Key)
	}
	if r.Value != nil {
		size += varintLen(int64(len(r.Value))) - 1 + len(r.Value)
	}
	return size
}

// record writes r over d[at:], which has exactly r's size on the wire. behind is the number of bytes that follow r in its
// block.
func (e *encoding) record(d []byte, at, body int, r *model.Record, behind int) {
	timestampDelta := r.TimestampDelta & e.keepTime
	delta := r.Offset - e.base

	i := putVarint(d, at, int64(body))
	d[i] = 0 // attributes
	i = putVarint(d, i+1, timestampDelta)
	i = putVarint(d, i, delta)
	i = putBytes(d, i, r.Key)
	if len(r.Value) == 0 {
		i = putBytes(d, i, r.Value)
	} else {
		i = putVarint(d, i, int64(len(r.Value)))
		e.copyValue(d, i, r.Value, behind)
		i += len(r.Value)
	}
	if len(r.Headers) == 0 {
		d[i] = 0
	} else {
		copy(d[i:], r.Headers)
	}

	e.maxDelta = max(e.maxDelta, timestampDelta)
	e.lastDelta = delta
	e.records++
}

// reserveMore is the extra capacity added when dst must grow, so that a Fetch response with one large record is not copied
// again for the few bytes that follow it.
const reserveMore = 512

// reserve makes sure that dst has room for n more bytes, and returns it extended to its full capacity.
func reserve(dst []byte, n int) []byte {
	if n > cap(dst)-len(dst) {
		grown := make([]byte, len(dst), len(dst)+n+reserveMore)
		copy(grown, dst)
		dst = grown
	}
	return dst[:cap(dst)]
}

// putBytes writes length and bytes, or -1 for nil.
func putBytes(b []byte, i int, v []byte) int {
	if v == nil {
		b[i] = 1 // -1 in zigzag encoding
		return i + 1
	}
	i = putVarint(b, i, int64(len(v)))
	return i + copy(b[i:], v)
}

// seal writes the header and then the checksum of the open batch, which is at the end of dst. The batch may hold only a part of its
// append, so its max timestamp comes from the records served, except with log append time, where all records have the same.
func (e *encoding) seal(dst []byte, codec model.Codec) {
	h := &e.in.Header
	maxTimestamp := h.MaxTimestamp
	if h.Flags&model.FlagLogAppendTime == 0 {
		maxTimestamp = -1
		if e.records > 0 {
			maxTimestamp = max(maxTimestamp, h.BaseTimestamp+e.maxDelta)
		}
	}

	putHeader(dst[e.batch:], h, codec, e.base, e.lastDelta, maxTimestamp, e.records)
	if e.fused != nil {
		joinSum(dst[e.batch:], e.bodySum)
	} else {
		putSum(dst[e.batch:])
	}
}

// emptyBatch appends an empty batch that covers the offsets from from to the end of the append, or to UpTo if that comes first. It
// replaces an empty batch before it, or is left out if that is no longer in dst. It reports whether encoding may go on.
func (e *encoding) emptyBatch(dst []byte, from int64) ([]byte, bool) {
	switch {
	case len(dst) == e.start && e.in.AfterEmpty:
		return dst, true
	case len(dst) > e.start && len(dst) == e.emptyEnd:
		dst = dst[:len(dst)-HeaderSize]
	case !e.fits(dst, HeaderSize):
		return dst, false
	}

	h := &e.in.Header
	at := len(dst)
	dst = reserve(dst, HeaderSize)[:at+HeaderSize]
	e.emptyEnd = len(dst)
	putHeader(dst[at:], h, model.CodecNone, from, min(h.LastOffset, e.in.UpTo-1)-from, h.MaxTimestamp, 0)
	putSum(dst[at:])
	return dst, true
}

// putHeader writes the batch header, except for its checksum, over b[:HeaderSize]. The rest of b holds the records, compressed
// by codec.
func putHeader(b []byte, h *model.AppendHeader, codec model.Codec, base, lastDelta, maxTimestamp int64, count int) {
	be := binary.BigEndian
	attributes := uint16(codec)
	if h.Flags&model.FlagLogAppendTime != 0 {
		attributes |= attributeLogAppendTime
	}
	if h.Flags&model.FlagTransactional != 0 {
		attributes |= attributeTransactional
	}
	if h.Flags&model.FlagControl != 0 {
		attributes |= attributeControl
	}

	d := b[:HeaderSize:HeaderSize]
	be.PutUint64(d, uint64(base))
	be.PutUint32(d[8:], uint32(len(b)-logOverhead))
	be.PutUint32(d[12:], uint32(h.LeaderEpoch))
	d[16] = 2
	be.PutUint16(d[21:], attributes)
	be.PutUint32(d[23:], uint32(lastDelta))
	be.PutUint64(d[27:], uint64(h.BaseTimestamp))
	be.PutUint64(d[35:], uint64(maxTimestamp))
	be.PutUint64(d[43:], uint64(h.ProducerID))
	be.PutUint16(d[51:], uint16(h.ProducerEpoch))
	be.PutUint32(d[53:], uint32(addSequence(h.BaseSequence, base-h.BaseOffset)))
	be.PutUint32(d[57:], uint32(count))
}

// putSum completes the batch b with its checksum.
func putSum(b []byte) { binary.BigEndian.PutUint32(b[17:], perf.CRC32C(b[crcStart:])) }

// joinSum is like putSum, given the checksum of the bytes after the header.
func joinSum(b []byte, body uint32) {
	binary.BigEndian.PutUint32(b[17:], perf.JoinCRC32C(perf.CRC32C(b[crcStart:HeaderSize]), body, uint32(len(b)-HeaderSize)))
}
