package chunkformat

import (
	"math/bits"
	"slices"
)

const (
	// matchBytesMin and matchBytesMax bound the length from which a repetition is used.
	matchBytesMin = 6
	matchBytesMax = 24
	// A slot has the low bits of a position, which limit the offsets, above tagBits further bits of the hash.
	tagBits     = 8
	slotBitsMax = 15
	// The search takes steps of one more byte after each 1<<hasteShift bytes without a match.
	hasteShift = 6
	// repeatedOffset is how a sequence with literals says that its offset is the one before. Any other offset is stored plus offsetBias.
	repeatedOffset = 1
	offsetBias     = 3
)

// sequence is some literals, and then a copy of earlier bytes.
type sequence struct{ literals, length, offset uint32 }

// matcher finds the repetitions in a stream, one block after the other. It takes the first that it meets, if that is long enough.
type matcher struct {
	slots     []uint32 // where the bytes with each hash were last seen
	lengthMin int
	offset    int // of the last match

	// These describe the last block.
	sequences []sequence
	literals  []byte
}

// begin starts a stream of so many bytes.
func (m *matcher) begin(size, lengthMin int) {
	slots := 1 << min(bits.Len(uint(size/2)), slotBitsMax)
	m.slots = resized(m.slots, slots)
	clear(m.slots)
	m.lengthMin = min(max(lengthMin, matchBytesMin), matchBytesMax)
	m.offset = 1
}

// split fills sequences and literals for the block b[from:].
func (m *matcher) split(b []byte, from int) {
	m.sequences = m.sequences[:0]
	m.literals = slices.Grow(m.literals[:0], len(b)-from+wideCopyBytes)
	for at := max(from, 1); ; {
		found, offset := m.search(b, at, from)
		if offset == 0 {
			break
		}

		// Most matches are short, so the words on both sides of their beginning mostly tell all.
		start, end := found, found
		if before := found - offset; before >= 8 && found+16 <= len(b) {
			these, those := (*[24]byte)(b[found-8:found+16]), (*[24]byte)(b[before-8:before+16])
			start -= min(bits.LeadingZeros64(word(these[:], 0)^word(those[:], 0))>>3, found-from)
			same := firstMarked(word(these[:], 8) ^ word(those[:], 8))
			end += same + same>>3*firstMarked(word(these[:], 16)^word(those[:], 16))
			if end == found+16 {
				end += commonPrefix(b[end:], b[end-offset:])
			}
		} else {
			end += commonPrefix(b[found:], b[before:])
		}

		stored, lengthMin := offset+offsetBias, m.lengthMin
		if offset == m.offset && start > from {
			stored, lengthMin = repeatedOffset, lengthMin/2
		}
		if end-start < lengthMin {
			at = max(found+1, end-4)
			continue
		}

		m.sequences = append(m.sequences, sequence{uint32(start - from), uint32(end - start), uint32(stored)})
		m.literals = appendWide(m.literals, b[from:start])
		m.offset = offset
		at, from = end, end
	}
	m.literals = append(m.literals, b[from:]...)
}

// search returns the first position from at on whose bytes seem to have occurred before, and how far back. That is 0 if there is none.
// The last match has ended at since.
func (m *matcher) search(b []byte, at, since int) (found, offset int) {
	slots, last := m.slots, m.offset
	if len(slots) == 0 {
		return 0, 0
	}
	factor := uint64(spread) << (64 - 8*min(m.lengthMin, 8)) // It leaves out the bytes beyond the shortest match.
	b = b[:len(b):len(b)]
	for ; at >= 0 && at <= len(b)-8; at += 1 + (at-since)>>hasteShift {
		w := word(b, at)
		hash := int(w * factor >> (64 - slotBitsMax - tagBits))
		entry := uint32(at<<tagBits | hash&(1<<tagBits-1))
		slot := &slots[hash>>tagBits&(len(slots)-1)]
		distance := entry - *slot
		*slot = entry

		// Records that resemble each other differ in a field, and then go on alike.
		if (w^word(b, at-last))>>8<<24 == 0 {
			return at + 1, last
		}
		if uint8(distance) == 0 && distance != 0 {
			return at, int(distance >> tagBits)
		}
	}
	return 0, 0
}
