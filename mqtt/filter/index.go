package filter

import (
	"bytes"
	"slices"

	"github.com/RaduBerinde/btreemap"
)

// blockBytesMax is the size at which a block is split. A lookup scans one block, and a search tests the filter of each.
const blockBytesMax = 8 << 10

// Index finds the names that match a filter, and holds a value of up to 255 bytes for each name. It keeps the names sorted and
// front coded in blocks, so that a name costs little more than what sets it apart from its neighbour. A search reads only the
// blocks within the filter's Prefix, and of those only the ones whose Bloom filter has all of its terms.
type Index struct {
	// blocks has each block under a key that is greater than all names of the blocks before it, and not greater than its own.
	// The first key is empty.
	blocks *btreemap.BTreeMap[[]byte, *block]
	names  int
	bytes  int

	// Scratch space.
	terms         []uint32
	name, encoded []byte
}

// NewIndex returns an empty Index.
func NewIndex() *Index {
	const degree = 16
	return &Index{blocks: btreemap.New[[]byte, *block](degree, bytes.Compare)}
}

// Len returns the number of names.
func (x *Index) Len() int { return x.names }

// Bytes returns the memory of the names and their values.
func (x *Index) Bytes() int64 { return int64(x.bytes) }

// blockOf returns the block in which a name belongs, and its key. The block is nil if the index is empty.
func (x *Index) blockOf(name []byte) (key []byte, b *block) {
	x.blocks.DescendFunc(btreemap.LE(name), btreemap.Min[[]byte](), func(k []byte, found *block) bool {
		key, b = k, found
		return false
	})
	return key, b
}

// Get returns the value of a name, or nil. It is valid until the next change.
func (x *Index) Get(name []byte) []byte {
	if _, b := x.blockOf(name); b != nil {
		if p := b.seek(name); p.found {
			return b.entry(p.at).value
		}
	}
	return nil
}

// Put sets the value of a name, which must not be empty. It copies both.
func (x *Index) Put(name, value []byte) {
	_, b := x.blockOf(name)
	if b == nil {
		b = &block{terms: newBloom(nil)}
		x.addBlock(nil, b)
	}
	x.bytes -= b.bytes()
	p := b.seek(name)
	x.encoded = appendEntry(x.encoded[:0], p.before, name[p.before:], value)
	end := p.at
	if p.at < len(b.entries) {
		next := b.entry(p.at)
		end = next.end
		if !p.found {
			x.encoded = appendEntry(x.encoded, p.after, next.suffix[p.after-next.shared:], next.value)
		}
	}
	b.splice(p.at, end, x.encoded)
	if !p.found {
		x.names++
		x.terms = AppendTerms(x.terms[:0], name)
		b.terms.add(x.terms)
	}
	if len(b.entries) > blockBytesMax && b.entry(0).end < len(b.entries) {
		x.split(b)
	} else if b.terms.full() {
		x.summarize(b)
	}
	x.bytes += b.bytes()
}

func (x *Index) addBlock(key []byte, b *block) {
	x.blocks.ReplaceOrInsert(key, b)
	x.bytes += cap(key) + b.bytes()
}

// split moves the second half of a block, which has two entries or more, to a new one.
func (x *Index) split(b *block) {
	var middle int
	b.each(&x.name, func(at int, _ []byte) bool {
		middle = at
		return at < len(b.entries)/2
	})
	first := b.entry(middle)
	key := bytes.Clone(x.name[:first.shared+1])
	x.encoded = appendEntry(x.encoded[:0], 0, x.name, first.value)
	second := &block{entries: slices.Concat(x.encoded, b.entries[first.end:])}
	b.splice(middle, len(b.entries), nil)
	x.summarize(b)
	x.summarize(second)
	x.addBlock(key, second)
}

// summarize rebuilds a block's Bloom filter, which also clears the terms of removed names.
func (x *Index) summarize(b *block) {
	x.terms = x.terms[:0]
	b.each(&x.name, func(int, []byte) bool {
		x.terms = AppendTerms(x.terms, x.name)
		return true
	})
	b.terms = newBloom(x.terms)
}

// Remove removes a name, if it is in the index.
func (x *Index) Remove(name []byte) {
	key, b := x.blockOf(name)
	if b == nil {
		return
	}
	p := b.seek(name)
	if !p.found {
		return
	}
	x.bytes -= b.bytes()
	end := b.entry(p.at).end
	x.encoded = x.encoded[:0]
	if end < len(b.entries) {
		next := b.entry(end)
		shared := min(p.before, next.shared)
		x.name = append(append(x.name[:0], name[shared:next.shared]...), next.suffix...)
		x.encoded, end = appendEntry(x.encoded, shared, x.name, next.value), next.end
	}
	b.splice(p.at, end, x.encoded)
	x.names--
	x.bytes += b.bytes()
	if len(key) > 0 && len(b.entries) < blockBytesMax/8 {
		x.dissolve(key, b)
	}
	if x.names == 0 {
		*x = *NewIndex()
	}
}

// dissolve moves the names of a small block to the block before it.
func (x *Index) dissolve(key []byte, b *block) {
	x.blocks.Delete(key)
	x.bytes -= cap(key) + b.bytes()
	var name []byte
	b.each(&name, func(_ int, value []byte) bool {
		x.names--
		x.Put(name, value)
		return true
	})
}

// Visitor takes a name and its value, which are valid during the call, and reports whether to go on. It must not use the Index.
type Visitor func(name, value []byte) bool

// Scan visits the names in sorted order, starting at from. It returns the name at which to continue, or "" at the end.
func (x *Index) Scan(from string, visit Visitor) (rest string) {
	return x.scan([]byte(from), nil, func(*block) (read, more bool) { return true, true }, visit)
}

// Search is Scan for the names that match a filter. It also stops after about stepsMax steps, each of which tests a block or
// a name.
func (x *Index) Search(filter, from string, stepsMax int, visit Visitor) (rest string) {
	// The prefix is the only match that does not begin with the prefix and a slash, so a/# need not visit a-b or ab.
	var until []byte
	if prefix := Prefix(filter); prefix != "" {
		name := []byte(prefix)
		value := x.Get(name)
		more := value == nil || prefix < from || !Match(filter, name) || visit(name, value)
		if !Wild(filter) {
			return ""
		}
		from, until = max(from, prefix+"/"), append(name, '/'+1)
		if !more {
			return from
		}
	}
	terms, steps := AppendTerms(make([]uint32, 0, termLevels), filter), 0
	choose := func(b *block) (read, more bool) {
		steps++
		return b.terms.mayHave(terms), steps <= stepsMax
	}
	return x.scan([]byte(from), until, choose, func(name, value []byte) bool {
		steps++
		return !Match(filter, name) || visit(name, value)
	})
}

// scan visits the names from one up to another, or to the end if that is nil, in the blocks that choose wants to read.
func (x *Index) scan(from, until []byte, choose func(*block) (read, more bool), visit Visitor) (rest string) {
	first, _ := x.blockOf(from)
	last, more := btreemap.Max[[]byte](), true
	if until != nil {
		last = btreemap.LT(until)
	}
	x.blocks.AscendFunc(btreemap.GE(first), last, func(key []byte, b *block) bool {
		read, goOn := choose(b)
		if !goOn || !more {
			rest = string(key)
			return false
		}
		if read {
			start := b.seek(from).at
			b.each(&x.name, func(at int, value []byte) bool {
				switch {
				case at < start:
				case until != nil && bytes.Compare(x.name, until) >= 0:
					return false
				case !more:
					rest = string(x.name)
					return false
				default:
					more = visit(x.name, value)
				}
				return true
			})
		}
		return rest == ""
	})
	return rest
}
