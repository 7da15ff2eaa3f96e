package chunkformat

import "bytes"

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

// addFields adds the fields of v to their columns and to e.shape. It returns the end of v that it has not cut.
func (e *Encoder) addFields(v, key []byte) (rest []byte) {
	switch {
	case !e.cuts:
		return v
	case looksLikeJSON(v):
		return e.addJSON(v, key)
	}
	return e.addLine(v)
}

func (e *Encoder) addJSON(v, key []byte) (rest []byte) {
	previous := &e.columns[valueColumn]
	for len(v) > 0 {
		// Most fields follow the same one as last time.
		number := previous.follower
		from, end := len(e.columns[number].literal), -1
		if number != 0 && bytes.HasPrefix(v, e.columns[number].literal) {
			end = scalarEnd(v, from)
		}
		if end < 0 {
			from, end = nextScalar(v)
			if number = e.columnOf(v[:from]); number == 0 {
				return v
			}
			previous.follower = number
		}

		previous = &e.columns[number]
		scalar := v[from:end]
		var keyed uint8
		if quotes := len(scalar) - len(key); len(key) >= keyBytesMin && (quotes == 0 || quotes == 2) {
			keyed = e.keyColumnOf(previous, scalar, key)
		}
		if keyed != 0 {
			number = keyed
		} else {
			previous.add(scalar)
		}
		e.shape = append(e.shape, number)
		v = v[end:]
	}
	return nil
}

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
	c.reset(e.seed)
	c.literal = append(c.literal, literal...)
	e.columnCount++
	return uint8(e.columnCount - 1)
}
