package chunkformat

import (
	"bytes"
	"slices"
)

// A value that looks like JSON is cut into fields. A field is a scalar, and the literal before it: the punctuation and the names since
// the previous scalar. Each distinct literal has a column.

// keyBytesMin is the length from which a scalar is unlikely to equal the record's key by chance.
const keyBytesMin = 3

// punctuation has the bytes that no scalar begins with, and that end one which is not in quotes.
var punctuation = [256]bool{'{': true, '}': true, '[': true, ']': true, ',': true, ':': true, ' ': true, '\t': true, '\r': true, '\n': true}

func looksLikeJSON(v []byte) bool {
	const registryPrefix = 5 // a zero and the id of a schema
	if len(v) > registryPrefix && v[0] == 0 {
		v = v[registryPrefix:]
	}
	return len(v) > 2 && ((v[0] == '{' && (v[1] == '"' || punctuation[v[1]])) || (v[0] == '[' && punctuation[v[1]]))
}

// addFields adds the fields of a value, which is a range of the chunk, to their columns and to e.shape. It returns the position from which
// it has not cut the value.
func (e *Encoder) addFields(at, end int, key []byte) (rest int) {
	switch {
	case looksLikeJSON(e.chunk[at:end]):
		return e.addJSON(at, end, key)
	case e.cutsLines:
		return e.addLine(at, end)
	}
	return at
}

func (e *Encoder) addJSON(at, end int, key []byte) (rest int) {
	keyStart := ^uint64(0)
	if len(key) >= keyBytesMin {
		keyStart = uint64(key[0]) | uint64(key[1])<<8 | uint64(key[2])<<16
	}

	previous := &e.intakes[valueColumn]
	for {
		before := len(e.shape)
		e.shape = slices.Grow(e.shape, usualFieldsMax)
		usual := usualFields{chunk: e.chunk, end: end, keyStart: keyStart, shape: (*[usualFieldsMax]byte)(e.shape[before:cap(e.shape)])}
		at, previous = usual.add(at, previous)
		e.shape = e.shape[:before+int(usual.count)]
		if at == end {
			return end
		}

		v := e.chunk[at:end]
		number := previous.follower.number
		from, to := len(e.columns[number].literal), -1
		if number != valueColumn && bytes.HasPrefix(v, e.columns[number].literal) {
			to = scalarEnd(v, from)
		}
		if to < 0 {
			from, to = nextScalar(v)
			if number = e.columnOf(v[:from]); number == 0 {
				return at
			}
			previous.follower = &e.intakes[number]
		}

		previous = previous.follower
		if keyed := e.keyColumnOf(&e.columns[number], v[from:to], key); keyed != 0 {
			e.shape = append(e.shape, keyed)
		} else {
			e.addField(number, at+from, at+to)
		}
		at += to
	}
}

// usualFieldsMax is how many fields usualFields adds at once.
const usualFieldsMax = 255

// usualFields is a fast path of addJSON. Its state is in memory, and it calls nothing, which leaves the registers to its loop.
type usualFields struct {
	chunk    []byte
	end      int    // of the value
	keyStart uint64 // the first keyBytesMin bytes of the key
	shape    *[usualFieldsMax]byte
	count    uint8 // of the fields in shape
}

// add adds fields for as long as each follows the same one as last time, is short, and has a scalar that does not begin like the key.
// It returns where it has stopped, and the last column. It trusts the literal to be followed by a scalar, since any cut is lossless.
func (u *usualFields) add(at int, previous *intake) (int, *intake) {
	const fieldBytesMax = 256 - 8
	for at+256+8 <= len(u.chunk) {
		in := previous.follower
		field := (*[256 + 8]byte)(u.chunk[at : at+256+8])
		if !in.begins((*[patternBytes]byte)(field[:])) {
			break
		}

		size := in.literalBytes
		w := word(field[:], int(size))
		if byte(w) == '"' {
			if w<<32>>40 == u.keyStart {
				break
			}
			for w = bytesEqual(w|0xff, '"'); w == 0; w = bytesEqual(word(field[:], int(size)), '"') {
				if size += 8; size >= fieldBytesMax {
					return at, previous
				}
			}
			size += uint8(firstMarked(w)) + 1
			if field[size-2] == '\\' {
				break
			}
		} else {
			if w<<40>>40 == u.keyStart || byte(w)|' ' == '{' {
				break
			}
			for w = scalarStops(w); w == 0; w = scalarStops(word(field[:], int(size))) {
				if size += 8; size >= fieldBytesMax {
					return at, previous
				}
			}
			size += uint8(firstMarked(w))
		}

		to := at + int(size)
		noted, fields := in.count, u.count
		if to > u.end || noted >= notedMax || fields >= usualFieldsMax {
			break
		}
		in.noted[noted] = span{uint32(at) + uint32(in.literalBytes), uint32(to)}
		in.count = noted + 1
		u.shape[fields] = in.number
		u.count = fields + 1
		at, previous = to, in
	}
	return at, previous
}

// scalarStops marks the first byte of w that ends a scalar without quotes: one below the minus sign, or from the closing brace on.
func scalarStops(w uint64) uint64 { return ((w - '-'*eachByte) | (w + (0x80-'}')*eachByte)) & highBits }

// nextScalar returns the range of the first scalar, which is empty and at the end if there is none.
func nextScalar(v []byte) (from, end int) {
	for {
		if end = scalarEnd(v, from); end >= 0 {
			return from, end
		}
		if v[from] == '"' {
			from = stringEnd(v, from)
		} else {
			from++
		}
	}
}

// scalarEnd returns the end of the scalar at v[at], or -1 if a name or punctuation is there. An array of numbers counts as one scalar,
// since its elements would each cost more time than they save bytes.
func scalarEnd(v []byte, at int) int {
	switch {
	case at == len(v):
		return at
	case v[at] == '"':
		end := stringEnd(v, at)
		after := end
		for after < len(v) && v[after] == ' ' {
			after++
		}
		if after < len(v) && v[after] == ':' {
			return -1
		}
		return end
	case v[at] == '[' && at+1 < len(v) && (v[at+1] == '-' || v[at+1]-'0' < 10):
		if n := bytes.IndexByte(v[at:], ']'); n >= 0 {
			return at + n + 1
		}
		return len(v)
	case punctuation[v[at]]:
		return -1
	}
	for at < len(v) && !punctuation[v[at]] {
		at++
	}
	return at
}

// stringEnd returns the end of the string whose opening quote is v[at].
func stringEnd(v []byte, at int) int {
	for {
		n := bytes.IndexByte(v[at+1:], '"')
		if n < 0 {
			return len(v)
		}
		at += 1 + n

		backslashes := 0
		for v[at-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return at + 1
		}
	}
}

// columnOf returns the column of a literal, or 0 if there are too many.
func (e *Encoder) columnOf(literal []byte) uint8 {
	i := e.literals.intern(literal)
	if i == len(e.literalColumns) {
		e.literalColumns = append(e.literalColumns, e.newColumn(literal))
	}
	return e.literalColumns[i]
}

// keyColumnOf returns the column that replaces c for a scalar that repeats the record's key, and otherwise 0.
func (e *Encoder) keyColumnOf(c *columnWriter, scalar, key []byte) uint8 {
	if len(key) < keyBytesMin {
		return 0
	}
	quotes := 0
	if len(scalar) == len(key)+2 && scalar[0] == '"' && scalar[len(scalar)-1] == '"' {
		quotes = 1
	}
	if !bytes.Equal(scalar[quotes:len(scalar)-quotes], key) {
		return 0
	}

	if c.asKey[quotes] == 0 && e.columnCount < columnsMax {
		c.asKey[quotes] = e.newColumn(c.literal)
		keyed := &e.columns[c.asKey[quotes]]
		keyed.isKey = true
		keyed.closing = `"`[:quotes]
		keyed.literal = append(keyed.literal, keyed.closing...)
	}
	return c.asKey[quotes]
}

// newColumn returns the number of a new column, or 0 if there are too many.
func (e *Encoder) newColumn(literal []byte) uint8 {
	if e.columnCount == columnsMax {
		return 0
	}
	c := &e.columns[e.columnCount]
	c.reset(e.hasher)
	e.intakes[e.columnCount].reset(uint8(e.columnCount), literal, &e.intakes[valueColumn])
	c.literal = append(c.literal, literal...)
	e.columnCount++
	return uint8(e.columnCount - 1)
}
