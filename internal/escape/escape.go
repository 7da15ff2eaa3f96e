// Package escape makes text that clients chose safe to show. Group, member and client ids are arbitrary bytes on the
// wire, while JSON and Prometheus need UTF-8 and a terminal obeys control characters.
//
// ID is applied once, where an id enters a report. Line, Text and JSON are applied on output and are idempotent.
// Ordinary text, backslashes included, passes through all of them unchanged.
//
// All text of clients goes through this package before it reaches a terminal, a label or JSON.
package escape

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// ID returns id as valid UTF-8, with \xNN for each invalid byte. A backslash that would read as an escape becomes \x5c,
// so different ids stay different, also after Line.
func ID(id string) string {
	return replace(id, func(_ rune, rest string) bool {
		_, n := leadingEscape(rest)
		return n > 0
	})
}

// ParseID returns the id that ID or Label printed as s.
func ParseID(s string) string {
	var id strings.Builder
	for s != "" {
		value, n := leadingEscape(s)
		if n == 0 {
			value, n = s[:1], 1
		}
		id.WriteString(value)
		s = s[n:]
	}
	return id.String()
}

// Label returns id as one printable line that no other id shares.
func Label(id string) string { return Line(ID(id)) }

// Line escapes invalid bytes and control characters, including tab and newline.
func Line(s string) string {
	return replace(s, func(r rune, _ string) bool { return isControl(r) })
}

// Text is like Line, but keeps tabs and newlines.
func Text(s string) string {
	return replace(s, func(r rune, _ string) bool { return isControl(r) && r != '\n' && r != '\t' })
}

// Word is like Line, but quotes the result if a shell would not read it as one word.
func Word(s string) string {
	plain := func(r rune) bool {
		return r < utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("._-:,/@+", r))
	}
	s = Line(s)
	if s != "" && strings.TrimFunc(s, plain) == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// isControl reports whether r controls a terminal, reorders text or is invisible. Joiners do not count, since they occur in
// ordinary words and emoji.
func isControl(r rune) bool {
	if r < utf8.RuneSelf {
		return unicode.IsControl(r)
	}
	return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) && !unicode.Is(unicode.Join_Control, r)
}

// replace escapes invalid bytes and the runes that match; rest is s from that rune on.
func replace(s string, match func(r rune, rest string) bool) string {
	var out []byte
	copied := 0
	for i, r := range s {
		_, size := utf8.DecodeRuneInString(s[i:])
		if invalid := r == utf8.RuneError && size == 1; !invalid && !match(r, s[i:]) {
			continue
		}
		out, copied = append(out, s[copied:i]...), i+size
		switch size {
		case 1:
			out = fmt.Appendf(out, `\x%02x`, s[i])
		case utf8.UTFMax:
			out = fmt.Appendf(out, `\U%08x`, r)
		default:
			out = fmt.Appendf(out, `\u%04x`, r)
		}
	}
	return string(out) + s[copied:]
}

// leadingEscape decodes the escape sequence at the start of s; n is 0 if there is none. It recognizes only sequences that this
// package could have produced, so that ids like CORP\nick and my\x2dunit keep their spelling.
func leadingEscape(s string) (value string, n int) {
	if len(s) < 2 || s[0] != '\\' || !strings.Contains("xuU", s[1:2]) {
		return "", 0
	}
	r, isRune, rest, err := strconv.UnquoteChar(s, 0)
	switch {
	case err != nil:
	case !isRune && (r >= utf8.RuneSelf || r == '\\'):
		return string([]byte{byte(r)}), len(s) - len(rest)
	case isControl(r):
		return string(r), len(s) - len(rest)
	}
	return "", 0
}
