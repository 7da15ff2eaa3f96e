package chunkformat

import "encoding/binary"

// The columns that every chunk has. Those of fields follow.
const (
	producerColumn = iota // see appendProducer
	shapeColumn
	expiryColumn
	packedColumn // the bodies of packed appends
	keyColumn    // this one and all after it may have a prefix and a suffix
	headersColumn
	protocolColumn
	valueColumn // values that are not cut, and the blocks of appends that are kept whole
	firstFieldColumn

	columnsMax = 256
)

// The kinds of columns.
const (
	tableKind = 0
	keyKind   = 1 // it has no table: its value is the record's key
)

// A code selects a value of a column's table. Any other code is firstIndexCode plus the value's index.
const (
	freshCode      = 0 // the first value that this code has not selected yet
	repeatCode     = 1 // the same as last time
	firstIndexCode = 2
)

// suffixBytesMax lets a suffix be written as one word.
const suffixBytesMax = 8

// aheadValues is how many values a column finds at once.
const aheadValues = 64

// span is a range of a column's text.
type span struct{ from, to uint32 }

// column reads a column. It never fails: beyond its codes every code is freshCode, and beyond its table every value is the last.
type column struct {
	ahead [aheadValues]span
	left  uint // counts the last elements of ahead that are unread

	low, high []byte // the bytes of the codes
	read      int    // counts the codes
	fresh     int
	index     int      // of the latest value
	positions []uint32 // where in text each value begins, and the last one ends
	text      []byte

	isKey          bool
	prefix, suffix []byte
	// These are copies of the prefix's beginning and of the suffix, for putFields.
	head [wideCopyBytes]byte
	tail uint64
	// wideBelow bounds the positions of text from which wideCopyBytes can be read. It is 0 if the prefix is too long for putFields.
	wideBelow int
}

// load reads the column from its part.
func (c *column) load(p *partReader) {
	kind := p.directory.uvarint()
	*c = column{isKey: kind == keyKind}
	c.prefix = p.stream()
	c.suffix = p.stream()
	if kind > keyKind || len(c.suffix) > suffixBytesMax {
		p.payload.fail()
	}

	var tail [suffixBytesMax]byte
	copy(tail[:], c.suffix)
	c.tail = binary.LittleEndian.Uint64(tail[:])
	copy(c.head[:], c.prefix)
	if kind != tableKind {
		return
	}

	count := p.directory.uvarint()
	c.low = p.stream()
	c.high = p.stream()
	lengths := cursor{b: p.stream()}
	shared := cursor{b: p.stream()}
	c.text = p.stream()
	if count == 0 {
		return
	}
	if count >= uint64(len(p.positions)) {
		p.payload.fail()
		return
	}

	c.positions = p.positions[:count+1]
	p.positions = p.positions[count+1:]
	var end, all uint64
	c.positions[0] = 0
	for i := range c.positions[1:] {
		length := lengths.uvarint()
		all |= length
		end += length
		c.positions[i+1] = uint32(end)
	}
	if lengths.failed || (all|end)>>31 != 0 {
		p.payload.fail()
		return
	}

	if !shared.done() {
		c.text = c.expand(p.room(end), &shared)
	}
	if uint64(len(c.text)) != end {
		p.payload.fail()
	}
	if len(c.prefix) < wideCopyBytes {
		c.wideBelow = cap(c.text) - wideCopyBytes
	}
}

// expand restores the text of a table whose values are stored without the bytes that they share with the beginning of the one before.
// It returns dst, or nil if the column is malformed.
func (c *column) expand(dst []byte, shared *cursor) []byte {
	if len(dst) != int(c.positions[len(c.positions)-1]) {
		return nil
	}
	rest := c.text
	previous := 0
	for i, end := range c.positions[1:] {
		at := int(c.positions[i])
		n := shared.uvarint()
		own := int(end) - at - int(n)
		if n > uint64(at-previous) || own < 0 || own > len(rest) {
			return nil
		}
		copy(dst[at:], dst[previous:][:n])
		copy(dst[at+int(n):], rest[:own])
		rest = rest[own:]
		previous = at
	}
	return dst
}

// next returns the next value, without the prefix and the suffix.
func (c *column) next() []byte {
	if c.left == 0 {
		c.resolve()
	}
	return c.take()
}

// take is next for a column that has values ahead.
func (c *column) take() []byte {
	c.left--
	s := c.ahead[^c.left%aheadValues]
	return c.text[s.from:s.to]
}

// latest returns the position in text of the latest value.
func (c *column) latest() int { return int(c.ahead[^c.left%aheadValues].from) }

// resolve finds the next aheadValues values. Doing that for many at once keeps its state in registers, and out of the loop over fields.
func (c *column) resolve() {
	c.left = aheadValues
	positions := c.positions
	last := len(positions) - 2
	if last < 0 || (last == 0 && c.read > 0) {
		return
	}

	var low, high [aheadValues]byte
	copy(low[:], c.low[min(c.read, len(c.low)):])
	copy(high[:], c.high[min(c.read, len(c.high)):])
	hasCodes := c.read < max(len(c.low), len(c.high))
	c.read += aheadValues
	if !hasCodes && c.fresh+aheadValues <= last {
		run := (*[aheadValues + 1]uint32)(positions[c.fresh:])
		for i := range c.ahead {
			c.ahead[i] = span{run[i], run[i+1]}
		}
		c.fresh += aheadValues
		return
	}

	fresh, index := c.fresh, c.index
	for i := range c.ahead {
		// Codes are unpredictable, so the index is selected without a branch.
		code := int(low[i]) | int(high[i])<<8
		isFresh := (code - repeatCode) >> 63
		isSpecial := (code - firstIndexCode) >> 63
		index = (code-firstIndexCode)&^isSpecial | fresh&isFresh | index&(isSpecial^isFresh)
		fresh -= isFresh
		if index > last {
			index = last
		}
		c.ahead[i] = span{positions[index], positions[index+1]}
	}
	c.fresh, c.index = fresh, index
}
