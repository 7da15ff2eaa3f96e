package chunkformat

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
)

// indexedMax limits the values that a table can find again, so that a code has two bytes. Later ones are stored each time.
const indexedMax = 1<<15 - 1

// hasher makes digests. Its seeds are secret, so that nobody can choose values that collide.
type hasher struct {
	seed          maphash.Seed
	first, second uint64
}

func newHasher() hasher {
	seed := maphash.MakeSeed()
	return hasher{seed, maphash.String(seed, "first"), maphash.String(seed, "second")}
}

// digestBytes is the length up to which a value's digest takes one multiplication.
const digestBytes = 16

// digestMasks has the masks of the two words of a value of each length. It is written once, by its initialiser.
var digestMasks = func() (masks [2 * digestBytes][2]uint64) {
	for n := range masks {
		masks[n] = [2]uint64{firstBytes(n), firstBytes(n - 8)}
	}
	return masks
}()

// mix returns the digest of two words and a length. It is never 0.
func (h *hasher) mix(a, b uint64, length int) uint64 {
	high, low := bits.Mul64(a^h.first, b^h.second)
	return (high ^ low + 2*uint64(length)) | 1
}

// firstWords returns the first n bytes of b. If it has fewer, their digest is that of no value.
func firstWords(b *[digestBytes]byte, n int) (uint64, uint64, int) {
	masks := &digestMasks[n&(2*digestBytes-1)]
	return binary.LittleEndian.Uint64(b[:]) & masks[0], binary.LittleEndian.Uint64(b[8:]) & masks[1], n
}

func (h *hasher) digest(v []byte) uint64 {
	switch {
	case len(v) > digestBytes:
		return maphash.Bytes(h.seed, v) | 1
	case cap(v) >= digestBytes:
		return h.mix(firstWords((*[digestBytes]byte)(v[:digestBytes]), len(v)))
	}
	var b [digestBytes]byte
	return h.mix(firstWords(&b, copy(b[:], v)))
}

// table is a list of values that can be searched. Values count as equal if their digests are, which saves comparing them. Should two
// digests of 63 bits ever collide, the chunk fails Encode's check and stays plain.
type table struct {
	hasher
	text    []byte
	ends    []uint32
	digests []uint64 // a 0, and then those of the first values
	slots   []uint16 // a hash table with linear probing, of indexes of digests; 0 is free
}

func (t *table) reset(h hasher) {
	// Most columns have about as many values as in the chunk before.
	before := len(t.digests)
	*t = table{h, t.text[:0], t.ends[:0], append(t.digests[:0], 0), t.slots}
	t.resize(min(before, trialValues))
}

func (t *table) value(i int) []byte {
	if i == 0 {
		return t.text[:t.ends[0]]
	}
	return t.text[t.ends[i-1]:t.ends[i]]
}

// push adds a value and returns its index. intern finds neither it nor any later one.
func (t *table) push(v []byte) int {
	t.text = appendWide(t.text, v)
	t.ends = append(t.ends, uint32(len(t.text)))
	return len(t.ends) - 1
}

// intern returns the index of v, which it adds if it is not there.
func (t *table) intern(v []byte) int {
	digest := t.digest(v)
	at := t.find(digest)
	if t.slots[at] != 0 {
		return int(t.slots[at]) - 1
	}
	if n := len(t.digests); n == len(t.ends)+1 && n <= indexedMax {
		t.digests = append(t.digests, digest)
		t.slots[at] = uint16(n)
		if n*slotsPerValue > len(t.slots) {
			t.resize(2 * n)
		}
	}
	return t.push(v)
}

// lookUp is a fast path of intern for up to notedMax ranges of a chunk, each of which begins digestBytes or more before its end. It finds
// the short values that are in their first slots. The others have their bits set in the result, and any index. It has no branch that
// depends on a value, so the CPU overlaps the lookups.
func (t *table) lookUp(chunk []byte, values []span, indexes []uint32) (missed uint64) {
	indexes = indexes[:len(values)]
	for i := len(values) - 1; i >= 0; i-- {
		from, n := int(values[i].from), int(values[i].to-values[i].from)
		digest := t.mix(firstWords((*[digestBytes]byte)(chunk[from:from+digestBytes]), n))
		known := t.slots[firstSlot(digest, len(t.slots))]
		indexes[i] = uint32(known) - 1
		_, differs := bits.Sub64(0, t.digests[known]^digest, 0)
		missed = 2*missed + differs
	}
	return missed
}

// slotsPerValue keeps nearly all values in their first slot. Any other costs a mispredicted branch.
const slotsPerValue = 4

// firstSlot returns where the search for a digest begins.
func firstSlot(digest uint64, slots int) int { return int(digest>>32) & (slots - 1) }

// find returns the slot that has the digest, or else the free one for it.
func (t *table) find(digest uint64) int {
	slots := t.slots
	at := firstSlot(digest, len(slots))
	for slots[at] != 0 && t.digests[slots[at]] != digest {
		at = (at + 1) & (len(slots) - 1)
	}
	return at
}

// resize makes room for so many values, and puts those that there are into their slots.
func (t *table) resize(values int) {
	size := max(256, slotsPerValue<<bits.Len(uint(min(values, indexedMax))))
	t.slots = resized(t.slots, size)
	clear(t.slots)
	for i, digest := range t.digests[1:] {
		t.slots[t.find(digest)] = uint16(i + 1)
	}
}
