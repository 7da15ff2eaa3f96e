package sample

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/admin/recordjson"
	"millrace/internal/textfile"
)

// binaryLinesPercentMin is how many lines must look binary for a file to be refused. Real text has a few odd ones.
const binaryLinesPercentMin = 10

// addText adds the records of a file in one of the formats of produce, and tells those apart unless one was named.
func (c *Corpus) addText(content []byte) error {
	text, err := textfile.Decode(content)
	if err != nil {
		return err
	}
	text = bytes.ReplaceAll(text, []byte("\n\ufeff"), []byte("\n")) // Files that were joined have a byte order mark each.

	guesses := c.format == ""
	if bare, comments := withoutComments(text); c.format == formatJSON || (guesses && beginsWithJSON(bare)) {
		text = bare
		c.comments = comments
	}

	if c.format == formatJSON || (guesses && beginsWithRecord(text)) {
		c.format = formatJSON
		err := c.addJSON(text)
		if err != nil && !utf8.Valid(text) {
			return fmt.Errorf("%w; %s keeps binary records whole", err, recipe)
		} else if err != nil && guesses {
			return fmt.Errorf("%w; if each line is a record's value, add --sample-format lines", err)
		}
		return err
	}

	c.format = formatLines
	c.addLines(text)
	if !guesses {
		return nil
	}
	c.dropHeading()
	return checkLines(c.Records)
}

func (c *Corpus) addJSON(text []byte) error {
	for reader := recordjson.NewReader(bytes.NewReader(text)); ; {
		r, err := reader.Read()
		switch {
		case err == io.EOF, c.cut && errors.Is(err, recordjson.ErrCutShort), c.full():
			return nil
		case err != nil:
			return err
		}
		c.Add(r)
	}
}

// addLines adds each line that is not blank as a value.
func (c *Corpus) addLines(text []byte) {
	if end := bytes.LastIndexByte(text, '\n'); c.cut && end >= 0 {
		text = text[:end] // The last line is not whole.
	}
	for line := range bytes.SplitSeq(text, []byte("\n")) {
		if len(bytes.TrimSpace(line)) > 0 && !c.full() {
			c.Add(&kgo.Record{Value: line})
		}
	}
}

// dropHeading drops the comments above the first value. Further down, such a line is more likely a value, such as a hashtag.
func (c *Corpus) dropHeading() {
	heading := max(slices.IndexFunc(c.Records, func(r *kgo.Record) bool { return !isComment(r.Value) }), 0)
	for _, r := range c.Records[:heading] {
		c.Bytes -= int64(Size(r))
	}
	c.Records = c.Records[heading:]
	c.comments += heading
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

// beginsWithRecord reports whether a text begins as the JSON of consume, kcat or another export does. An application's own values are
// often JSON with a field such as value or key, so it takes more than those.
func beginsWithRecord(text []byte) bool {
	text = bytes.TrimPrefix(bytes.TrimSpace(text), []byte("["))
	var first json.RawMessage
	var fields map[string]json.RawMessage
	if json.NewDecoder(bytes.NewReader(text)).Decode(&first) != nil || json.Unmarshal(first, &fields) != nil {
		return false
	}

	has := func(name string) bool { return fields[name] != nil }
	isExport := has("timestamp_type") || has("tstype") || (has("partition") && (has("value") || has("payload")))
	if has("offset") && isExport {
		return true // Its faults are then reported, and its envelopes are not taken for values.
	}
	return isRecord(first) && slices.ContainsFunc([]string{"offset", "headers", "key_base64", "value_base64"}, has)
}

// isRecord reports whether produce --format json would take a text.
func isRecord(text []byte) bool {
	_, err := recordjson.ReadAll(bytes.NewReader(text))
	return err == nil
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
		return errors.New("it is binary, or compressed with neither gzip nor xz, so its line ends do not separate records: " +
			"take the sample with " + recipe + ", which keeps Avro and Protobuf whole; --sample-format lines reads it as it is")
	}

	first := bytes.TrimSpace(lines[0].Value)
	if string(first) == "{" || string(first) == "[" {
		return errors.New("it is indented JSON, whose lines are no records: put each value on one line, as `jq -c` does")
	}
	if len(lines) == 1 && bytes.HasPrefix(first, []byte("[{")) {
		return errors.New("it is one JSON array: put each value on a line of its own, as `jq -c '.[]'` does")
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
