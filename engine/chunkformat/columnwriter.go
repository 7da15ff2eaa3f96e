package chunkformat

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"slices"
)

// A column that has had trialValues distinct values, and hardly a repetition, no longer looks for any.
const trialValues = 1024

// columnWriter collects the values of a column.
type columnWriter struct {
	table
	indexes []uint32 // of each value that was added
	isKey   bool
	// These stand before and after each value.
	literal []byte
	closing string

	follower uint8    // the column that came after this one last time
	asKey    [2]uint8 // the columns that replace this one where its value is the key, bare or in quotes
}

func (c *columnWriter) reset(seed maphash.Seed) {
	c.table.reset(seed)
	*c = columnWriter{table: c.table, indexes: c.indexes[:0], literal: c.literal[:0]}
}

// heldBytes returns the size of its buffers.
func (c *columnWriter) heldBytes() int {
	return cap(c.text) + cap(c.literal) + 4*(cap(c.ends)+cap(c.indexes)) + 8*cap(c.digests) + 2*cap(c.slots)
}

// add appends a value to the column, and returns its index in the table.
func (c *columnWriter) add(v []byte) (index int) {
	if distinct := len(c.ends); distinct >= trialValues && len(c.indexes)-distinct < distinct/32 {
		index = c.push(v)
	} else {
		index = c.intern(v)
	}
	c.indexes = append(c.indexes, uint32(index))
	return index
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

	suffix = c.value(0)[len(prefix):]
	suffix = suffix[max(0, len(suffix)-suffixBytesMax):]
	for i := 1; i < len(c.ends) && len(suffix) > 0; i++ {
		for rest := c.value(i)[len(prefix):]; !bytes.HasSuffix(rest, suffix); {
			suffix = suffix[1:]
		}
	}
	return prefix, suffix
}

func commonPrefix(a, b []byte) (n int) {
	le := binary.LittleEndian
	most := min(len(a), len(b))
	for ; n+8 <= most; n += 8 {
		if differ := le.Uint64(a[n:]) ^ le.Uint64(b[n:]); differ != 0 {
			return n + bits.TrailingZeros64(differ)/8
		}
	}
	for n < most && a[n] == b[n] {
		n++
	}
	return n
}

// encodeCodes fills b.low and b.high.
func (c *columnWriter) encodeCodes(b *columnBuffers) {
	b.low, b.high = b.low[:0], b.high[:0]
	if len(c.ends) == 1 || len(c.ends) == len(c.indexes) {
		return
	}

	b.low = slices.Grow(b.low, len(c.indexes))[:len(c.indexes)]
	b.high = slices.Grow(b.high, len(c.indexes))[:len(c.indexes)]
	inRuns := c.inRuns(b)
	var fresh, previous uint32
	for i, index := range c.indexes {
		code := index + firstIndexCode
		if index == fresh {
			code = freshCode
			fresh++
		} else if index == previous && inRuns {
			code = repeatCode
		}
		b.low[i], b.high[i] = byte(code), byte(code>>8)
		previous = index
	}
	b.low = bytes.TrimRight(b.low, "\x00")
	b.high = bytes.TrimRight(b.high, "\x00")
}

// inRuns reports whether values follow themselves clearly more often than by chance. Otherwise repeatCode would only give each value a
// second code.
func (c *columnWriter) inRuns(b *columnBuffers) bool {
	b.counts = slices.Grow(b.counts[:0], len(c.ends))[:len(c.ends)]
	clear(b.counts)
	repeats := 0
	for i, index := range c.indexes {
		b.counts[index]++
		if i > 0 && index == c.indexes[i-1] {
			repeats++
		}
	}

	byChance := 0
	for _, n := range b.counts {
		byChance += int(n) * int(n)
	}
	byChance /= len(c.indexes)
	return repeats-byChance > (len(c.indexes)-byChance)/8
}

// encodeTable fills b.lengths and b.shared for the values without their affixes, and returns their text. Values that mostly begin like
// the one before, as times and counters do, are stored without that beginning; expanded is then the size of the whole text.
func (c *columnWriter) encodeTable(b *columnBuffers, prefix, suffix int) (text []byte, expanded int) {
	trimmed := func(i int) []byte {
		v := c.value(i)
		return v[prefix : len(v)-suffix]
	}

	b.lengths, b.shared = b.lengths[:0], b.shared[:0]
	var previous []byte
	size, shared := 0, 0
	for i := range c.ends {
		v := trimmed(i)
		n := commonPrefix(previous, v)
		b.lengths = binary.AppendUvarint(b.lengths, uint64(len(v)))
		b.shared = binary.AppendUvarint(b.shared, uint64(n))
		size += len(v)
		shared += n
		previous = v
	}
	if 2*shared <= size {
		b.shared = b.shared[:0]
		if prefix+suffix == 0 {
			return c.text, 0
		}
	} else {
		expanded = size
	}

	b.text = b.text[:0]
	skip := cursor{b: b.shared}
	for i := range c.ends {
		v := trimmed(i)
		if !skip.done() {
			v = v[skip.uvarint():]
		}
		b.text = append(b.text, v...)
	}
	return b.text, expanded
}
