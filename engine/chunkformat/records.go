package chunkformat

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"millrace/engine/model"
	"millrace/perf"
)

// A record's shape is a byte of flags, and then the numbers of the columns whose next values, joined, are the record's value. The flags
// are those of the record's metadata, but the timestamp's bit says that there is protocol data.
const (
	shapeProtocolData = model.MetaTimestamp
	shapeFlags        = shapeProtocolData | model.MetaKey | model.MetaNullValue | model.MetaHeaders | model.MetaExpiry
)

// The flags in a block's header.
const (
	firstBlock = 1 << 0
	lastBlock  = 1 << 1
)

func uvarintBytes(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// recordBytes returns the size of a record as putRecord writes it. Any other encoding of the record is longer.
func recordBytes(r *model.Record) int {
	metadata := len(r.Headers)
	if r.TimestampDelta != 0 {
		metadata += uvarintBytes(zigzag(r.TimestampDelta))
	}
	if r.Key != nil {
		metadata += uvarintBytes(uint64(len(r.Key))) + len(r.Key)
	}
	if r.Expiry != 0 {
		metadata += 8
	}
	if metadata > 0 || r.Value == nil {
		metadata++
	}
	return model.RecordOverhead + metadata + len(r.ProtocolData) + len(r.Value)
}

// addRecord adds a record to the columns. Its value is at a position of the chunk.
func (e *Encoder) addRecord(r *model.Record, value int, timestamp int64) {
	// The key and the headers are followed by the expiry, and by the protocol data between two lengths.
	headersEnd := value - 4 - len(r.ProtocolData) - 4
	if r.Expiry != 0 {
		headersEnd -= 8
	}
	keyEnd := headersEnd - len(r.Headers)

	var flags byte
	if r.Key != nil {
		flags |= model.MetaKey
		e.note(keyColumn, keyEnd-len(r.Key), keyEnd)
	}
	if r.Headers != nil {
		flags |= model.MetaHeaders
		e.note(headersColumn, keyEnd, headersEnd)
	}
	if r.Expiry != 0 {
		flags |= model.MetaExpiry
		var lifetime [binary.MaxVarintLen64]byte
		e.columns[expiryColumn].add(binary.AppendVarint(lifetime[:0], r.Expiry-timestamp))
	}
	if r.ProtocolData != nil {
		flags |= shapeProtocolData
		e.columns[protocolColumn].add(r.ProtocolData)
	}
	if r.Value == nil {
		flags |= model.MetaNullValue
	}

	e.shape = append(e.shape[:0], flags)
	end := value + len(r.Value)
	if rest := e.addFields(value, end, r.Key); rest < end {
		e.addField(valueColumn, rest, end)
	}

	// Most records have the shape of the one before.
	if shapes := &e.columns[shapeColumn]; len(shapes.indexes) > 0 && bytes.Equal(e.shape, shapes.value(e.lastShape)) {
		shapes.indexes = append(shapes.indexes, uint32(e.lastShape))
	} else {
		e.lastShape = shapes.add(e.shape)
	}
}

// The functions that follow write to dst at a position, and return the position after what they wrote. If that does not fit, or the
// chunk is malformed, they return one beyond the end of dst, which they also pass on.

// putAppend writes the append that w.headers has entered.
func (w *workspace) putAppend(dst []byte, start int, identity uint32) int {
	be := binary.BigEndian
	r, h := &w.headers, &w.headers.header
	at := start + model.HeaderSize
	if h.Packed() {
		at = put(dst, at, w.columns[packedColumn].next())
	} else if r.whole {
		at = w.columns[valueColumn].put(dst, at)
	}

	flags := uint32(firstBlock)
	for count := r.nextBlock(); count > 0; count = r.nextBlock() {
		block := at
		at += model.BlockHeaderSize
		for i := count; i > 0 && at <= len(dst); i-- {
			at = w.putRecord(dst, at)
		}
		if at > len(dst) {
			return at
		}

		if r.blocksLeft == 0 {
			flags |= lastBlock
		}
		b := dst[block:at]
		be.PutUint32(b[4:], uint32(len(b)-model.BlockHeaderSize))
		be.PutUint32(b[8:], uint32(block-start))
		be.PutUint32(b[12:], count)
		be.PutUint32(b[16:], flags<<24)
		be.PutUint32(b, perf.UpdateCRC32C(identity, b[model.BlockSumStart:]))
		flags = 0
	}
	if at > len(dst) {
		return at
	}

	r.finish()
	h.Identity = identity
	h.Length = uint32(at - start)
	h.Put(dst[start:])
	if !r.usual && h.Parse(dst[start:], identity) != nil {
		return len(dst) + 1
	}
	return at
}

// putRecord writes the next record.
func (w *workspace) putRecord(dst []byte, start int) int {
	be := binary.BigEndian
	offset := w.headers.nextRecord()
	delta := w.headers.timestamp - w.headers.header.BaseTimestamp
	shape := w.columns[shapeColumn].next()
	w.fieldsLeft -= len(shape)
	if len(shape) == 0 || shape[0]&^shapeFlags != 0 || w.fieldsLeft < 0 || len(dst)-start < model.RecordOverhead {
		return len(dst) + 1
	}

	const metadata = 16 // its position in a record
	at := start + metadata
	flags := shape[0] &^ shapeProtocolData
	if delta != 0 {
		flags |= model.MetaTimestamp
	}
	if flags != 0 {
		dst[at] = flags
		at++
	}
	if delta != 0 {
		at = putUvarint(dst, at, zigzag(delta))
	}
	var key []byte
	if flags&model.MetaKey != 0 {
		c := w.columns[keyColumn]
		v := c.next()
		size := len(c.prefix) + len(v) + len(c.suffix)
		if at = c.putValue(dst, putUvarint(dst, at, uint64(size)), v); at > len(dst) {
			return at
		}
		key = dst[at-size : at]
	}
	if flags&model.MetaHeaders != 0 {
		at = w.columns[headersColumn].put(dst, at)
	}
	if flags&model.MetaExpiry != 0 {
		var expiry [8]byte
		lifetime, _ := binary.Varint(w.columns[expiryColumn].next())
		be.PutUint64(expiry[:], uint64(w.headers.timestamp+lifetime))
		at = put(dst, at, expiry[:])
	}

	protocol := at + 4
	at = protocol
	if shape[0]&shapeProtocolData != 0 {
		at = w.columns[protocolColumn].put(dst, at)
	}
	value := at + 4
	end := w.putFields(dst, value, shape[1:], key)
	if end > len(dst) {
		return end
	}

	be.PutUint64(dst[start:], uint64(offset))
	be.PutUint32(dst[start+8:], uint32(end-start-12))
	be.PutUint32(dst[start+12:], uint32(protocol-4-start-metadata))
	be.PutUint32(dst[protocol-4:], uint32(value-4-protocol))
	be.PutUint32(dst[value-4:], uint32(end-value))
	return end
}

// putFields writes the next value of each of the columns. Most of decoding is spent here, so it copies short strings by a fixed number
// of bytes, and overwrites some of dst beyond them.
func (w *workspace) putFields(dst []byte, at int, columns, key []byte) int {
	for _, number := range columns {
		c := w.columns[number]
		s := c.ahead[-c.left%aheadValues]
		from, size := int(s.from), uint(s.to-s.from)
		if c.left == 0 || size > wideCopyBytes || from >= c.wideBelow || at > len(dst)-wideFieldBytes {
			at = c.putField(dst, at, key)
			continue
		}

		c.left--
		out := (*[wideFieldBytes]byte)(dst[at : at+wideFieldBytes])
		value := uint(len(c.prefix)) % wideCopyBytes
		copyWide(out[:], c.head[:])
		copyWide(out[value:], c.text[from:from+wideCopyBytes])
		binary.LittleEndian.PutUint64(out[value+size:], c.tail)
		at += int(value+size) + len(c.suffix)
	}
	return at
}

// wideFieldBytes is the most that putFields touches for a short field.
const wideFieldBytes = 2*wideCopyBytes + suffixBytesMax

// putField is put for the column of a field.
func (c *column) putField(dst []byte, at int, key []byte) int {
	if c.isKey {
		return c.putValue(dst, at, key)
	}
	return c.put(dst, at)
}

// put writes the column's next value.
func (c *column) put(dst []byte, at int) int { return c.putValue(dst, at, c.next()) }

// putValue writes v between the column's prefix and suffix. Like putFields, it may overwrite some of dst beyond them.
func (c *column) putValue(dst []byte, at int, v []byte) int {
	if len(c.prefix) <= wideCopyBytes && len(v)+wideFieldBytes <= len(dst)-at {
		copyWide(dst[at:], c.head[:])
		at += len(c.prefix)
		if len(v) <= wideCopyBytes && cap(v) >= wideCopyBytes {
			copyWide(dst[at:], v[:wideCopyBytes])
		} else {
			perf.Copy(dst[at:], v)
		}
		binary.LittleEndian.PutUint64(dst[at+len(v):], c.tail)
		return at + len(v) + len(c.suffix)
	}

	if len(c.prefix)+len(v)+len(c.suffix) > len(dst)-at {
		return len(dst) + 1
	}
	at += copy(dst[at:], c.prefix)
	at += perf.Copy(dst[at:], v)
	return at + copy(dst[at:], c.suffix)
}

func put(dst []byte, at int, b []byte) int {
	if len(b) > len(dst)-at {
		return len(dst) + 1
	}
	return at + perf.Copy(dst[at:], b)
}

func putUvarint(dst []byte, at int, v uint64) int {
	for ; at < len(dst); at++ {
		if v < 0x80 {
			dst[at] = byte(v)
			return at + 1
		}
		dst[at] = byte(v) | 0x80
		v >>= 7
	}
	return len(dst) + 1
}
