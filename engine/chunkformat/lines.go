package chunkformat

import (
	"bytes"
	"unicode/utf8"
)

// A line of text is cut at its separators, and each position has a column. That suits the beginning of a log line and a row of a table,
// but not prose, which is left whole.

// lineFieldsMax limits the fields of a line. Later ones seldom keep their positions.
const lineFieldsMax = 24

// line is what is known of a chunk's lines.
type line struct {
	examined  bool
	separator byte // 0 if the first value was no text, or had none
	columns   [lineFieldsMax]uint8
}

// separatorOf returns the separator that is most frequent in v, or 0.
func separatorOf(v []byte) (separator byte) {
	v = v[:min(len(v), 512)]
	if bytes.ContainsFunc(v[:min(len(v), 32)], func(r rune) bool { return r == utf8.RuneError || (r < ' ' && r != '\t') }) {
		return 0
	}
	most := 1
	for _, c := range []byte(" \t,|;") {
		if n := bytes.Count(v, []byte{c}); n > most {
			separator, most = c, n
		}
	}
	return separator
}

// addLine is addFields for a value that may be a line of text.
func (e *Encoder) addLine(at, end int) (rest int) {
	l := &e.line
	v := e.chunk[at:end]
	if !l.examined && len(v) > 0 {
		l.examined = true
		l.separator = separatorOf(v)
	}
	if l.separator == 0 {
		return at
	}

	for i := 0; i < lineFieldsMax && len(v) > 0 && !(l.separator == ' ' && isProse(v)); i++ {
		if l.columns[i] == 0 {
			if l.columns[i] = e.newColumn(nil); l.columns[i] == 0 {
				break
			}
		}
		size := fieldEnd(v, l.separator)
		e.addField(l.columns[i], at, at+size)
		at += size
		v = v[size:]
	}
	return at
}

// fieldEnd returns the position after the separator that ends the first field. None does so in quotes, or in brackets that open the field.
func fieldEnd(v []byte, separator byte) int {
	at := 0
	if v[0] == '[' {
		at = max(0, bytes.IndexByte(v[:min(len(v), 256)], ']'))
	}
	for ; at < len(v); at++ {
		for ; at+8 < len(v); at += 8 {
			w := word(v, at)
			if stops := bytesEqual(w, separator) | bytesEqual(w, '"'); stops != 0 {
				at += firstMarked(stops)
				break
			}
		}
		switch v[at] {
		case '"':
			at = stringEnd(v, at) - 1
		case separator:
			for separator == ' ' && at+1 < len(v) && v[at+1] == ' ' {
				at++
			}
			return at + 1
		}
	}
	return len(v)
}

// isProse reports whether v begins with two words, in small letters but for the first.
func isProse(v []byte) bool {
	if v[0]|0x20-'a' >= 26 {
		return false
	}
	at := 1
	for range 2 {
		for at < len(v) && v[at]-'a' < 26 {
			at++
		}
		if at == len(v) || v[at] != ' ' {
			return false
		}
		at++
	}
	return v[at-2] != ' '
}
