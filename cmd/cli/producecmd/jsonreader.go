package producecmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"

	"millrace/admin/recordjson"
)

// jsonReader reads records from a stream of JSON objects, or of arrays of objects. It looks ahead and explains errors from its own
// copy of the input, because the decoder's buffer and errors differ between releases of Go.
type jsonReader struct {
	decoder *json.Decoder
	input   *inputWindow
	n       int
	inArray bool

	partitions int // See recordReader.
}

func newJSONReader(in io.Reader) *jsonReader {
	// The decoder would silently replace invalid bytes.
	input := &inputWindow{in: transform.NewReader(in, encoding.UTF8Validator)}
	d := json.NewDecoder(input)
	d.DisallowUnknownFields()
	return &jsonReader{decoder: d, input: input}
}

// ReadJSON returns all records of a text as produce --format json reads them. An error names the record and the line.
func ReadJSON(text io.Reader) (records []*kgo.Record, _ error) {
	for reader := newJSONReader(text); ; {
		r, err := reader.read()
		if err == io.EOF {
			return records, nil
		}
		if err != nil {
			return nil, err
		}
		records = append(records, r)
	}
}

func (r *jsonReader) read() (*kgo.Record, error) {
	var j recordjson.Record
	err := r.decode(&j)
	if err == io.EOF && !r.inArray {
		return nil, io.EOF
	}
	r.n++
	if err != nil {
		// The decoder has passed a whole value even if its fields do not fit.
		converted, why := recordjson.Convert(bytes.TrimLeft(r.input.before(r.decoder.InputOffset()), ", \t\r\n"))
		if why != nil && !errors.Is(why, recordjson.ErrOtherForm) {
			return nil, fmt.Errorf("%s: %w", r.place(), why)
		}
		if why == nil {
			j, err = converted, nil
		}
	}
	if err != nil {
		position, err := r.explain(err)
		return nil, fmt.Errorf("%s: %w", r.placeAt(position), err)
	}

	r.partitions = j.TopicPartitions
	record, err := j.Kafka()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", r.place(), err)
	}
	return record, nil
}

// decode decodes the next record, skipping the brackets of arrays. It leaves the window at that record or at the comma before it.
func (r *jsonReader) decode(j *recordjson.Record) error {
	for {
		r.input.advance(r.decoder.InputOffset())
		r.decoder.More() // This reads up to the next token.
		r.input.skipSpace()

		bracket := byte('[')
		if r.inArray {
			bracket = ']'
		}
		if !r.input.startsWith(bracket) {
			return r.decoder.Decode(j)
		}
		if _, err := r.decoder.Token(); err != nil {
			return err
		}
		r.inArray = !r.inArray
	}
}

// explain parses a record that decode has refused once more, and returns where and why it is wrong.
func (r *jsonReader) explain(refusal error) (position int64, _ error) {
	w := r.input
	if r.inArray && w.startsWith(',') {
		w.advance(w.start + 1)
		w.skipSpace()
	}

	var value json.RawMessage
	err := json.NewDecoder(bytes.NewReader(w.text)).Decode(&value)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return w.start + syntax.Offset, notJSON(syntax)
	}
	switch {
	case errors.Is(refusal, encoding.ErrInvalidUTF8):
		return w.end() + 1, errors.New("not UTF-8: save the file as UTF-8, or put binary data in key_base64 and value_base64")
	case err != nil && w.ended:
		return w.end(), errors.New("the input ends within the record")
	case errors.As(refusal, new(*json.SyntaxError)): // A comma is missing or misplaced.
		return w.start + 1, notJSON(refusal)
	case err != nil:
		return w.end(), refusal
	}

	if mismatch := checkRecordFields(value); mismatch != nil {
		refusal = mismatch
	}
	return w.start + int64(len(value)), refusal
}

func notJSON(cause error) error { return fmt.Errorf("not JSON (%w); %s", cause, jsonExample) }

func (r *jsonReader) sourcePartitions() int { return r.partitions }

func (r *jsonReader) place() string { return r.placeAt(r.decoder.InputOffset()) }

func (r *jsonReader) placeAt(position int64) string {
	return fmt.Sprintf("input record %d, line %d", r.n, r.input.line(position))
}

// inputWindow is a reader that keeps what it has read from a position on.
type inputWindow struct {
	in    io.Reader
	text  []byte
	start int64 // The position of text in the input.
	lines int   // The line ends before start.
	ended bool
}

func (w *inputWindow) Read(p []byte) (int, error) {
	n, err := w.in.Read(p)
	w.text = append(w.text, p[:n]...)
	w.ended = err == io.EOF
	return n, err
}

func (w *inputWindow) end() int64 { return w.start + int64(len(w.text)) }

func (w *inputWindow) startsWith(c byte) bool { return len(w.text) > 0 && w.text[0] == c }

// before returns the part of the window that precedes position.
func (w *inputWindow) before(position int64) []byte {
	return w.text[:max(min(position, w.end())-w.start, 0)]
}

// advance drops the input before position.
func (w *inputWindow) advance(position int64) {
	dropped := w.before(position)
	w.lines += bytes.Count(dropped, []byte("\n"))
	w.start += int64(len(dropped))
	w.text = w.text[len(dropped):]
}

func (w *inputWindow) skipSpace() {
	w.advance(w.end() - int64(len(bytes.TrimLeft(w.text, " \t\r\n"))))
}

// line returns the 1-based number of the line that holds the byte before position.
func (w *inputWindow) line(position int64) int {
	return w.lines + bytes.Count(w.before(position-1), []byte("\n")) + 1
}
