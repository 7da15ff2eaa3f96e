package recordjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ErrCutShort is the fault of an input whose last record is not whole.
var ErrCutShort = errors.New("the input ends within the record")

// Reader reads records from a stream of JSON objects, or of arrays of objects. It never waits for input beyond a record's end.
type Reader struct {
	input      inputWindow
	parser     Parser
	n          int
	inArray    bool
	needsComma bool
	partitions int
}

// NewReader returns a reader of what produce --format json takes.
func NewReader(in io.Reader) *Reader { return &Reader{input: inputWindow{in: in}} }

// ReadAll returns the records of a text. With an error it returns those before the fault.
func ReadAll(text io.Reader) (records []*kgo.Record, _ error) {
	for reader := NewReader(text); ; {
		r, err := reader.Read()
		if err == io.EOF {
			return records, nil
		}
		if err != nil {
			return records, err
		}
		records = append(records, r)
	}
}

// Read returns io.EOF after the last record. Any other error names the record and the line.
func (r *Reader) Read() (*kgo.Record, error) {
	err := r.findRecord()
	if err == io.EOF && !r.inArray {
		return nil, io.EOF
	}

	r.n++
	var record *kgo.Record
	if err == nil {
		record, err = r.decode()
	}
	if err == io.EOF {
		err = ErrCutShort
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r.Place(), err)
	}
	r.needsComma = r.inArray
	return record, nil
}

// findRecord passes white space, and the brackets and commas of arrays.
func (r *Reader) findRecord() error {
	for w := &r.input; ; w.advance(1) {
		switch c, err := w.nextToken(); {
		case err != nil:
			return err
		case (c == '[' && !r.inArray) || (c == ']' && r.inArray):
			r.inArray = !r.inArray
			r.needsComma = false
		case !r.needsComma:
			return nil
		case c == ',':
			w.advance(1)
			_, err = w.nextToken()
			return err
		default:
			w.advance(1)
			return notJSON(errors.New("expected a comma after an element of the array"))
		}
	}
}

// decode leaves the window after the record, or after the byte that is wrong.
func (r *Reader) decode() (_ *kgo.Record, err error) {
	j, size := r.parser.Parse(r.input.text.Bytes())
	if size == 0 {
		j, size, err = decodeAny(&r.input)
	}
	r.input.advance(size)
	if err != nil {
		return nil, err
	}
	r.partitions = j.TopicPartitions
	return j.Kafka()
}

// decodeAny reads a record that the Parser has declined, or that the window has only in part. It returns the size of the record, or of
// the input up to its fault.
func decodeAny(w *inputWindow) (j Record, size int, _ error) {
	d := json.NewDecoder(&lookahead{window: w})
	d.DisallowUnknownFields()
	refusal := d.Decode(&j)
	text := w.text.Bytes()
	size = int(d.InputOffset()) // The decoder has passed a whole value even if its fields do not fit.
	syntax, _ := errors.AsType[*json.SyntaxError](refusal)
	if syntax != nil {
		size = min(int(syntax.Offset), len(text))
	} else if w.err != nil && (errors.Is(refusal, w.err) || errors.Is(refusal, io.ErrUnexpectedEOF)) {
		return j, len(text), w.err
	}

	// The decoder silently replaces invalid bytes.
	if at := invalidUTF8(text, size); at >= 0 {
		return j, at + 1, errors.New("not UTF-8: save the file as UTF-8, or put binary data in key_base64 and value_base64")
	}
	if syntax != nil {
		return j, size, notJSON(syntax)
	}
	if refusal == nil {
		return j, size, nil
	}

	j, err := Convert(text[:size])
	if errors.Is(err, ErrOtherForm) {
		err = cmp.Or(checkRecordFields(text[:size]), refusal)
	}
	return j, size, err
}

// invalidUTF8 returns the index of the first invalid character that begins before end, or -1.
func invalidUTF8(text []byte, end int) int {
	for at := 0; at < end; {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			return at
		}
		at += size
	}
	return -1
}

func notJSON(cause error) error { return fmt.Errorf("not JSON (%w); %s", cause, jsonExample) }

// SourcePartitions returns how many partitions the topic had from which the last record was exported, or 0.
func (r *Reader) SourcePartitions() int { return r.partitions }

// Place describes where the last record was in the input.
func (r *Reader) Place() string {
	return fmt.Sprintf("input record %d, line %d", r.n, r.input.line)
}

// inputWindow holds the input that is read and not yet parsed.
type inputWindow struct {
	in       io.Reader
	text     bytes.Buffer
	err      error // What follows text, once that is known.
	lineEnds int   // Those before text.
	line     int   // That of the byte before text, counted from 1.
}

// fill reads once.
func (w *inputWindow) fill() error {
	const readBytes = 256 << 10
	if w.err != nil {
		return w.err
	}

	w.text.Grow(readBytes)
	room := w.text.AvailableBuffer()[:readBytes]
	var n int
	n, w.err = w.in.Read(room)
	w.text.Write(room[:n])
	return nil
}

// advance drops n bytes.
func (w *inputWindow) advance(n int) {
	if dropped := w.text.Next(n); n > 0 {
		w.line = w.lineEnds + bytes.Count(dropped[:n-1], []byte("\n")) + 1
		w.lineEnds = w.line - 1 + bytes.Count(dropped[n-1:], []byte("\n"))
	}
}

// nextToken drops white space, and returns the byte that follows.
func (w *inputWindow) nextToken() (byte, error) {
	for {
		rest := bytes.TrimLeft(w.text.Bytes(), " \t\r\n")
		w.advance(w.text.Len() - len(rest))
		if len(rest) > 0 {
			return rest[0], nil
		}
		if err := w.fill(); err != nil {
			return 0, err
		}
	}
}

// lookahead reads from the start of a window, and drops nothing.
type lookahead struct {
	window *inputWindow
	at     int
}

func (l *lookahead) Read(p []byte) (int, error) {
	for l.at == l.window.text.Len() {
		if err := l.window.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(p, l.window.text.Bytes()[l.at:])
	l.at += n
	return n, nil
}
