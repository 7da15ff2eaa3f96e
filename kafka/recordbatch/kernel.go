package recordbatch

import (
	"millrace/engine/model"
	"millrace/perf"
)

// The assembly kernels convert runs of ordinary records. An ordinary record has at most about 8,000 bytes: a value, and
// optionally a key below 128 bytes, headers and a timestamp within 8 s of the base. The kernels stop at any other or invalid
// record and leave it to the Go code, which alone decides what is an error. They copy whole vectors, so they also stop
// kernelSlack bytes before the end of the input or the output.
const (
	kernelSlack     = 64
	kernelRecordMax = 8000
)

// encodeRun is the state of encodeVector.
type encodeRun struct {
	varints      *[shortMax / 2]uint16
	base         int64  // offset
	span         uint64 // The exclusive limit of offset deltas.
	refusedMarks byte   // Metadata bits that make the kernel stop.

	records             int
	lastDelta, maxDelta int64
	untimed             bool // a record had no metadata: its timestamp delta of 0 is not in maxDelta
}

// varints is a table of the one- or two-byte varint encodings of small non-negative numbers.
var varints = func() (table [shortMax / 2]uint16) {
	for n := range table {
		w, _ := short(uint64(n) << 1)
		table[n] = uint16(w)
	}
	return table
}()

// kernel encodes the leading ordinary records of a stored block to out[at:] with encodeVector. It returns the new position in out and
// the remaining records. One call takes at most perf.KernelBytesMax, because assembly cannot be preempted.
func (e *encoding) kernel(out []byte, at int, records []byte) (end int, rest []byte) {
	if len(records) <= kernelSlack || len(out)-at <= kernelSlack {
		return at, records
	}

	r := encodeRun{varints: &varints, base: e.base, span: e.shortSpan(), records: e.records, lastDelta: e.lastDelta, maxDelta: e.maxDelta}
	// A stored record's marks say which optional fields it has. The kernel copies a timestamp delta as it is stored, so it must also stop
	// at one under log append time, where keepTime is 0 and the delta has to be served as 0.
	r.refusedMarks = ^(model.MetaKey | model.MetaHeaders | model.MetaTimestamp&byte(e.keepTime))
	written, read := encodeVector(&r, out[at:], records[:min(len(records), perf.KernelBytesMax)])

	if r.untimed {
		r.maxDelta = max(r.maxDelta, 0)
	}
	e.records = r.records
	e.lastDelta = r.lastDelta
	e.maxDelta = r.maxDelta
	return at + written, records[read:] //path: encode: kernel; if read > 0
}

// decodeRun is the state of decodeVector.
type decodeRun struct {
	index, count int // the next record, and where to stop
	baseOffset   int64
	// All offset deltas of a run are varints of deltaBytes bytes, which deltaMask covers, with the continuation bits deltaMarks.
	deltaBytes            int
	deltaMask, deltaMarks uint32
	delta                 uint32 // The varint of index, without its continuation bits.
	least, most           int64  // timestamp deltas allowed
	maxDelta              int64
	keepTime              int64
	sizeMax               int64
	keyRequired           bool
}

// kernel checks the walk's next ordinary records with decodeVector, and adds them to b. count is the number of records in the batch.
// One call takes only records whose offset deltas have the same length, and only what fits in b.Room, so the caller repeats it. It
// reports whether it consumed any record.
func (w *walk) kernel(b *model.Builder, count int, keyRequired bool) bool {
	const reach = shortMax / 2 // The range of a two-byte timestamp delta.
	room := b.Room()
	// Room is the free space of the builder's open block. It needs twice the slack, because a record grows when it is stored. Below the
	// index 1<<27 an offset delta fits four bytes, and the bounds on the base timestamp keep the sums below from overflowing.
	if len(w.src) <= kernelSlack || len(room) <= 2*kernelSlack || w.index >= 1<<27 || w.base > 1<<62 || w.base < -1<<62 {
		return false
	}

	// within turns a bound on timestamps into one on their deltas, clamped to just beyond what two bytes can hold.
	within := func(timestamp int64) int64 { return min(max(timestamp, w.base-reach-1), w.base+reach) - w.base }
	n := varintLen(int64(w.index))
	r := decodeRun{index: w.index, count: min(count, 1<<(7*n-1)), baseOffset: w.baseOffset,
		deltaBytes: n, deltaMask: 1<<(8*n) - 1, deltaMarks: 0x808080 >> (32 - 8*n),
		least: within(w.least), most: within(w.most), maxDelta: -reach, keepTime: w.keepTime, sizeMax: w.sizeMax, keyRequired: keyRequired}
	if r.index >= r.count {
		return false
	}

	// The first offset delta must equal the index. This is its zigzag form, spread over bytes of seven bits as in a varint.
	u := uint32(w.index) << 1
	r.delta = u&0x7f | u<<1&0x7f00 | u<<2&0x7f0000 | u<<3&0x7f000000
	written, read := decodeVector(&r, room, w.src)
	if read == 0 {
		return false
	}

	b.Added(written, r.index-w.index, w.baseOffset+int64(r.index-1)) //path: decode: kernel
	w.src = w.src[read:]
	w.index = r.index
	w.maxTimestamp = max(w.maxTimestamp, w.base+r.maxDelta)
	return true
}
