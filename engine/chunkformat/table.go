package chunkformat

import (
	"encoding/binary"
	"hash/maphash"
	"slices"
)

// indexedMax limits the values that a table can find again, so that a code has two bytes. Later ones are stored each time.
const indexedMax = 1<<15 - 1

// table is a list of values that can be searched. Values count as equal if their digests are, which saves comparing them. Should two
// hashes of 63 bits with a secret seed ever collide, the chunk fails Encode's check and stays plain.
type table struct {
	text    []byte
	ends    []uint32
	digests []uint64 // of the first values
	slots   []uint16 // a hash table with linear probing, of indexes plus one
	seed    maphash.Seed
	factor  uint64 // spreads digests over the slots; odd, and as secret as the seed
}

func (t *table) reset(seed maphash.Seed) {
	*t = table{t.text[:0], t.ends[:0], t.digests[:0], t.slots[:0], seed, maphash.String(seed, "factor") | 1}
}

func (t *table) value(i int) []byte {
	if i == 0 {
		return t.text[:t.ends[0]]
	}
	return t.text[t.ends[i-1]:t.ends[i]]
}

// push adds a value and returns its index. intern finds neither it nor any later one.
func (t *table) push(v []byte) int {
	t.text = append(t.text, v...)
	t.ends = append(t.ends, uint32(len(t.text)))
	return len(t.ends) - 1
}

// intern returns the index of v, which it adds if it is not there.
func (t *table) intern(v []byte) int {
	// A short value is its own digest, below a bit that marks its length.
	var digest uint64
	switch mark := uint64(1) << (8 * len(v) & 63); {
	case len(v) >= 8:
		digest = maphash.Bytes(t.seed, v) | 1<<63
	case cap(v) >= 8:
		digest = binary.LittleEndian.Uint64(v[:8])&(mark-1) | mark
	default:
		digest = mark
		for i, b := range v {
			digest |= uint64(b) << (8 * i)
		}
	}

	if 4*len(t.digests) >= len(t.slots) {
		t.grow()
	}
	at := t.find(digest)
	if t.slots[at] != 0 {
		return int(t.slots[at]) - 1
	}
	if len(t.digests) == len(t.ends) && len(t.ends) < indexedMax {
		t.digests = append(t.digests, digest)
		t.slots[at] = uint16(len(t.digests))
	}
	return t.push(v)
}

// find returns the slot that has the digest, or else the free one for it.
func (t *table) find(digest uint64) int {
	slots := t.slots
	at := int(digest * t.factor >> 32 * uint64(len(slots)) >> 32)
	for slots[at] != 0 && t.digests[slots[at]-1] != digest {
		at = (at + 1) & (len(slots) - 1)
	}
	return at
}

func (t *table) grow() {
	size := max(256, 4*len(t.slots))
	t.slots = slices.Grow(t.slots[:0], size)[:size]
	clear(t.slots)
	for i, digest := range t.digests {
		t.slots[t.find(digest)] = uint16(i + 1)
	}
}
