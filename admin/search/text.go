package search

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// JSON has many spellings of one value: Python writes ü as \u00fc, and the page indents what is stored on one line. So a text is
// searched in the stored bytes and in their normal form, which has no escapes, and no white space between tokens. JSON
// may follow a prefix, as in a log line, or be within a string of other JSON, which escapes it once more.

const (
	jsonSpace       = " \t\r\n"
	jsonPunctuation = "{}[],:"

	// layersMax limits the escapings that are undone, each of which takes a pass over the bytes.
	layersMax = 8
)

// setText lists the spellings of a text. A piece of JSON may begin inside or outside a string, so both are tried.
func (q *Query) setText(text []byte) {
	if len(text) == 0 {
		return
	}

	q.spansJSON = bytes.ContainsAny(text, jsonPunctuation)
	spellings := [][]byte{text}
	for _, inString := range []bool{false, true} {
		if couldBeJSON(text, inString) {
			spellings = append(spellings, appendNormal(nil, text, inString))
		}
	}
	for _, s := range spellings {
		s = bytes.Clone(q.fold(s))
		if len(s) > 0 && !slices.ContainsFunc(q.spellings, func(other []byte) bool { return bytes.Equal(s, other) }) {
			q.spellings = append(q.spellings, s)
		}
	}
}

// couldBeJSON reports whether the parts of a text that are outside strings consist of JSON's tokens. Prose such as "Oslo, Norway"
// does not, and so keeps its spaces. Nor does "12 34", which has no punctuation.
func couldBeJSON(text []byte, inString bool) bool {
	const ofLiterals = "0123456789+-.E" + "true" + "false" + "null"
	if !inString && !bytes.ContainsAny(text, `"`+jsonPunctuation) {
		return false
	}
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			i++
		case !inString && strings.IndexByte(jsonSpace+jsonPunctuation+ofLiterals, c) < 0:
			return false
		}
	}
	return true
}

// appendNormal appends the normal form of JSON, or of a piece of it. It does not validate.
func appendNormal(dst, src []byte, inString bool) []byte {
	for i := 0; i < len(src); i++ {
		switch c := src[i]; {
		case inString && c == '\\':
			r, size := unescape(src[i:])
			dst = utf8.AppendRune(dst, r)
			i += size - 1
		case c == '"':
			inString = !inString
			dst = append(dst, c)
		case inString || c > ' ':
			dst = append(dst, c)
		}
	}
	return dst
}

// unescape reads the escape at the start of b. An invalid one stands for its backslash.
func unescape(b []byte) (r rune, size int) {
	const unitBytes = len(`\u0000`)
	if r, ok := codeUnit(b); ok {
		low, _ := codeUnit(b[unitBytes:])
		if pair := utf16.DecodeRune(r, low); pair != unicode.ReplacementChar {
			return pair, 2 * unitBytes
		}
		return r, unitBytes
	}
	if len(b) > 1 {
		if at := strings.IndexByte(`"\/bfnrt`, b[1]); at >= 0 {
			return rune("\"\\/\b\f\n\r\t"[at]), 2
		}
	}
	return '\\', 1
}

func codeUnit(b []byte) (_ rune, ok bool) {
	if len(b) < len(`\u0000`) || b[0] != '\\' || b[1] != 'u' {
		return 0, false
	}
	n, err := strconv.ParseUint(string(b[2:6]), 16, 16)
	return rune(n), err == nil
}

// In reports whether a key, a value or a part of a header contains the text. Everything contains the empty text.
func (q *Query) In(b []byte) bool { return len(q.spellings) == 0 || q.inLayer(b, 0) }

// inLayer searches bytes from which the given number of escapings has been undone.
func (q *Query) inLayer(b []byte, layer int) bool {
	if q.contains(b) {
		return true
	}

	escaped := bytes.IndexByte(b, '\\') >= 0
	if escaped || q.spansJSON {
		q.normal = appendNormal(q.normal[:0], afterPrefix(b), false)
		if q.contains(q.normal) {
			return true
		}
	}
	if !escaped || layer == layersMax {
		return false
	}

	// A prefix may have quotes of its own, so every piece between two quotes is taken for a string.
	for len(b) > 0 {
		piece, size := appendString(q.unescaped[layer][:0], b)
		q.unescaped[layer] = piece
		if len(piece) < size && q.inLayer(piece, layer+1) {
			return true
		}
		b = b[min(size+1, len(b)):]
	}
	return false
}

// afterPrefix returns b from where its JSON seems to begin, or nil.
func afterPrefix(b []byte) []byte {
	b = trimJSON(b)
	if len(b) > 0 && (b[0] == '[' || b[0] == '"') {
		return b
	}
	if at := bytes.IndexByte(b, '{'); at >= 0 {
		return b[at:]
	}
	return nil
}

// appendString appends src without its escapes, up to the first quote that is not escaped. size is how much of src that is.
func appendString(dst, src []byte) (_ []byte, size int) {
	for size < len(src) && src[size] != '"' {
		if src[size] != '\\' {
			dst = append(dst, src[size])
			size++
			continue
		}
		r, n := unescape(src[size:])
		dst = utf8.AppendRune(dst, r)
		size += n
	}
	return dst, size
}

func (q *Query) contains(b []byte) bool {
	b = q.fold(b)
	return slices.ContainsFunc(q.spellings, func(s []byte) bool { return bytes.Contains(b, s) })
}

// fold returns b in the letter case that is compared. The result is valid until the next call.
func (q *Query) fold(b []byte) []byte {
	if !q.ignoreCase {
		return b
	}
	q.folded = appendFolded(q.folded[:0], b)
	return q.folded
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
