package chunkformat

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// A zstd block's sequences are coded as RFC 8878 describes in sections 3.1.1.3.2 and 4.1. Each of a sequence's three numbers is a code and
// some extra bits, and each kind of code has a table of finite state entropy.

const (
	accuracyMin = 5
	accuracyMax = 8
	// codesMax is above the highest code of any kind.
	codesMax = 64
	// lengthBias is the shortest match that zstd can express.
	lengthBias = 3
)

// lengthCodes has the code of each small length, and the number of extra bits of each code.
type lengthCodes struct {
	small [128]uint8
	extra [codesMax]uint8
	// large is what the code of any other length exceeds its number of bits by.
	large int
}

// These are written once, by their initialisers.
var (
	literalsCodes = newLengthCodes(16, 1, 1, 1, 1, 2, 2, 3, 3, 4, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16)
	matchCodes    = newLengthCodes(32, 1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16)
)

// newLengthCodes takes the number of codes without extra bits, and the extra bits of those that follow.
func newLengthCodes(exact int, extra ...uint8) (c lengthCodes) {
	copy(c.extra[exact:], extra)
	code := 0
	for length := 0; length < len(c.small); code++ {
		for range 1 << c.extra[code] {
			c.small[length] = uint8(code)
			length++
		}
	}
	c.large = code - bits.Len(uint(len(c.small)))
	return c
}

func (c *lengthCodes) of(length uint32) (code, extraBits uint8) {
	if length < uint32(len(c.small)) {
		code = c.small[length]
	} else {
		code = uint8(bits.Len32(length) + c.large)
	}
	return code, c.extra[code%codesMax]
}

// codedSequence is a sequence as it is stored.
type codedSequence struct {
	extra                               uint64
	extraBits, literals, length, offset uint8
}

// sequenceWriter holds the tables and the buffer for the sequences of a block.
type sequenceWriter struct {
	literals, lengths, offsets stateTable
	coded                      []codedSequence
}

// appendSection appends a block's section of sequences to dst.
func (w *sequenceWriter) appendSection(dst []byte, sequences []sequence) []byte {
	// A block of stepBytes has too few for the count's longest form.
	if len(sequences) >= 0x80 {
		dst = append(dst, 0x80|byte(len(sequences)>>8))
	}
	dst = append(dst, byte(len(sequences)))
	if len(sequences) == 0 {
		return dst
	}

	w.code(sequences)
	modes := len(dst)
	dst = append(dst, 0)
	for i, t := range [...]*stateTable{&w.literals, &w.offsets, &w.lengths} {
		var mode byte
		dst, mode = t.build(dst, len(sequences))
		dst[modes] |= mode << (6 - 2*i)
	}
	return w.appendBits(dst)
}

// code fills w.coded, and counts the codes.
func (w *sequenceWriter) code(sequences []sequence) {
	w.literals.counts, w.lengths.counts, w.offsets.counts = [codesMax]int32{}, [codesMax]int32{}, [codesMax]int32{}
	coded := resized(w.coded, len(sequences))
	for i, s := range sequences {
		literals, literalsBits := literalsCodes.of(s.literals)
		length, lengthBits := matchCodes.of(s.length - lengthBias)
		offset := uint8(bits.Len32(s.offset|1) - 1)
		w.literals.counts[literals%codesMax]++
		w.lengths.counts[length%codesMax]++
		w.offsets.counts[offset%codesMax]++

		extra := lowBits(uint64(s.offset), offset)<<(lengthBits&63) | lowBits(uint64(s.length-lengthBias), lengthBits)
		extra = extra<<(literalsBits&63) | lowBits(uint64(s.literals), literalsBits)
		coded[i] = codedSequence{extra, literalsBits + lengthBits + offset, literals, length, offset}
	}
	w.coded = coded
}

func lowBits(v uint64, n uint8) uint64 { return v & (1<<(n&63) - 1) }

// appendBits writes the sequences from the last to the first, since they are read from the end.
func (w *sequenceWriter) appendBits(dst []byte) []byte {
	const sequenceBytesMax = 11
	b := slices.Grow(dst, sequenceBytesMax*(len(w.coded)+2))
	last := &w.coded[len(w.coded)-1]
	literals, length, offset := w.literals.start(last.literals), w.lengths.start(last.length), w.offsets.start(last.offset)
	pending := bitQueue{at: len(dst)}.add(last.extra, last.extraBits).flush(b)

	for i := len(w.coded) - 2; i >= 0; i-- {
		s := &w.coded[i]
		pending, offset = w.offsets.step(pending, offset, s.offset)
		pending, length = w.lengths.step(pending, length, s.length)
		pending, literals = w.literals.step(pending, literals, s.literals)
		if s.extraBits > 56-3*accuracyMax {
			pending = pending.flush(b)
		}
		pending = pending.add(s.extra, s.extraBits).flush(b)
	}

	pending = w.literals.end(w.offsets.end(w.lengths.end(pending, length), offset), literals)
	return pending.add(1, 1).finish(b)
}

// bitQueue has the bits that are still to be written to a buffer from a position on, the first as the lowest. It is passed by value, so
// that it stays in registers.
type bitQueue struct {
	bits  uint64
	count uint8
	at    int
}

// add appends v, which has n bits. The queue holds 63 at most.
func (q bitQueue) add(v uint64, n uint8) bitQueue {
	return bitQueue{q.bits | v<<(q.count&63), q.count + n, q.at}
}

// flush writes all whole bytes, and overwrites eight.
func (q bitQueue) flush(b []byte) bitQueue {
	binary.LittleEndian.PutUint64(b[q.at:q.at+8:q.at+8], q.bits)
	return bitQueue{q.bits >> (q.count & 56), q.count & 7, q.at + int(q.count>>3)}
}

// finish writes the rest, and returns b up to its end.
func (q bitQueue) finish(b []byte) []byte {
	q.flush(b)
	return b[:q.at+int(q.count+7)>>3]
}

// stateTable codes one kind of code. A state lies in [1<<accuracy, 2<<accuracy).
type stateTable struct {
	counts   [codesMax]int32
	accuracy uint8
	codes    [codesMax]struct {
		// The bits that a state gives up before this code are the upper half of its sum with shed. What remains, plus first, is an
		// index of states.
		shed, first uint32
	}
	states [1 << accuracyMax]uint16 // those of each code, in order
}

// start returns a state of a code.
func (t *stateTable) start(code uint8) uint32 {
	return uint32(t.states[uint8(t.codes[code].first+uint32(t.counts[code]))])
}

// step returns the state of a code from which a reader gets to the given one, and adds the bits that it needs for that.
func (t *stateTable) step(q bitQueue, state uint32, code uint8) (bitQueue, uint32) {
	c := t.codes[code%codesMax]
	n := uint8((state + c.shed) >> 16)
	kept := state >> (n & 31)
	return q.add(uint64(state-kept<<(n&31)), n), uint32(t.states[uint8(kept+c.first)])
}

// end adds the state with which a reader begins.
func (t *stateTable) end(q bitQueue, state uint32) bitQueue {
	return q.add(lowBits(uint64(state), t.accuracy), t.accuracy)
}

// build makes the table for its counts, whose sum is total. It appends the table's description to dst, and returns the mode.
func (t *stateTable) build(dst []byte, total int) (_ []byte, mode byte) {
	const singleCode, described = 1, 2
	if only := slices.Index(t.counts[:], int32(total)); only >= 0 {
		t.accuracy = 0
		t.counts[only] = 1
		t.spread()
		return append(dst, byte(only)), singleCode
	}

	t.normalize(total)
	t.spread()
	return t.describe(dst), described
}

// normalize chooses the accuracy, and scales the counts to the number of states. No code loses its last one.
func (t *stateTable) normalize(total int) {
	// There are more states than codes in use.
	t.accuracy = uint8(min(max(bits.Len(uint(min(total, codesMax-1))), bits.Len(uint(total))-2, accuracyMin), accuracyMax))
	spare := int32(1) << t.accuracy
	for code, n := range t.counts {
		if n > 0 {
			t.counts[code] = max(1, (n<<t.accuracy+int32(total/2))/int32(total))
			spare -= t.counts[code]
		}
	}
	for spare != 0 {
		largest := &t.counts[slices.Index(t.counts[:], slices.Max(t.counts[:]))]
		change := max(spare, -(*largest+3)/4)
		*largest += change
		spare -= change
	}
}

// spread deals the states to the codes, as a reader will.
func (t *stateTable) spread() {
	size := uint32(1) << t.accuracy
	var owners [1 << accuracyMax]uint8
	var next [codesMax]uint8
	var state, dealt uint32
	for code, count := range t.counts {
		n := uint32(count)
		if n == 0 {
			continue
		}
		most := uint32(t.accuracy) + 1 - uint32(bits.Len32(n))
		t.codes[code].shed = most<<16 - n<<most
		t.codes[code].first = dealt - n
		next[code] = uint8(dealt)
		dealt += n
		for range n {
			owners[uint8(state)] = uint8(code)
			state = (state + size>>1 + size>>3 + 3) & (size - 1)
		}
	}

	for state, code := range owners[:size] {
		t.states[next[code%codesMax]] = uint16(size) + uint16(state)
		next[code%codesMax]++
	}
}

// describe appends the normalized counts. Each takes as few bits as the states that are left allow.
func (t *stateTable) describe(dst []byte) []byte {
	b := slices.Grow(dst, 2*codesMax)
	q := bitQueue{at: len(dst)}.add(uint64(t.accuracy-accuracyMin), 4)
	for code, highest := 0, uint64(1)<<t.accuracy+1; highest > 1; code++ {
		count := uint64(t.counts[code])
		v, n := count+1, uint8(bits.Len64(highest))
		switch short := 1<<n - 1 - highest; {
		case v < short:
			n--
		case v >= 1<<(n-1):
			v += short
		}
		q = q.add(v, n).flush(b)
		highest -= count

		if count == 0 {
			zeros := uint64(0)
			for ; t.counts[code+1] == 0; code++ {
				if zeros++; zeros == 3 {
					q = q.add(zeros, 2)
					zeros = 0
				}
			}
			q = q.add(zeros, 2).flush(b)
		}
	}
	return q.finish(b)
}
