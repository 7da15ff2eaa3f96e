package chunkformat

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

const (
	// A column that has had trialValues distinct values, and hardly a repetition, no longer looks for any.
	trialValues = 512
	// notedMax is how many values a column looks up at once. Their records are then still in the CPU's cache.
	notedMax = 64
	// sampleValues is how many of a column's values decide how it is stored.
	sampleValues = 512
)

// columnWriter collects the values of a column.
type columnWriter struct {
	table
	indexes []uint32 // of each value that was added
	isKey   bool
	// These stand before and after each value.
	literal []byte
	closing string

	asKey [2]uint8 // the columns that replace this one where its value is the key, bare or in quotes
}

func (c *columnWriter) reset(h hasher) {
	c.table.reset(h)
	*c = columnWriter{table: c.table, indexes: c.indexes[:0], literal: c.literal[:0]}
}

// heldBytes returns the size of its buffers.
func (c *columnWriter) heldBytes() int {
	return cap(c.text) + cap(c.literal) + 4*(cap(c.ends)+cap(c.indexes)) + 8*cap(c.digests) + 2*cap(c.slots)
}

// repeats reports whether values are still looked up.
func (c *columnWriter) repeats() bool {
	distinct := len(c.ends)
	return distinct < trialValues || len(c.indexes)-distinct >= distinct/32
}

// add appends a value to the column, and returns its index in the table.
func (c *columnWriter) add(v []byte) (index int) {
	if c.repeats() {
		index = c.intern(v)
	} else {
		index = c.push(v)
	}
	c.indexes = append(c.indexes, uint32(index))
	return index
}

// addAll is add for up to notedMax ascending ranges of a chunk.
func (c *columnWriter) addAll(chunk []byte, values []span) {
	if len(values) == 0 {
		return
	}
	repeats := c.repeats()
	before := len(c.indexes)
	c.indexes = slices.Grow(c.indexes, len(values))[:before+len(values)]
	indexes := c.indexes[before:]
	if !repeats {
		for i, s := range values {
			indexes[i] = uint32(c.push(chunk[s.from:s.to]))
		}
		return
	}

	missed := uint64(1)<<len(values) - 1
	if last := values[len(values)-1]; last.to-last.from <= digestBytes && int(last.from)+digestBytes <= len(chunk) {
		missed = c.lookUp(chunk, values, indexes)
	}
	for ; missed != 0; missed &= missed - 1 {
		i := bits.TrailingZeros64(missed)
		indexes[i] = uint32(c.intern(chunk[values[i].from:values[i].to]))
	}
}

// columnBuffers holds the streams of one column while it is written.
type columnBuffers struct {
	prefix, suffix, low, high, lengths, shared, text []byte
	counts                                           []uint32
}

// write adds the column with the given number to a part, and returns the number of positions that its reader needs.
func (c *columnWriter) write(p *partWriter, number int, b *columnBuffers) (positions int) {
	var prefix, suffix []byte
	if number >= keyColumn {
		prefix, suffix = c.affixes()
	}
	b.prefix = append(append(b.prefix[:0], c.literal...), prefix...)
	b.suffix = append(append(b.suffix[:0], suffix...), c.closing...)
	if c.isKey {
		p.uvarint(keyKind)
	} else {
		p.uvarint(tableKind)
	}
	p.stream(b.prefix)
	p.stream(b.suffix)
	if c.isKey {
		return 0
	}

	p.uvarint(len(c.ends))
	c.encodeCodes(b)
	p.stream(b.low)
	p.stream(b.high)

	text, expanded := c.encodeTable(b, len(prefix), len(suffix))
	p.scratchBytes += expanded
	p.stream(b.lengths)
	p.stream(b.shared)
	if number == packedColumn {
		p.verbatim(text)
	} else {
		p.stream(text)
	}
	return len(c.ends) + 1
}

// affixes returns what all values begin and end with. The two do not overlap in any.
func (c *columnWriter) affixes() (prefix, suffix []byte) {
	if len(c.ends) == 0 {
		return nil, nil
	}
	prefix = c.value(0)
	for i := 1; i < len(c.ends) && len(prefix) > 0; i++ {
		prefix = prefix[:commonPrefix(prefix, c.value(i))]
	}

	// The text is read in words that end where its values do.
	last := func(end uint32) uint64 {
		if end < 8 {
			var b [8]byte
			copy(b[8-end:], c.text)
			return word(b[:], 0)
		}
		return word(c.text, int(end)-8)
	}
	first := last(c.ends[0])
	size, from := suffixBytesMax, uint32(0)
	for _, end := range c.ends {
		size = min(size, int(end-from)-len(prefix), bits.LeadingZeros64(last(end)^first)>>3)
		if size == 0 {
			break
		}
		from = end
	}
	return prefix, c.text[int(c.ends[0])-size : c.ends[0]]
}

// encodeCodes fills b.low and b.high.
func (c *columnWriter) encodeCodes(b *columnBuffers) {
	b.low, b.high = b.low[:0], b.high[:0]
	if len(c.ends) == 1 || len(c.ends) == len(c.indexes) {
		return
	}

	low := slices.Grow(b.low, len(c.indexes))[:len(c.indexes)]
	high := slices.Grow(b.high, len(c.indexes))[:len(c.indexes)]
	never := ^uint32(0)
	if c.inRuns(b) {
		never = 0
	}
	var fresh, previous, all uint32
	for i, index := range c.indexes {
		// Codes are unpredictable, so each condition only selects a value, which needs no branch.
		code, next := index+firstIndexCode, index+1
		if index == previous|never {
			code = repeatCode
		}
		if index == fresh {
			code = freshCode
		}
		fresh = max(fresh, next)
		low[i], high[i] = byte(code), byte(code>>8)
		all |= code
		previous = index
	}
	b.low, b.high = bytes.TrimRight(low, "\x00"), high[:0]
	if all>>8 != 0 {
		b.high = bytes.TrimRight(high, "\x00")
	}
}

// inRuns reports whether values follow themselves clearly more often than by chance. Otherwise repeatCode would only give each value a
// second code.
func (c *columnWriter) inRuns(b *columnBuffers) bool {
	const run = 32
	b.counts = slices.Grow(b.counts[:0], len(c.ends))[:len(c.ends)]
	clear(b.counts)
	var total, repeats, pairs int
	for at, step := 1, run*(1+len(c.indexes)/sampleValues); at < len(c.indexes); at += step {
		previous := c.indexes[at-1]
		for _, index := range c.indexes[at:min(at+run, len(c.indexes))] {
			pairs += int(b.counts[index])
			b.counts[index]++
			if index == previous {
				repeats++
			}
			previous = index
			total++
		}
	}

	byChance := 2 * pairs / total
	return repeats-byChance > (total-byChance)/8
}

// encodeTable fills b.lengths and b.shared for the values without their affixes, and returns their text. Values that mostly begin like
// the one before, as times and counters do, are stored without that beginning; expanded is then the size of the whole text.
func (c *columnWriter) encodeTable(b *columnBuffers, prefix, suffix int) (text []byte, expanded int) {
	trimmed := func(i int) []byte {
		v := c.value(i)
		return v[prefix : len(v)-suffix]
	}
	size, shared := 0, 0
	for i, step := 1, 1+8*len(c.ends)/sampleValues; i < len(c.ends); i += step {
		size += len(trimmed(i))
		shared += commonPrefix(trimmed(i-1), trimmed(i))
	}
	shares := 2*shared > size
	copies := shares || prefix+suffix > 0

	lengths, beginnings, text := b.lengths[:0], b.shared[:0], b.text[:0]
	var previous []byte
	from := 0
	for _, end := range c.ends {
		v := c.text[from+prefix : int(end)-suffix]
		from = int(end)
		lengths = binary.AppendUvarint(lengths, uint64(len(v)))
		if shares {
			n := commonPrefix(previous, v)
			beginnings = binary.AppendUvarint(beginnings, uint64(n))
			expanded += len(v)
			previous, v = v, v[n:]
		}
		if copies {
			text = appendWide(text, v)
		}
	}

	b.lengths, b.shared, b.text = lengths, beginnings, text
	if !copies {
		return c.text, 0
	}
	return text, expanded
}
