package rewrite

import (
	"hash/maphash"
	"math/bits"
)

// keyMap maps each key to its last offset. It stores only a 128-bit hash of the key, under two seeds that are chosen at random
// for each map, so colliding keys cannot be crafted. Among n keys, two collide with probability n^2/2^129: for 2.5 million
// keys, less than one in 10^25. A collision would lose the older record.
type keyMap struct {
	high, low maphash.Seed
	slots     []keySlot
	count     int
	bytesMax  int64
	// last is a bitmap of the offsets [bitmapFrom, end). A bit is set if that record is the last of its key.
	last            []uint64
	bitmapFrom, end int64
	// hasTombstones is whether any record that was put is a tombstone.
	hasTombstones bool
}

// keyHash is the 128-bit hash that stands for a key.
type keyHash struct{ high, low uint64 }

// keySlot is an entry of the hash table, which uses open addressing with linear probing.
type keySlot struct {
	high, low uint64
	next      int64 // the offset plus one; 0 in a free slot
}

const (
	KeySlotSize   = int64(3 * 8)
	KeySlotsMin   = 4
	keySlotsFirst = 1 << 10
	keyLoadTenths = 8 // the maximum load factor
)

// newKeyMap returns a map that stays within bytesMax, even while it grows.
func newKeyMap(bytesMax int64) *keyMap {
	size := min(keySlotsFirst, max(bytesMax/KeySlotSize, KeySlotsMin))
	return &keyMap{high: maphash.MakeSeed(), low: maphash.MakeSeed(), slots: make([]keySlot, size), bytesMax: bytesMax}
}

// bytes returns the memory in use.
func (m *keyMap) bytes() int64 { return int64(len(m.slots))*KeySlotSize + int64(len(m.last))*8 }

// hash returns the hash under which the map keeps a key.
func (m *keyMap) hash(key []byte) keyHash {
	return keyHash{high: maphash.Bytes(m.high, key), low: maphash.Bytes(m.low, key)}
}

// touch prefetches the records' slots, so that their cache misses overlap. The result only keeps the compiler from
// removing the loads.
func (m *keyMap) touch(records []judgedRecord) (sum int64) {
	n := uint64(len(m.slots))
	for i := range records {
		at, _ := bits.Mul64(records[i].hash.high, n)
		slot := &m.slots[at]
		sum += int64(slot.high) + slot.next // a slot may span two cache lines
	}
	return sum
}

// put records offset as the last of a key. It returns false if the key is new and the map is full.
func (m *keyMap) put(key keyHash, offset int64) bool {
	high, low := key.high, key.low
	slot := m.find(high, low)
	if slot.next == 0 {
		if (m.count+1)*10 > len(m.slots)*keyLoadTenths {
			if !m.grow() {
				return false
			}
			slot = m.find(high, low)
		}
		slot.high, slot.low = high, low
		m.count++
	}

	slot.next = offset + 1
	return true
}

// get returns the last offset of a key, or -1 if it is not in the map.
func (m *keyMap) get(key keyHash) int64 { return m.find(key.high, key.low).next - 1 }

// buildBitmap builds, if memory allows, a bitmap of the offsets in [from, end) that are the last of their key. The copy pass
// reads the bitmap sequentially, which avoids a cache miss per key.
func (m *keyMap) buildBitmap(from, end int64) {
	m.bitmapFrom, m.end = end, end
	words := (end - from + 63) / 64
	if words > (m.bytesMax-m.bytes())/8 {
		return
	}

	m.bitmapFrom = from
	m.last = make([]uint64, words)
	for i := range m.slots {
		if next := m.slots[i].next; next != 0 {
			at := uint64(next - 1 - from)
			m.last[at/64] |= 1 << (at % 64)
		}
	}
}

// replaced reports whether the bitmap covers offset and shows that a later record has the same key.
func (m *keyMap) replaced(offset int64) bool {
	at := uint64(offset - m.bitmapFrom) // An offset below the bitmap wraps around, and fails the range check too.
	return at < uint64(m.end-m.bitmapFrom) && (m.last[at/64]>>(at%64))&1 == 0
}

// survivors counts the records at the offsets [from, to) that are the last of their key, if the bitmap covers them all.
func (m *keyMap) survivors(from, to int64) (count int, known bool) {
	if from < m.bitmapFrom || to > m.end {
		return 0, false
	}

	for at, end := from-m.bitmapFrom, to-m.bitmapFrom; at < end; {
		n := min(64-at%64, end-at)
		count += bits.OnesCount64(m.last[at/64] >> (at % 64) << (64 - n))
		at += n
	}
	return count, true
}

// find returns the slot of a key, or the free slot where it would be inserted.
func (m *keyMap) find(high, low uint64) *keySlot {
	at, _ := bits.Mul64(high, uint64(len(m.slots))) // This scales the hash to a slot without a division.
	for {
		slot := &m.slots[at]
		if slot.next == 0 || (slot.high == high && slot.low == low) {
			return slot
		}
		at++
		if at == uint64(len(m.slots)) {
			at = 0
		}
	}
}

// grow doubles the table, or enlarges it as far as the memory limit allows while both tables exist.
// It returns false if the table cannot grow by at least a quarter.
func (m *keyMap) grow() bool {
	n := int64(len(m.slots))
	size := min(2*n, m.bytesMax/KeySlotSize-n)
	if size < n+n/4 {
		return false
	}

	old := m.slots
	m.slots = make([]keySlot, size)
	for i := range old {
		if s := &old[i]; s.next != 0 {
			*m.find(s.high, s.low) = *s
		}
	}
	return true
}
