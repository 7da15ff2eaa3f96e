package chunkformat

import (
	"encoding/binary"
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
	hasher  hasher
	chunk   []byte // the appends that are being added
	headers headerWriter
	// verifies says that each append is examined before it is taken apart.
	verifies bool
	// hasWhole says that the body of an append was not taken apart.
	hasWhole bool
	// sampleLeft is how many bytes of records are still to be added.
	sampleLeft int

	columns        *[columnsMax]columnWriter
	intakes        *[columnsMax]intake // of each column
	columnCount    int
	cutsLines      bool // lines of text are cut into fields, as JSON always is
	literals       table
	literalColumns []uint8 // by the index in literals
	shape          []byte
	lastShape      int // the index of the previous record's
	fusion         fusion
	line           line

	// cutsLines holds for verdictUses more chunks of the shard whose identity is verdictOf.
	verdictOf   uint32
	verdictUses int

	part    partWriter
	buffers columnBuffers

	checker *workspace
	decoded []byte
	failed  int // see FailedChecks
}

// Encode appends the stored form of whole appends to dst. It is Streams if that saves a tenth and decodes to the same bytes, and
// otherwise Plain. Only the appends' headers need be valid: a body that fails its checksum is kept as it is. Encode gives way to other
// work as it goes.
func (e *Encoder) Encode(dst, appends []byte, identity uint32) ([]byte, Method) {
	if e.part.compressor.looksRandom(appends) {
		return append(dst, appends...), Plain
	}
	defer e.trim(len(appends))

	// Nearly all appends are regular, and the check shows whether they were. So they are examined only once it has failed.
	e.verifies = false
	cuts := e.worthCutting(appends, identity)
	for _, e.verifies = range [...]bool{false, true} {
		out, ok := e.encode(dst, appends, identity, cuts)
		stored := out[len(dst):]
		dst = out[:len(dst)]
		switch {
		case !ok:
		case len(stored) > len(appends)*9/10:
			return append(dst, appends...), Plain
		case e.restores(stored, appends, identity):
			return out, Streams
		case e.verifies:
			e.failed++
		}
	}
	return append(dst, appends...), Plain
}

// FailedChecks returns how many chunks have stayed plain since its last call because they did not decode to the same bytes. Each is a
// fault of this package or of the hardware.
func (e *Encoder) FailedChecks() (chunks int) {
	chunks, e.failed = e.failed, 0
	return chunks
}

// worthCutting reports whether the first records shrink when their lines are cut into fields. Prose does not. JSON is not judged,
// since a sample has too few of its wide records to repay their columns.
func (e *Encoder) worthCutting(appends []byte, identity uint32) bool {
	if e.verdictUses > 0 && e.verdictOf == identity {
		e.verdictUses--
		return e.cutsLines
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
		if cuts && e.line.columns[0] == 0 {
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
	_, err := e.checker.decodeStreams(e.decoded, stored, identity, appends)
	e.checker.release()
	return err == nil
}

// trim drops the buffers that an unusual chunk has left too large.
func (e *Encoder) trim(chunkBytes int) {
	held := 0
	for i := range e.columns {
		held += e.columns[i].heldBytes()
	}
	if chunkBytes > 2*ChunkBytes {
		*e = Encoder{failed: e.failed}
	} else if held > columnBytesKept {
		e.columns = nil
		e.headers.producers = nil
	}
}

// encode appends the method Streams to dst. It fails as addAppends does.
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
		e.intakes = new([columnsMax]intake)
		e.hasher = newHasher()
	}
	e.columnCount = 0
	for range firstFieldColumn {
		e.newColumn(nil)
	}
	e.cutsLines = cuts
	e.line = line{}
	e.literals.reset(e.hasher)
	e.literalColumns = e.literalColumns[:0]

	w := &e.headers
	*w = headerWriter{history: history{sequences: w.sequences[:0]}, producers: &e.columns[producerColumn], counts: w.counts[:0],
		times: w.times[:0], body: w.body}
	e.hasWhole = false
	e.sampleLeft = math.MaxInt
}

// addAppends returns false at an invalid header and, unless e.verifies, at a block or a record that cannot be parsed.
func (e *Encoder) addAppends(appends []byte, identity uint32) bool {
	e.chunk = slices.Clip(appends)
	defer func() { e.chunk = nil }()

	var h model.AppendHeader
	for at := 0; at < len(appends) && e.sampleLeft > 0; at += int(h.Length) {
		if h.Parse(appends[at:], identity) != nil || int(h.Length) > len(appends)-at || !e.addAppend(&h, at) {
			return false
		}
	}
	for number := range e.columnCount {
		e.drain(uint8(number))
	}
	return true
}

// addAppend adds the append at a position of the chunk, whose header is h.
func (e *Encoder) addAppend(h *model.AppendHeader, at int) bool {
	end := at + int(h.Length)
	whole := h.Packed() || (e.verifies && !isRegular(h, e.chunk[at:end]))
	e.headers.begin(h)
	defer e.headers.finish(h, whole)

	at += model.HeaderSize
	if whole {
		number := uint8(valueColumn)
		if h.Packed() {
			number = packedColumn
		}
		e.note(number, at, end)
		e.hasWhole = true
		e.sampleLeft -= end - at
		e.part.compressor.work(end - at)
		return true
	}

	var block model.BlockHeader
	var r model.Record
	for at < end {
		if block.Parse(e.chunk[at:end]) != nil {
			return false
		}
		e.headers.addBlock(&block)
		at += model.BlockHeaderSize
		for range block.Count {
			n, err := model.ParseRecord(e.chunk[at:end], &r)
			if err != nil {
				return false
			}
			at += n
			value := at - len(r.Value)
			r.Value = r.Value[:min(len(r.Value), e.sampleLeft)]
			e.headers.addRecord(h, &r)
			e.addRecord(&r, value, h.BaseTimestamp+r.TimestampDelta)
			e.part.compressor.work(n)
			e.sampleLeft -= n
			if e.sampleLeft <= 0 {
				return true
			}
		}
	}
	return true
}

// isRegular reports whether putAppend would write the append b from its records.
func isRegular(h *model.AppendHeader, b []byte) bool {
	if h.Verify(b, h.Identity) != nil {
		return false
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
				return false
			}
			least = r.Offset + 1
			records = records[n:]
		}
		if len(records) > 0 {
			return false
		}
	}
	return true
}
