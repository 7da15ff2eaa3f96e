package benchcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/producecmd"
	"millrace/internal/textfile"
)

const (
	sampleBytesMax = 256 << 20
	// binaryLinesPercentMin is how many lines must look binary for a file to be refused. Real text has a few odd ones.
	binaryLinesPercentMin = 10

	sampleRecipe = "`millrace consume TOPIC --format json --count 20000 > sample.json`"
)

// sample is the content of a file for --sample.
type sample struct {
	records []*kgo.Record
	isJSON  bool // The file has whole records, and not a value on each line.
}

// readSample reads a file in a format of produce, "lines" or "json". With "" it tells them apart.
func readSample(path, format string) (s sample, err error) {
	text, err := textfile.Read(path, sampleBytesMax)
	if err != nil {
		return s, err
	}
	text = bytes.ReplaceAll(text, []byte("\n\ufeff"), []byte("\n")) // Files that were joined have a byte order mark each.

	s.isJSON = format == "json" || (format == "" && beginsWithRecord(text))
	if s.isJSON {
		s.records, err = producecmd.ReadJSON(bytes.NewReader(text))
		if err != nil && format == "" {
			err = fmt.Errorf("%w; if each line is a record's value, add --sample-format lines", err)
		}
	} else {
		s.records = valuesOf(text)
		if format == "" {
			err = checkLines(s.records)
		}
	}

	if err == nil && len(s.records) == 0 {
		err = errors.New("it has no records: take some with " + sampleRecipe + ", or write a value on each line")
	}
	if err != nil {
		return s, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}

// beginsWithRecord reports whether a text begins as the JSON of consume does. An application's own values are often JSON with a
// field such as value or key, so it takes more than those.
func beginsWithRecord(text []byte) bool {
	text = bytes.TrimPrefix(bytes.TrimSpace(text), []byte("["))
	var first json.RawMessage
	var fields map[string]json.RawMessage
	if json.NewDecoder(bytes.NewReader(text)).Decode(&first) != nil || json.Unmarshal(first, &fields) != nil {
		return false
	}

	has := func(name string) bool { return fields[name] != nil }
	if has("offset") && has("timestamp_type") {
		return true // Its faults are then reported, and not taken for values.
	}
	_, err := producecmd.ReadJSON(bytes.NewReader(first))
	return err == nil && slices.ContainsFunc([]string{"offset", "headers", "key_base64", "value_base64"}, has)
}

// valuesOf returns a record for each line that is not blank.
func valuesOf(text []byte) (records []*kgo.Record) {
	for line := range bytes.SplitSeq(text, []byte("\n")) {
		if len(bytes.TrimSpace(line)) > 0 {
			records = append(records, &kgo.Record{Value: line})
		}
	}
	return records
}

// checkLines returns an error if the lines of a file are plainly not its values.
func checkLines(lines []*kgo.Record) error {
	if len(lines) == 0 {
		return nil
	}

	odd, hasZero := 0, false
	for _, line := range lines {
		hasZero = hasZero || bytes.IndexByte(line.Value, 0) >= 0
		if looksBinary(line.Value) {
			odd++
		}
	}
	if hasZero || 100*odd >= binaryLinesPercentMin*len(lines) {
		return errors.New("it is binary or compressed, so its line ends do not separate records: take the sample with " + sampleRecipe +
			", which keeps Avro and Protobuf whole; --sample-format lines reads it as it is")
	}

	if first := string(bytes.TrimSpace(lines[0].Value)); first == "{" || first == "[" {
		return errors.New("it is indented JSON, whose lines are no records: put each value on one line, as `jq -c` does")
	}
	return nil
}

// looksBinary reports whether a line has control characters that text lacks. Text may have colours, the separators of FIX and Hive,
// or another encoding than UTF-8, but hardly that encoding together with those.
func looksBinary(line []byte) bool {
	const ofText = "\x01\x1b\x1c\x1d\x1e\x1f"
	valid := utf8.Valid(line)
	return slices.ContainsFunc(line, func(b byte) bool {
		isControl := b < ' ' && b != '\t' && b != '\f'
		return isControl && (!valid || !bytes.ContainsRune([]byte(ofText), rune(b)))
	})
}

// describe says how the file was understood.
func (s sample) describe() string {
	count := base.Count(int64(len(s.records)), "record")
	if !s.isJSON {
		text := "the sample has " + count + ", a value on each line"
		if _, err := producecmd.ReadJSON(bytes.NewReader(s.records[0].Value)); err == nil {
			text += "; if the lines are records for produce, add --sample-format json"
		}
		return text
	}

	keyed, headed := 0, 0
	for _, r := range s.records {
		if r.Key != nil {
			keyed++
		}
		if len(r.Headers) > 0 {
			headed++
		}
	}
	return fmt.Sprintf("the sample has %s as JSON, %d with a key and %d with headers", count, keyed, headed)
}
