package bench

import (
	"bytes"
	"fmt"

	"millrace/bench/omb"
	"millrace/internal/textfile"
)

const sampleBytesMax = 256 << 20

// UseSample makes a workload from ReadFile draw its values from the lines of a text file. Blank lines are no records.
func (w *Workload) UseSample(path string) error {
	text, err := textfile.Read(path, sampleBytesMax)
	if err != nil {
		return err
	}
	if bytes.IndexByte(text, 0) >= 0 {
		return fmt.Errorf("%s is binary or compressed: give a text file with one record's value on each line", path)
	}

	var values [][]byte
	var total, largest int
	for line := range bytes.SplitSeq(text, []byte("\n")) {
		line = bytes.TrimPrefix(line, []byte("\ufeff")) // Files that were joined have a byte order mark each.
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		values = append(values, line)
		total += len(line)
		largest = max(largest, len(line))
	}
	if len(values) == 0 {
		return fmt.Errorf("%s has no records: write one record's value on each line", path)
	}
	if first := string(bytes.TrimSpace(values[0])); first == "{" || first == "[" {
		return fmt.Errorf("%s is indented JSON, whose lines are no records: put each record on one line, as `jq -c` does", path)
	}
	if largest > omb.SizeBytesMax {
		return fmt.Errorf("%s has a line of %d bytes, but a record has at most %d", path, largest, omb.SizeBytesMax)
	}

	w.file.sample = values
	w.file.PayloadFile = ""
	w.file.payload = nil
	w.parts[0].Size = (total + len(values)/2) / len(values)
	w.parts[0].SizeMax = largest
	return nil
}

// SampleRecords returns the number of values that UseSample has read for a workload from ReadFile.
func (w *Workload) SampleRecords() int { return len(w.file.sample) }

// ModelsCompression reports whether the values of a workload from ReadFile are meant to compress like real ones. Random bytes do
// not compress at all, and a payload that every record repeats shrinks to nothing.
func (w *Workload) ModelsCompression() bool {
	return w.file.sample != nil || (w.file.RandomRatio > 0 && w.file.RandomRatio < 1)
}
