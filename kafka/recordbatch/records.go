package recordbatch

import (
	"math"

	"millrace/engine/model"
	"millrace/packed"
)

// EncodeAppend walks the records once, checks each, and adds them to the append that b has begun at
// baseOffset. It sets the base and max timestamp of b.Header. On an error the append must be abandoned.
// Errors wrap ErrInvalidRecord or ErrTimestamp and name the first bad record; BadRecords finds all. For a packed
// append, which stores the records as one compressed body, Prepare has done the checks, and this only copies the body.
//
// Offset deltas must count up from 0: a compressed batch of an old client may say otherwise, and wrong
// deltas are refused rather than stored.
func (d *Decoder) EncodeAppend(b *model.Builder, baseOffset int64) (err error) {
	maxTimestamp := d.kept.maxTimestamp
	if d.packs() {
		b.AddPacked(d.limits.Pack.Codec, int(d.batch.Count), d.kept.contentBytes, d.kept.stream)
	} else {
		maxTimestamp, err = d.walkRecords(b, baseOffset)
		if err != nil {
			return err
		}
	}

	b.Header.BaseTimestamp, b.Header.MaxTimestamp = d.baseTimestamp(), maxTimestamp
	if d.limits.LogAppendTime {
		b.Header.MaxTimestamp = d.limits.Now
	}
	return nil
}

// walkRecords validates every record and adds it to b, unless b is nil. A fast path takes as many records as it can, next takes one,
// and so on in turn. The assembly kernel (d.vector) writes into the builder's open block, which exists only after the first record, so
// it needs a builder and a second record. The loop in Go (d.valueRuns) takes only records without a key, unless it
// only validates them.
func (d *Decoder) walkRecords(b *model.Builder, baseOffset int64) (maxTimestamp int64, err error) {
	w := d.newWalk(baseOffset)
	for count := int(d.batch.Count); ; {
		if d.valueRuns && b == nil {
			w.check(count, d.limits.KeyRequired)
		} else if d.vector && b != nil && count > 1 {
			for w.kernel(b, count, d.limits.KeyRequired) {
			}
		} else if d.valueRuns && !d.limits.KeyRequired {
			w.values(b, count)
		}
		if w.index == count {
			break
		}
		if fault := d.next(&w, b); fault != faultNone {
			return 0, BadRecord{fault, w}.Refusal()
		}
	}

	if len(w.src) != 0 {
		return 0, refuse(ErrInvalidRecord, "%d bytes after the last record", len(w.src))
	}
	return w.maxTimestamp, nil
}

// walk is the state of one walk over a batch's records.
type walk struct {
	src          []byte // The remaining records.
	index        int    // The index of the first remaining record.
	baseOffset   int64
	base         int64 // timestamp
	maxTimestamp int64
	least, most  int64 // timestamps allowed
	keepTime     int64 // A mask for the stored timestamp delta: 0 with log append time, all ones otherwise.
	sizeMax      int64

	// These describe the record that next refused.
	badBytes int
	badValue int64 // its offset delta or timestamp, where that is the fault
}

// newWalk starts a walk at the first record of the open batch. With log append time the records' own timestamps are discarded, so any
// is allowed. RecordBytesMax is max.decompressed.message.bytes, which applies only to a batch that arrived compressed.
func (d *Decoder) newWalk(baseOffset int64) walk {
	w := walk{src: d.records, baseOffset: baseOffset, base: d.batch.BaseTimestamp, maxTimestamp: -1, sizeMax: math.MaxInt64}
	if d.limits.LogAppendTime {
		w.least, w.most = math.MinInt64, math.MaxInt64
	} else {
		w.keepTime = -1
		w.least, w.most = d.limits.timestampRange()
	}
	if d.batch.Codec() != model.CodecNone && d.limits.RecordBytesMax > 0 {
		w.sizeMax = d.limits.RecordBytesMax
	}
	return w
}

// values is the fast path in Go, with all its state in registers. It runs where the kernel does not: on other CPUs, and for a batch of
// one record. It consumes leading records as long as they are valid and have only a value and a
// timestamp near the base; next handles all others.
//
// head reads a varint of one or two bytes. After a longer one it keeps returning positions beyond headSize, so one test of at covers all.
func (w *walk) values(b *model.Builder, count int) {
	src := w.src
	base := w.base
	maxTimestamp := w.maxTimestamp
	i := w.index
	for ; i < count && len(src) >= headSize; i++ {
		p := (*[headSize]byte)(src)
		body, at := head(p, 0)
		end := at + int(body>>1)
		timeDelta, at := head(p, at+1) // Skip the attributes, which are ignored.
		offsetDelta, at := head(p, at)
		key := p[at&(headSize-1)]
		length, at := head(p, at+1)
		// In zigzag encoding, valid lengths are even and a null key is 1. The header count follows the value.
		if at >= headSize || (body|length)&1 != 0 || key != 1 || offsetDelta != uint64(i)<<1 ||
			end > len(src) || at+int(length>>1)+1 != end || src[end-1] != 0 || int64(end) > w.sizeMax {
			break
		}

		delta := unzigzag(timeDelta)
		timestamp := base + delta
		// The last test detects an overflow of the sum.
		if timestamp < w.least || timestamp > w.most || (base^timestamp)&(delta^timestamp) < 0 {
			break
		}

		maxTimestamp = max(maxTimestamp, timestamp)
		b.AddValue(w.baseOffset+int64(i), delta&w.keepTime, src[at:end-1])
		src = src[end:] //path: decode: value runs
	}

	w.src = src
	w.index = i
	w.maxTimestamp = maxTimestamp
}

// check is like values for records that stay compressed, and so are only validated. They may have a key and headers.
func (w *walk) check(count int, keyRequired bool) {
	src := w.src
	base := w.base
	maxTimestamp := w.maxTimestamp
	i := w.index
	for ; i < count && len(src) >= headSize; i++ {
		p := (*[headSize]byte)(src)
		body, at := head(p, 0)
		end := at + int(body>>1)
		timeDelta, at := head(p, at+1)
		offsetDelta, at := head(p, at)
		key, at := head(p, at)
		// In zigzag encoding, valid lengths are even and null is 1, so halving gives the bytes of either.
		badKey := key&1 != 0 && (key != 1 || keyRequired)
		if at >= headSize || body&1 != 0 || badKey || offsetDelta != uint64(i)<<1 || end > len(src) || int64(end) > w.sizeMax {
			break
		}

		at += int(key >> 1)
		if at+2 > end { // The value's length and the header count follow.
			break
		}
		length := uint64(src[at])
		at++
		if length >= 0x80 {
			length = length&0x7f | uint64(src[at])<<7 // If the varint is longer still, this is too much for a body of two bytes' length.
			at++
		}
		at += int(length >> 1)
		if (length&1 != 0 && length != 1) || at >= end || ((at+1 != end || src[at] != 0) && !packed.HeadersFit(src[:end], at)) {
			break
		}

		delta := unzigzag(timeDelta)
		timestamp := base + delta
		if timestamp < w.least || timestamp > w.most || (base^timestamp)&(delta^timestamp) < 0 {
			break
		}
		maxTimestamp = max(maxTimestamp, timestamp)
		src = src[end:]
	}

	w.src = src
	w.index = i
	w.maxTimestamp = maxTimestamp
}

// next is the general path: it checks one record of any shape and adds it to b, unless b is nil. On a fault, w stays at the
// record. ParseRecord returns the size 0 if the record's own length is wrong, and packed.BadRecord as the delta if its fields do not
// fill that length exactly. The timestamp -1 means that the record has none, and is always allowed.
func (d *Decoder) next(w *walk, b *model.Builder) recordFault {
	i := w.index
	r := &d.record
	offsetDelta, end := packed.ParseRecord(w.src, r)
	timestamp := w.base + r.TimestampDelta
	switch {
	case end == 0:
		return faultLength
	case offsetDelta == packed.BadRecord:
		return w.refuse(faultFields, end, 0)
	case offsetDelta != int64(i):
		return w.refuse(faultOffsetDelta, end, offsetDelta)
	case int64(end) > w.sizeMax:
		return w.refuse(faultSize, end, 0)
	case r.Key == nil && d.limits.KeyRequired:
		return w.refuse(faultNoKey, end, 0)
	case (w.base^timestamp)&(r.TimestampDelta^timestamp) < 0:
		return w.refuse(faultTimestampOverflow, end, 0)
	case (timestamp < w.least || timestamp > w.most) && timestamp != -1:
		return w.refuse(faultTimestampRange, end, timestamp)
	}

	w.maxTimestamp = max(w.maxTimestamp, timestamp)
	r.TimestampDelta &= w.keepTime
	r.Offset = w.baseOffset + int64(i)
	if b != nil {
		b.Add(r)
	}
	w.src = w.src[end:] //path: decode: general
	w.index++
	return faultNone
}

func (w *walk) refuse(fault recordFault, bytes int, value int64) recordFault {
	w.badBytes, w.badValue = bytes, value
	return fault
}
