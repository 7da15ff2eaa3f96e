package recordbatch

import (
	"encoding/binary"

	"millrace/engine/model"
)

// The encoder's fast paths in Go, for CPUs without the kernels and for blocks that are verified while they are copied. Such a block
// is in e.fused, and its values are copied by e.copier, which checksums them on the way.
//
// The paths take only records whose numbers all fit varints of one or two bytes, which short encodes. Zigzag encoding doubles a
// non-negative number, so those must be below shortMax/2. The limits on a value's length leave room for the other fields, so that the
// record's own length fits too. model.ParseValue and model.ParseKeyed return n == 0 for a record of another shape or with a longer
// timestamp delta. e.keepTime is a mask that clears that delta under log append time.

// values encodes leading stored records to out[at:] as long as they have only a value, of 1 to about 8,000 bytes, fit, and are in the
// range to serve; encoding.record handles all others. It returns the new position in out and the remaining records. The fields before
// a value are assembled in a register and written in two stores, of at most seven and three bytes.
func (e *encoding) values(out []byte, at int, records []byte) (end int, rest []byte) {
	le := binary.LittleEndian
	base := e.base
	span := e.shortSpan()

	// The loop works on local copies, which stay in registers.
	maxDelta := e.maxDelta
	lastDelta := e.lastDelta
	count := e.records
	keepTime := e.keepTime

	for len(records) > 0 {
		offset, timestampDelta, value, n := model.ParseValue(records)
		delta := uint64(offset - base)
		if n == 0 || delta >= span || uint(len(value)-1) >= shortMax/2-32 {
			break
		}

		timestampDelta &= keepTime
		t, timeBits := short(zigzag(timestampDelta))
		o, offsetBits := short(delta << 1)
		v, valueBits := short(uint64(len(value)) << 1)
		body := 3 + int(timeBits+offsetBits+valueBits)/8 + len(value)
		w, bits := short(uint64(body) << 1)
		size := int(bits/8) + body
		if at+size > len(out) {
			break
		}

		d := out[at : at+size]
		bits += 8 // attributes
		w |= t << (bits & 63)
		bits += timeBits
		w |= o << (bits & 63)
		le.PutUint64(d, w)                                    //path: encode: value runs
		le.PutUint32(d[(bits+offsetBits)/8:], uint32(v<<8|1)) // null key, length of the value
		if e.fused == nil {
			copy(d[size-1-len(value):], value)
		} else {
			e.copier.Copy(out, at+size-1-len(value), e.fused, len(e.fused)-len(records)+n-len(value), len(value))
		}
		d[size-1] = 0 // headers

		maxDelta = max(maxDelta, timestampDelta)
		lastDelta = int64(delta)
		at += size
		count++
		records = records[n:]
	}

	e.maxDelta = maxDelta
	e.lastDelta = lastDelta
	e.records = count
	return at, records
}

// keyed is like values for records that also have a key of under 64 bytes.
func (e *encoding) keyed(out []byte, at int, records []byte) (end int, rest []byte) {
	base := e.base
	span := e.shortSpan()

	maxDelta := e.maxDelta
	lastDelta := e.lastDelta
	count := e.records
	keepTime := e.keepTime

	for len(records) > 0 {
		offset, timestampDelta, key, value, n := model.ParseKeyed(records)
		delta := uint64(offset - base)
		if n == 0 || delta >= span || uint(len(value)-1) >= shortMax/2-96 {
			break
		}

		timestampDelta &= keepTime
		t, timeBits := short(zigzag(timestampDelta))
		o, offsetBits := short(delta << 1)
		v, valueBits := short(uint64(len(value)) << 1)
		body := 3 + int(timeBits+offsetBits+valueBits)/8 + len(key) + len(value)
		w, bits := short(uint64(body) << 1)
		size := int(bits/8) + body
		if at+size > len(out) {
			break
		}

		d := out[at : at+size]
		bits += 8 // attributes
		w |= t << (bits & 63)
		bits += timeBits
		w |= o << (bits & 63)
		bits += offsetBits
		binary.LittleEndian.PutUint64(d, w|uint64(len(key))<<1<<(bits&63))
		i := int(bits/8) + 1
		i += copy(d[i:], key) //path: encode: keyed runs
		binary.LittleEndian.PutUint16(d[i:], uint16(v))
		e.copyValue(out, at+size-1-len(value), value, len(records)-n)
		d[size-1] = 0 // headers

		maxDelta = max(maxDelta, timestampDelta)
		lastDelta = int64(delta)
		at += size
		count++
		records = records[n:]
	}

	e.maxDelta = maxDelta
	e.lastDelta = lastDelta
	e.records = count
	return at, records
}

// shortSpan returns the exclusive limit of the offset deltas that are to be served and fit in two bytes.
func (e *encoding) shortSpan() uint64 {
	return uint64(min(min(e.in.UpTo, e.in.Header.LastOffset+1)-e.base, shortMax/2))
}
