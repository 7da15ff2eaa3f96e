package filter

import (
	"encoding/binary"
	"slices"
)

// block holds a run of sorted names and their values. The names are front coded: an entry is the length of the prefix that its
// name shares with the one before, the length of the rest, the length of the value, the rest of the name, and the value.
type block struct {
	entries []byte
	terms   bloom
}

// entry is a parsed entry of a block. It refers to the block's bytes.
type entry struct {
	shared        int
	suffix, value []byte
	end           int // The position of the next entry.
}

// place is where a name is, or belongs, in a block.
type place struct {
	at            int // The position of the first entry whose name is not less.
	before, after int // The lengths of the prefixes that the name shares with the entry before that one, and with that one.
	found         bool
}

func appendEntry(dst []byte, shared int, suffix, value []byte) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(shared)), uint64(len(suffix)))
	return append(append(append(dst, byte(len(value))), suffix...), value...)
}

// head parses the lengths of the entry at a position, and returns them with the position of its suffix.
func (b *block) head(at int) (shared, suffixBytes, valueBytes, suffixAt int) {
	if h := b.entries[at : at+3]; h[0]|h[1] < 0x80 {
		return int(h[0]), int(h[1]), int(h[2]), at + 3
	}
	first, n := binary.Uvarint(b.entries[at:])
	second, m := binary.Uvarint(b.entries[at+n:])
	return int(first), int(second), int(b.entries[at+n+m]), at + n + m + 1
}

func (b *block) entry(at int) entry {
	shared, suffixBytes, valueBytes, at := b.head(at)
	valueAt := at + suffixBytes
	return entry{shared, b.entries[at:valueAt], b.entries[valueAt : valueAt+valueBytes], valueAt + valueBytes}
}

func commonPrefix(a, b []byte) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// seek finds a name's place without decoding the names. An entry that shares more with its predecessor than the name does is
// less than the name, like that predecessor, and one that shares less is greater.
func (b *block) seek(name []byte) (p place) {
	for p.at < len(b.entries) {
		shared, suffixBytes, valueBytes, at := b.head(p.at)
		if shared < p.before {
			p.after = shared
			return p
		}
		if shared == p.before {
			suffix, rest := b.entries[at:at+suffixBytes], name[shared:]
			n := commonPrefix(suffix, rest)
			if n == len(rest) || n < len(suffix) && suffix[n] > rest[n] {
				p.after, p.found = shared+n, n == len(rest) && n == len(suffix)
				return p
			}
			p.before += n
		}
		p.at = at + suffixBytes + valueBytes
	}
	return p
}

// splice replaces a range of the entries. The allocation stays close to their size, whereas append would double it.
func (b *block) splice(from, to int, with []byte) {
	size := len(b.entries) - (to - from) + len(with)
	if size <= cap(b.entries) && size >= cap(b.entries)*3/4 {
		b.entries = slices.Replace(b.entries, from, to, with...)
	} else {
		b.entries = slices.Concat(b.entries[:from], with, b.entries[to:])
	}
}

// each visits the entries in order, until visit returns false. It decodes their names into *name.
func (b *block) each(name *[]byte, visit func(at int, value []byte) bool) {
	for at := 0; at < len(b.entries); {
		e := b.entry(at)
		*name = append((*name)[:e.shared], e.suffix...)
		if !visit(at, e.value) {
			return
		}
		at = e.end
	}
}

// bytes returns the memory of the block, including its part of the tree that holds it.
func (b *block) bytes() int {
	const overhead = 144
	return overhead + cap(b.entries) + 8*cap(b.terms.words)
}
