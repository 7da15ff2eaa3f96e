package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"
)

// jsonReader reads records from a stream of JSON objects, or of arrays of objects.
type jsonReader struct {
	decoder *json.Decoder
	lines   *lineCounter
	n       int
	inArray bool
}

func newJSONReader(in io.Reader) *jsonReader {
	lines := &lineCounter{in: transform.NewReader(in, encoding.UTF8Validator)} // the decoder would silently replace bad bytes
	d := json.NewDecoder(lines)
	d.DisallowUnknownFields()
	return &jsonReader{decoder: d, lines: lines}
}

func (r *jsonReader) read() (*kgo.Record, error) {
	r.lines.forget(r.decoder.InputOffset())
	var j jsonRecord
	err := r.decode(&j)
	if err == io.EOF {
		return nil, io.EOF
	}
	r.n++
	at := r.decoder.InputOffset()
	if err != nil {
		var syntax *json.SyntaxError
		if errors.As(err, &syntax) {
			at += r.syntaxErrorOffset()
		} else if errors.Is(err, io.ErrUnexpectedEOF) {
			at = r.lines.read
		} else if errors.Is(err, encoding.ErrInvalidUTF8) {
			at = r.lines.read + 1
		}
		err = explainJSON(err)
	}
	var record *kgo.Record
	if err == nil {
		record, err = j.record()
	}
	if err != nil {
		return nil, fmt.Errorf("input record %d, line %d: %w", r.n, r.lines.line(at), err)
	}
	return record, nil
}

// decode decodes the next record, skipping the brackets of arrays.
func (r *jsonReader) decode(j *jsonRecord) error {
	for {
		r.decoder.More() // skips white space
		var next [1]byte
		r.decoder.Buffered().Read(next[:])
		if r.inArray && next[0] != ']' || !r.inArray && next[0] != '[' {
			break
		}
		if _, err := r.decoder.Token(); err != nil {
			return err
		}
		r.inArray = !r.inArray
	}
	err := r.decoder.Decode(j)
	if err == io.EOF && r.inArray {
		return io.ErrUnexpectedEOF
	}
	return err
}

// syntaxErrorOffset scans the failed record again, because the decoder's own offset omits brackets and white space.
func (r *jsonReader) syntaxErrorOffset() int64 {
	var syntax *json.SyntaxError
	if errors.As(json.NewDecoder(r.decoder.Buffered()).Decode(new(json.RawMessage)), &syntax) {
		return syntax.Offset
	}
	return 1
}

func (r *jsonReader) place() string {
	return fmt.Sprintf("input record %d, line %d", r.n, r.lines.line(r.decoder.InputOffset()))
}

const jsonExample = `a record is an object like {"key":"k","value":"v"}`

// explainJSON replaces a decoder's error with one that says what was expected.
func explainJSON(err error) error {
	var syntax *json.SyntaxError
	var mismatch *json.UnmarshalTypeError
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the input ends within the record")
	case errors.Is(err, encoding.ErrInvalidUTF8):
		return errors.New("not UTF-8: save the file as UTF-8, or put binary data in key_base64 and value_base64")
	case errors.As(err, &syntax):
		return fmt.Errorf("not JSON (%w); %s", syntax, jsonExample)
	case errors.As(err, &mismatch) && mismatch.Field == "":
		return fmt.Errorf("%s is not a record; %s", article(mismatch.Value), jsonExample)
	case errors.As(err, &mismatch):
		return fmt.Errorf("field %s is %s and must be %s", mismatch.Field, article(mismatch.Value), expected(mismatch))
	case strings.HasPrefix(err.Error(), "json: unknown field "):
		return fmt.Errorf("%s; a record's fields are key, key_base64, value, value_base64, headers, partition and timestamp",
			strings.TrimPrefix(err.Error(), "json: "))
	}
	return err
}

// article adds "a" or "an" to the name of a JSON type. Other texts, such as "number 1.5", are returned unchanged.
func article(value string) string {
	switch value {
	case "number", "string", "bool":
		return "a " + value
	case "object", "array":
		return "an " + value
	}
	return value
}

func expected(mismatch *json.UnmarshalTypeError) string {
	switch mismatch.Type.Kind() {
	case reflect.String:
		if name := mismatch.Field[strings.LastIndexByte(mismatch.Field, '.')+1:]; name == "value" || mismatch.Field == "key" {
			return "a string or null"
		}
		return "a string"
	case reflect.Int32:
		return "a whole number up to 2147483647"
	case reflect.Int64:
		return "a whole number"
	case reflect.Slice:
		return `an array of {"key":"h","value":"v"}`
	}
	return `an object like {"key":"h","value":"v"}`
}

// lineCounter is a reader that maps byte positions of its input to line numbers.
type lineCounter struct {
	in        io.Reader
	read      int64
	forgotten int     // Line ends dropped from ends.
	ends      []int64 // positions after line ends
}

func (c *lineCounter) Read(p []byte) (int, error) {
	n, err := c.in.Read(p)
	for rest := p[:n]; ; {
		i := bytes.IndexByte(rest, '\n')
		if i < 0 {
			break
		}
		rest = rest[i+1:]
		c.ends = append(c.ends, c.read+int64(n-len(rest)))
	}
	c.read += int64(n)
	return n, err
}

// before counts the kept line ends before a position.
func (c *lineCounter) before(position int64) int {
	n := 0
	for n < len(c.ends) && c.ends[n] < position {
		n++
	}
	return n
}

// forget drops the line ends before position, to limit memory use.
func (c *lineCounter) forget(position int64) {
	n := c.before(position)
	c.forgotten += n
	c.ends = c.ends[:copy(c.ends, c.ends[n:])]
}

// line returns the 1-based number of the line that holds the byte before position.
func (c *lineCounter) line(position int64) int { return c.forgotten + c.before(position) + 1 }
