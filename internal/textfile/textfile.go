// Package textfile reads text as editors, spreadsheets and Windows shells save it.
package textfile

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
)

// Read returns a file decoded as by NewReader, with LF for every CR LF or CR. It refuses more than bytesMax bytes of text.
func Read(path string, bytesMax int) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(NewReader(file), int64(bytesMax)+1))
	if err != nil {
		return nil, err
	}
	if len(text) > bytesMax {
		return nil, fmt.Errorf("%s is larger than %d bytes", path, bytesMax)
	}
	return withLF(text), nil
}

// Decode is Read for the content of a file.
func Decode(content []byte) ([]byte, error) {
	text, err := io.ReadAll(NewReader(bytes.NewReader(content)))
	return withLF(text), err
}

func withLF(text []byte) []byte {
	return bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
}

// NewReader drops a byte order mark and converts UTF-16 that has one to UTF-8. Other input passes unchanged and
// without delay, so it may be binary or typed at a terminal.
func NewReader(in io.Reader) io.Reader { return &reader{raw: bufio.NewReader(in)} }

type reader struct {
	raw     *bufio.Reader
	decoded io.Reader // nil before the first byte
}

func (r *reader) Read(p []byte) (int, error) {
	if r.decoded == nil {
		first, err := r.raw.Peek(1)
		if err != nil {
			return 0, err
		}
		r.decoded = r.raw
		if first[0] >= 0xef {
			r.detect()
		}
	}
	return r.decoded.Read(p)
}

func (r *reader) detect() {
	head, _ := r.raw.Peek(max(4, r.raw.Buffered())) // on an error, the next read reports it
	utf16 := bytes.HasPrefix(head, []byte("\xff\xfe")) || bytes.HasPrefix(head, []byte("\xfe\xff"))
	switch {
	case bytes.HasPrefix(head, []byte("\ufeff")):
		r.raw.Discard(len("\ufeff"))
	case utf16 && bytes.IndexByte(head, 0) >= 0: // every line end or ASCII character of real UTF-16 has a zero byte
		r.decoded = unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder().Reader(r.raw)
	}
}
