package producecmd

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/admin/recordjson"
)

// lineBytesMax limits an input line, unless --batch-bytes is larger, so that input without line ends cannot exhaust memory.
const lineBytesMax = 64 << 20

// lineReader makes a record of each line: the value, or key, separator and value. It strips the line end (LF or CR LF), which
// the last line may lack. With a separator, it skips empty lines. Without one, an empty line becomes a record if a non-empty
// line follows it, or if raw is set.
type lineReader struct {
	in        *bufio.Reader
	separator []byte // nil if lines have no keys
	raw       bool
	bytesMax  int
	warn      func(string) // may be nil
	n         int          // lines read
	blanks    int          // empty lines read ahead
	ahead     []byte       // the line after them
}

func newLineReader(in io.Reader, separator string) *lineReader {
	r := &lineReader{in: bufio.NewReaderSize(in, 1<<18), bytesMax: lineBytesMax}
	if separator != "" {
		r.separator = []byte(separator)
	}
	return r
}

// Read implements recordReader.
func (r *lineReader) Read() (*kgo.Record, error) {
	if r.separator != nil {
		return r.readKeyed()
	}
	for r.ahead == nil {
		line, err := r.line()
		if err != nil {
			return nil, err
		}
		if len(line) > 0 || r.raw {
			r.ahead = line
		} else {
			r.blanks++
		}
	}
	record := &kgo.Record{Value: []byte{}, Partition: -1}
	if r.blanks > 0 {
		r.blanks--
	} else {
		record.Value, r.ahead = r.ahead, nil
	}
	return record, nil
}

func (r *lineReader) readKeyed() (*kgo.Record, error) {
	for {
		line, err := r.line()
		if err != nil {
			return nil, err
		}
		if key, value, ok := bytes.Cut(line, r.separator); ok {
			return &kgo.Record{Key: key, Value: value, Partition: -1}, nil
		}
		if len(bytes.TrimSpace(line)) > 0 {
			return nil, fmt.Errorf("%s has no key separator %q", r.Place(), r.separator)
		}
	}
}

// Place implements recordReader.
func (r *lineReader) Place() string {
	n := r.n
	if r.ahead != nil {
		n -= r.blanks + 1
	}
	return fmt.Sprintf("input line %d", n)
}

// checkCRLines examines an input without any LF for CR line ends, which spreadsheets write as "Macintosh" text. It returns an
// error only if it finds a second key, and otherwise warns, because single messages such as HL7's use CR too.
func (r *lineReader) checkCRLines(input []byte) error {
	const remedy = `convert them with tr '\r' '\n', or give --raw if one record is intended`
	switch _, rest, _ := bytes.Cut(input, []byte("\r")); {
	case !utf8.Valid(input):
	case r.separator != nil && bytes.Contains(rest, r.separator):
		return errors.New("the input's lines end in CR alone: " + remedy)
	case r.warn != nil && len(rest) > 0:
		r.warn("the input's lines end in CR alone and become one record: " + remedy)
	}
	return nil
}

// line returns the next line in a newly allocated slice.
func (r *lineReader) line() ([]byte, error) {
	var line []byte
	for {
		part, err := r.in.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			if len(line) > r.bytesMax {
				return nil, fmt.Errorf("input line %d is longer than %d bytes: "+
					"a record must fit the topic's max.message.bytes and --batch-bytes", r.n+1, r.bytesMax)
			}
			continue
		case err != nil && err != io.EOF:
			return nil, err
		case err == io.EOF && len(line) == 0:
			return nil, io.EOF
		case err == io.EOF && r.n == 0 && !r.raw:
			if err := r.checkCRLines(line); err != nil {
				return nil, err
			}
		}
		r.n++
		line = bytes.TrimSuffix(line, []byte("\n"))
		return recordjson.NotNil(bytes.TrimSuffix(line, []byte("\r"))), nil
	}
}

// SourcePartitions implements recordReader.
func (*lineReader) SourcePartitions() int { return 0 }
