package chunkformat

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math"
	"slices"

	"millrace/engine/model"
	"millrace/perf"
)

const (
	// columnBytesKept limits the buffers that an Encoder's columns keep. Each would otherwise grow to the most that any chunk has put in it.
	columnBytesKept = 6 * ChunkBytes
	// The sample that decides whether values are cut is an eighth of the chunk, within these bounds.
	cutSampleBytesMin = 8 << 10
	cutSampleBytesMax = 48 << 10
	// verdictUsesMax is how many further chunks of the same shard a full sample decides for.
	verdictUsesMax = 7
)

// Encoder compresses chunks. The zero value is ready. It serves one goroutine at a time, and reuses its buffers.
type Encoder struct {
	seed    maphash.Seed
	headers headerWriter
	// hasWhole says that the body of an append was not taken apart.
	hasWhole bool
	// sampleLeft is how many bytes of records are still to be added.
	sampleLeft int

	columns        *[columnsMax]columnWriter
	columnCount    int
	cuts           bool // values are cut into fields
	literals       table
	literalColumns []uint8 // by the index in literals
	shape          []byte
	fusion         fusion
	line           line

	// cuts holds for verdictUses more chunks of the shard whose identity is verdictOf.
	verdictOf   uint32
	verdictUses int

	part    partWriter
	buffers columnBuffers

	checker *workspace
	decoded []byte
}

// Encode appends the stored form of whole appends to dst. It is Streams if that saves a tenth and decodes to the same bytes, and
// otherwise Plain. Only the appends' headers need be valid: a body that fails its checksum is kept as it is. Encode gives way to other
// work as it goes.
func (e *Encoder) Encode(dst, appends []byte, identity uint32) ([]byte, Method) {
	if e.part.compressor.looksRandom(appends) {
		return append(dst, appends...), Plain
	}
	defer e.trim(len(appends))

	out, ok := e.encode(dst, appends, identity, e.worthCutting(appends, identity))
	stored := out[len(dst):]
	if ok && len(stored) <= len(appends)*9/10 && e.restores(stored, appends, identity) {
		return out, Streams
	}
	return append(out[:len(dst)], appends...), Plain
}

// worthCutting reports whether the first records shrink when their values are cut into fields. Prose does not.
func (e *Encoder) worthCutting(appends []byte, identity uint32) bool {
	if e.verdictUses > 0 && e.verdictOf == identity {
		e.verdictUses--
		return e.cuts
	}
	sample := min(max(len(appends)/8, cutSampleBytesMin), cutSampleBytesMax)
	e.verdictOf = identity
	e.verdictUses = 0
	if sample == cutSampleBytesMax {
		e.verdictUses = verdictUsesMax
	}

	size := func(cuts bool) int {
		e.reset(cuts)
		e.sampleLeft = sample
		e.addAppends(appends, identity)
		if cuts && e.columnCount == firstFieldColumn {
			return math.MaxInt
		}
		e.decoded, _ = e.appendColumns(e.decoded[:0])
		return len(e.decoded)
	}
	cut := size(true)
	return cut != math.MaxInt && cut < size(false)
}

func (e *Encoder) restores(stored, appends []byte, identity uint32) bool {
	if e.checker == nil {
		e.checker = newWorkspace()
	}
	e.decoded = slices.Grow(e.decoded[:0], len(appends))[:len(appends)]
	_, err := e.checker.decodeStreams(e.decoded, stored, identity)
	e.checker.release()
	return err == nil && bytes.Equal(e.decoded, appends)
}

// trim drops the buffers that an unusual chunk has left too large.
func (e *Encoder) trim(chunkBytes int) {
	held := 0
	for i := range e.columns {
		held += e.columns[i].heldBytes()
	}
	if chunkBytes > 2*ChunkBytes {
		*e = Encoder{}
	} else if held > columnBytesKept {
		e.columns = nil
		e.headers.producers = nil
	}
}

// encode appends the method Streams to dst. It fails if a header is invalid.
func (e *Encoder) encode(dst, appends []byte, identity uint32, cuts bool) (_ []byte, ok bool) {
	e.reset(cuts)
	if !e.addAppends(appends, identity) {
		return dst, false
	}
	return e.appendStreams(dst, identity), true
}

// appendStreams completes encode once the appends are added.
func (e *Encoder) appendStreams(dst []byte, identity uint32) []byte {
	start := len(dst)
	dst = append(dst, make([]byte, preambleBytes)...)
	p := &e.part
	p.scratchBytes = 0
	positions := e.columns[producerColumn].write(p, producerColumn, &e.buffers)
	p.stream(e.headers.counts)
	p.stream(e.headers.times)
	dst, more := e.appendColumns(p.finish(dst))
	positions += more

	be := binary.BigEndian
	stored := dst[start:]
	if e.hasWhole {
		stored[flagsAt] = hasWholeFlag
	}
	be.PutUint32(stored[scratchAt:], uint32(p.scratchBytes))
	be.PutUint32(stored[positionsAt:], uint32(positions))
	be.PutUint32(stored, perf.UpdateCRC32C(identity, stored[flagsAt:]))
	return dst
}

// appendColumns appends the second part to dst, and returns the number of positions that its reader needs.
func (e *Encoder) appendColumns(dst []byte) (_ []byte, positions int) {
	e.fuse()
	for number := producerColumn + 1; number < e.columnCount; number++ {
		positions += e.columns[number].write(&e.part, number, &e.buffers)
	}
	return e.part.finish(dst), positions
}

func (e *Encoder) reset(cuts bool) {
	if e.columns == nil {
		e.columns = new([columnsMax]columnWriter)
		e.seed = maphash.MakeSeed()
	}
	e.columnCount = 0
	for range firstFieldColumn {
		e.newColumn(nil)
	}
	e.cuts = cuts
	e.line = line{}
	e.literals.reset(e.seed)
	e.literalColumns = e.literalColumns[:0]

	w := &e.headers
	*w = headerWriter{history{sequences: w.sequences[:0]}, &e.columns[producerColumn], w.counts[:0], w.times[:0]}
	e.hasWhole = false
	e.sampleLeft = math.MaxInt
}

// addAppends returns false at an invalid header.
func (e *Encoder) addAppends(appends []byte, identity uint32) bool {
	var h model.AppendHeader
	for ; len(appends) > 0 && e.sampleLeft > 0; appends = appends[h.Length:] {
		if h.Parse(appends, identity) != nil || int(h.Length) > len(appends) {
			return false
		}
		e.addAppend(&h, appends[:h.Length])
	}
	return true
}

// addAppend adds the append b, whose header is h.
func (e *Encoder) addAppend(h *model.AppendHeader, b []byte) {
	o := outlineOf(h, b)
	e.headers.add(h, o)
	b = b[model.HeaderSize:]
	if o.whole {
		number := valueColumn
		if h.Packed() {
			number = packedColumn
		}
		e.columns[number].add(b)
		e.hasWhole = true
		e.sampleLeft -= len(b)
		e.part.compressor.work(len(b))
		return
	}

	var block model.BlockHeader
	var r model.Record
	for ; len(b) > 0; b = b[block.Size():] {
		_ = block.Parse(b) // outlineOf has checked the blocks and the records
		e.headers.addBlock(&block)
		for records := b[model.BlockHeaderSize:block.Size()]; len(records) > 0; {
			n, _ := model.ParseRecord(records, &r)
			r.Value = r.Value[:min(len(r.Value), e.sampleLeft)]
			e.headers.addRecord(h, &r)
			e.addRecord(&r, h.BaseTimestamp+r.TimestampDelta)
			e.part.compressor.work(n)
			records = records[n:]
			e.sampleLeft -= n
			if e.sampleLeft <= 0 {
				return
			}
		}
	}
}

// outlineOf examines the append b. It stays whole unless putAppend would write the same bytes from its records.
func outlineOf(h *model.AppendHeader, b []byte) (o outline) {
	whole := outline{whole: true}
	if h.Packed() || h.Verify(b, h.Identity) != nil {
		return whole
	}

	var block model.BlockHeader
	var r model.Record
	least := h.BaseOffset
	for b = b[model.HeaderSize:]; len(b) > 0; b = b[block.Size():] {
		_ = block.Parse(b)
		records := b[model.BlockHeaderSize:block.Size()]
		for range block.Count {
			n, err := model.ParseRecord(records, &r)
			if err != nil || n != recordBytes(&r) || r.Offset < least || r.Offset > h.LastOffset {
				return whole
			}
			if least == h.BaseOffset {
				o.firstDelta = r.TimestampDelta
			}
			o.largestDelta = max(o.largestDelta, r.TimestampDelta)
			least = r.Offset + 1
			records = records[n:]
		}
		if len(records) > 0 {
			return whole
		}
	}
	return o
}
