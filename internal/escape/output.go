package escape

import (
	"fmt"
	"io"
	"slices"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Fprintf is fmt.Fprintf with Line applied to every string and error argument, so that only the format can begin a
// column or a row.
func Fprintf(w io.Writer, format string, args ...any) (int, error) {
	escaped := slices.Clone(args)
	for i, arg := range args {
		switch v := arg.(type) {
		case string:
			escaped[i] = Line(v)
		case error:
			escaped[i] = Line(v.Error())
		}
	}
	return fmt.Fprintf(w, format, escaped...)
}

// JSON returns a writer for encoded JSON that escapes the control characters which encoders leave as they are: DEL, C1
// and format characters. The decoded values do not change. A Write must not end inside a character.
func JSON(w io.Writer) io.Writer { return jsonWriter{w} }

type jsonWriter struct{ w io.Writer }

// Write implements io.Writer.
func (j jsonWriter) Write(p []byte) (int, error) {
	out := make([]byte, 0, len(p))
	for _, r := range string(p) {
		if r < unicode.MaxASCII || !isControl(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	if _, err := j.w.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}
