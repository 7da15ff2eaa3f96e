package benchcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/admin/recordjson"
	"millrace/cmd/cli/base"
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
	records  []*kgo.Record
	isJSON   bool // The file has whole records, and not a value on each line.
	comments int  // Lines that were skipped.
}

// readSample reads a file in a format of produce, "lines" or "json". With "" it tells them apart.
func readSample(path, format string) (s sample, err error) {
	text, err := textfile.Read(path, sampleBytesMax)
	if err != nil {
		return s, err
	}
	text = bytes.ReplaceAll(text, []byte("\n\ufeff"), []byte("\n")) // Files that were joined have a byte order mark each.

	if bare, comments := withoutComments(text); format == "json" || (format == "" && beginsWithJSON(bare)) {
		text, s.comments = bare, comments
	}

	s.isJSON = format == "json" || (format == "" && beginsWithRecord(text))
	if s.isJSON {
		s.records, err = recordjson.ReadAll(bytes.NewReader(text))
		if err != nil && !utf8.Valid(text) {
			err = fmt.Errorf("%w; %s keeps binary records whole", err, sampleRecipe)
		} else if err != nil && format == "" {
			err = fmt.Errorf("%w; if each line is a record's value, add --sample-format lines", err)
		}
	} else {
		s.records = valuesOf(text)
		if format == "" {
			// Further down, such a line is more likely a value, such as a hashtag.
			heading := max(slices.IndexFunc(s.records, func(r *kgo.Record) bool { return !isComment(r.Value) }), 0)
			s.records = s.records[heading:]
			s.comments += heading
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

// isComment reports whether a line looks like a comment, or like one of the remarks that kcat prints among its records.
func isComment(line []byte) bool {
	line = bytes.TrimSpace(line)
	return bytes.HasPrefix(line, []byte("#")) || bytes.HasPrefix(line, []byte("//")) || bytes.HasPrefix(line, []byte("% "))
}

// withoutComments empties the comment lines, so that the others keep their numbers. No line of JSON looks like one.
func withoutComments(text []byte) (bare []byte, comments int) {
	if !slices.ContainsFunc(bytes.Split(text, []byte("\n")), isComment) {
		return text, 0 // A sample can be large, so it is not copied.
	}
	for line := range bytes.Lines(text) {
		if isComment(line) {
			line = []byte("\n")
			comments++
		}
		bare = append(bare, line...)
	}
	return bare, comments
}

// beginsWithJSON reports whether a text begins with an object or an array that ends a line.
func beginsWithJSON(text []byte) bool {
	text = bytes.TrimSpace(text)
	decoder := json.NewDecoder(bytes.NewReader(text))
	if bytes.IndexAny(text, "{[") != 0 || decoder.Decode(new(json.RawMessage)) != nil {
		return false
	}
	rest, _, _ := bytes.Cut(text[decoder.InputOffset():], []byte("\n"))
	return len(bytes.TrimSpace(rest)) == 0
}

// beginsWithRecord reports whether a text begins as the JSON of consume or kcat does. An application's own values are often JSON with
// a field such as value or key, so it takes more than those.
func beginsWithRecord(text []byte) bool {
	text = bytes.TrimPrefix(bytes.TrimSpace(text), []byte("["))
	var first json.RawMessage
	var fields map[string]json.RawMessage
	if json.NewDecoder(bytes.NewReader(text)).Decode(&first) != nil || json.Unmarshal(first, &fields) != nil {
		return false
	}

	has := func(name string) bool { return fields[name] != nil }
	if has("offset") && (has("timestamp_type") || has("tstype")) {
		return true // Its faults are then reported, and not taken for values.
	}
	_, err := recordjson.ReadAll(bytes.NewReader(first))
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
	if s.comments > 0 {
		count += " (beside " + base.Count(int64(s.comments), "comment line") + ")"
	}
	if !s.isJSON {
		text := "the sample has " + count + ", a value on each line"
		if _, err := recordjson.ReadAll(bytes.NewReader(s.records[0].Value)); err == nil {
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
