package admin

import (
	"bytes"
	"unicode"
	"unicode/utf8"

	"millrace/engine/model"
)

// search looks for a text in the records of one request. It is for one goroutine.
type search struct {
	text       []byte // Folded if ignoreCase is set.
	ignoreCase bool
	folded     []byte // A buffer for the bytes being searched.
}

func newSearch(text string, ignoreCase bool) *search {
	s := &search{text: []byte(text), ignoreCase: ignoreCase}
	if ignoreCase {
		s.text = appendFolded(nil, s.text)
	}
	return s
}

// in reports whether b contains the text.
func (s *search) in(b []byte) bool {
	if s.ignoreCase {
		s.folded = appendFolded(s.folded[:0], b)
		b = s.folded
	}
	return bytes.Contains(b, s.text)
}

// inRecord reports whether a record contains the text in its key, value or headers. Every record contains the empty text.
func (s *search) inRecord(r *model.Record) bool {
	if len(s.text) == 0 || s.in(r.Key) || s.in(r.Value) {
		return true
	}
	var h model.Header
	for headers := model.ReadHeaders(r.Headers); headers.Next(&h); {
		if s.in(h.Name) || s.in(h.Value) {
			return true
		}
	}
	return false
}

// lowerASCII maps the ASCII letters to lower case. In mixed text such as base64, a branch on the case would often be mispredicted.
var lowerASCII = func() (table [utf8.RuneSelf]byte) {
	for c := range table {
		table[c] = byte(unicode.ToLower(rune(c)))
	}
	return table
}()

// appendFolded appends src with its letters in one case. Unlike bytes.ToLower, it keeps bytes that are not UTF-8 as they are.
func appendFolded(dst, src []byte) []byte {
	for i := 0; i < len(src); {
		if c := src[i]; c < utf8.RuneSelf {
			dst = append(dst, lowerASCII[c])
			i++
			continue
		}

		r, size := utf8.DecodeRune(src[i:])
		if size == 1 {
			dst = append(dst, src[i])
		} else {
			// The way through upper case joins letters that have two lower-case forms, as sigma does.
			dst = utf8.AppendRune(dst, unicode.ToLower(unicode.ToUpper(r)))
		}
		i += size
	}
	return dst
}
