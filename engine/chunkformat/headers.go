package chunkformat

import (
	"encoding/binary"
	"math"
	"math/bits"

	"millrace/engine/model"
)

// The first part of a chunk has all that says when and by whom records were written: the column of producers, and the streams of counts
// and of times. What else a header has is predicted, and stored only if the prediction needs a correction.

// The corrections, by their bits in an append's mask, and what each is added to.
const (
	baseOffsetCorrection    = iota // the offset after the previous append
	lastOffsetCorrection           // the base offset plus the number of records, less one
	firstDeltaCorrection           // 0, for the timestamp delta of the first record
	maxTimestampCorrection         // see expectedMaxTimestamp
	baseSequenceCorrection         // see sequenceAfter
	lastSequenceCorrection         // see expectedLastSequence
	horizonCorrection              // 0, for the delete horizon or the started time of the transaction
	blockCountCorrection           // 1, or 0 without records
	bodyCRCCorrection              // 0
	contentLengthCorrection        // 0
	corrections
)

// producerBytes is the size of a value of producerColumn.
const producerBytes = 20

// appendProducer encodes the fields of a header that stay the same among the appends of a producer. whole says that the append's body
// is not taken apart.
func appendProducer(dst []byte, h *model.AppendHeader, whole bool) []byte {
	be := binary.BigEndian
	dst = append(dst, 0, byte(h.Kind), byte(h.Codec), byte(h.BodyCodec))
	if whole {
		dst[len(dst)-4] = 1
	}
	dst = be.AppendUint16(dst, uint16(h.Flags))
	dst = be.AppendUint32(dst, uint32(h.LeaderEpoch))
	dst = be.AppendUint16(dst, uint16(h.ProducerEpoch))
	return be.AppendUint64(dst, uint64(h.ProducerID))
}

func parseProducer(b *[producerBytes]byte, h *model.AppendHeader) (whole bool) {
	be := binary.BigEndian
	h.Kind = model.Kind(b[1])
	h.Codec = model.Codec(b[2])
	h.BodyCodec = model.Codec(b[3])
	h.Flags = model.Flags(be.Uint16(b[4:]))
	h.LeaderEpoch = int32(be.Uint32(b[6:]))
	h.ProducerEpoch = int16(be.Uint16(b[10:]))
	h.ProducerID = int64(be.Uint64(b[12:]))
	return b[0] != 0
}

// noSequence is the base sequence that is expected of a producer's first append in a chunk.
const noSequence = -1

func sequenceAfter(last int32) int32 {
	if last < 0 {
		return noSequence
	}
	return (last + 1) & math.MaxInt32
}

func expectedLastSequence(h *model.AppendHeader) int32 {
	if h.BaseSequence < 0 {
		return noSequence
	}
	return (h.BaseSequence + int32(h.LastOffset-h.BaseOffset)) & math.MaxInt32
}

// expectedMaxTimestamp takes the largest timestamp delta of the append's records, which is at least 0.
func expectedMaxTimestamp(h *model.AppendHeader, largestDelta int64) int64 {
	if h.Flags&model.FlagLogAppendTime != 0 {
		return h.BaseTimestamp
	}
	return h.BaseTimestamp + largestDelta
}

func hasGaps(h *model.AppendHeader) bool { return int64(h.RecordCount) <= h.LastOffset-h.BaseOffset }

// history is what the predictions are made from.
type history struct {
	end       int64   // the offset after the previous append
	timestamp int64   // of the previous record, or the base timestamp of an append that has had none
	offset    int64   // the lowest that the append's next record can have
	sequences []int32 // the next of each producer, by its index in the column
}

// headerWriter fills the first part.
type headerWriter struct {
	history
	producers     *columnWriter
	counts, times []byte

	// The header of the current append is predicted from its records, so what they add to counts waits in body.
	body                     []byte
	firstDelta, largestDelta int64
}

// begin enters an append. Unless it is whole, addBlock and addRecord follow for each of its blocks and records. Then finish does.
func (w *headerWriter) begin(h *model.AppendHeader) {
	w.times = binary.AppendVarint(w.times, h.BaseTimestamp-w.timestamp)
	w.offset = h.BaseOffset
	w.timestamp = h.BaseTimestamp
	w.body = w.body[:0]
	w.firstDelta, w.largestDelta = 0, 0
}

func (w *headerWriter) finish(h *model.AppendHeader, whole bool) {
	var b [producerBytes]byte
	producer := w.producers.add(appendProducer(b[:0], h, whole))
	if producer == len(w.sequences) {
		w.sequences = append(w.sequences, noSequence)
	}

	all := [corrections]int64{
		baseOffsetCorrection:    h.BaseOffset - w.end,
		lastOffsetCorrection:    h.LastOffset - (h.BaseOffset + int64(h.RecordCount) - 1),
		firstDeltaCorrection:    w.firstDelta,
		maxTimestampCorrection:  h.MaxTimestamp - expectedMaxTimestamp(h, w.largestDelta),
		baseSequenceCorrection:  int64(h.BaseSequence - w.sequences[producer]),
		lastSequenceCorrection:  int64(h.LastSequence - expectedLastSequence(h)),
		horizonCorrection:       h.DeleteHorizon | h.TransactionStarted,
		blockCountCorrection:    int64(h.BlockCount) - int64(min(h.RecordCount, 1)),
		bodyCRCCorrection:       int64(h.BodyCRC),
		contentLengthCorrection: int64(h.ContentLength),
	}
	var mask uint64
	for i, correction := range all {
		if correction != 0 {
			mask |= 1 << i
		}
	}
	w.counts = binary.AppendUvarint(binary.AppendUvarint(w.counts, uint64(h.RecordCount)), mask)
	for ; mask != 0; mask &= mask - 1 {
		w.counts = binary.AppendVarint(w.counts, all[bits.TrailingZeros64(mask)])
	}
	w.counts = append(w.counts, w.body...)

	w.end = h.LastOffset + 1
	w.sequences[producer] = sequenceAfter(h.LastSequence)
}

func (w *headerWriter) addBlock(block *model.BlockHeader) {
	if !block.Last {
		w.body = binary.AppendUvarint(w.body, uint64(block.Count))
	}
}

func (w *headerWriter) addRecord(h *model.AppendHeader, r *model.Record) {
	timestamp := h.BaseTimestamp + r.TimestampDelta
	if w.offset == h.BaseOffset {
		w.firstDelta = r.TimestampDelta
	} else {
		w.times = binary.AppendVarint(w.times, timestamp-w.timestamp)
	}
	w.largestDelta = max(w.largestDelta, r.TimestampDelta)
	if hasGaps(h) {
		w.body = binary.AppendUvarint(w.body, uint64(r.Offset-w.offset))
	}
	w.offset = r.Offset + 1
	w.timestamp = timestamp
}

// headerReader reads the first part. Its caller goes through each append's blocks, and each block's records, unless the append is whole.
type headerReader struct {
	history
	producers     column
	counts, times cursor
	bytesLeft     int64 // of the chunk, if all appends so far are as small as their counts allow

	// header is that of the current append, but without its identity and length. Its MaxTimestamp is final after finish, or at
	// once if the append is whole or has LogAppendTime.
	header model.AppendHeader
	whole  bool
	// usual says that the header differs from an earlier one only as predicted, and so is valid if that one is.
	usual bool

	gaps                     bool
	blocksLeft, recordsLeft  uint32
	firstDelta, largestDelta int64
}

func (r *headerReader) load(p *partReader, chunkBytes int64) {
	*r = headerReader{history: history{sequences: r.sequences[:0]}, bytesLeft: chunkBytes}
	p.begin()
	r.producers.load(p)
	r.counts.b = p.stream()
	r.times.b = p.stream()
}

func (r *headerReader) ok() bool { return !r.counts.failed && !r.times.failed }

// next enters the next append. It returns false at the end, and if the part is malformed.
func (r *headerReader) next() bool {
	if r.counts.done() {
		return false
	}
	h := &r.header
	b := r.producers.next()
	producer := r.producers.latest() / producerBytes
	count := r.counts.uvarint()
	mask := r.counts.uvarint()
	if len(b) != producerBytes || producer > len(r.sequences) || count > math.MaxInt32 || mask >= 1<<corrections {
		r.counts.fail()
		return false
	}

	r.whole = parseProducer((*[producerBytes]byte)(b), h)
	r.usual = mask == 0 && !r.whole && h.Kind != model.KindEmpty && count > 0 && producer < len(r.sequences) && r.end < math.MaxInt64/2
	if producer == len(r.sequences) {
		r.sequences = append(r.sequences, noSequence)
	}
	var all [corrections]int64
	for ; mask != 0; mask &= mask - 1 {
		all[bits.TrailingZeros64(mask)] = unzigzag(r.counts.uvarint())
	}

	h.RecordCount = uint32(count)
	h.BlockCount = min(h.RecordCount, 1) + uint32(all[blockCountCorrection])
	h.BaseOffset = r.end + all[baseOffsetCorrection]
	h.LastOffset = h.BaseOffset + int64(count) - 1 + all[lastOffsetCorrection]
	h.BaseTimestamp = r.timestamp + unzigzag(r.times.uvarint())
	h.MaxTimestamp = expectedMaxTimestamp(h, 0) + all[maxTimestampCorrection]
	h.BaseSequence = r.sequences[producer] + int32(all[baseSequenceCorrection])
	h.LastSequence = expectedLastSequence(h) + int32(all[lastSequenceCorrection])
	h.DeleteHorizon = all[horizonCorrection] // Put stores one of the two
	h.TransactionStarted = all[horizonCorrection]
	h.BodyCRC = uint32(all[bodyCRCCorrection])
	h.ContentLength = uint32(all[contentLengthCorrection])

	r.end = h.LastOffset + 1
	r.offset = h.BaseOffset
	r.timestamp = h.BaseTimestamp
	r.sequences[producer] = sequenceAfter(h.LastSequence)
	r.gaps = hasGaps(h)
	r.firstDelta = all[firstDeltaCorrection]
	r.largestDelta = 0
	r.bytesLeft -= model.HeaderSize
	r.blocksLeft, r.recordsLeft = 0, 0
	if !r.whole {
		r.blocksLeft, r.recordsLeft = h.BlockCount, h.RecordCount
		r.bytesLeft -= int64(count) * model.RecordOverhead
	}

	if r.bytesLeft < 0 || (h.Packed() && !r.whole) || r.blocksLeft > r.recordsLeft || (r.blocksLeft == 0 && r.recordsLeft > 0) {
		r.counts.fail()
	}
	return r.ok()
}

// nextBlock returns the number of records of the append's next block, or 0 after the last.
func (r *headerReader) nextBlock() uint32 {
	if r.blocksLeft == 0 {
		return 0
	}
	r.blocksLeft--
	count := uint64(r.recordsLeft)
	if r.blocksLeft > 0 {
		count = r.counts.uvarint()
	}
	if count == 0 || count > uint64(r.recordsLeft-r.blocksLeft) {
		r.counts.fail()
		return 0
	}
	r.recordsLeft -= uint32(count)
	return uint32(count)
}

// nextRecord returns the offset of the block's next record, and leaves its timestamp in r.timestamp.
func (r *headerReader) nextRecord() (offset int64) {
	h := &r.header
	if r.offset == h.BaseOffset {
		r.timestamp += r.firstDelta
	} else {
		r.timestamp += unzigzag(r.times.uvarint())
	}
	r.largestDelta = max(r.largestDelta, r.timestamp-h.BaseTimestamp)

	offset = r.offset
	if r.gaps {
		gap := r.counts.uvarint()
		if offset > h.LastOffset || gap > uint64(h.LastOffset-offset) {
			r.counts.fail()
		}
		offset += int64(gap)
	}
	r.offset = offset + 1
	return offset
}

// finish completes the header after the append's last record.
func (r *headerReader) finish() {
	h := &r.header
	h.MaxTimestamp += expectedMaxTimestamp(h, r.largestDelta) - h.BaseTimestamp
}
