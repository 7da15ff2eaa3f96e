package sample

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const (
	formatJSON     = "json"
	formatLines    = "lines"
	formatPrefixed = "rec"

	// recordsMax bounds the memory for a file of tiny records. The rest of it is not read.
	recordsMax = 4_000_000

	recipe = "`millrace consume TOPIC --format json --count 20000 > sample.json`"
)

// Formats returns the formats that Read takes.
func Formats() []string { return []string{formatJSON, formatLines, formatPrefixed} }

// Read returns the whole records in the first bytesMax bytes of a file, after unpacking gzip or xz. There is at least one. With the format
// "", the name *.rec or else the first record decides. An error names the path.
func Read(path, format string, bytesMax int64) (*Corpus, error) {
	name := strings.TrimSuffix(strings.TrimSuffix(filepath.Base(path), ".gz"), ".xz")
	name, prefixed := strings.CutSuffix(name, "."+formatPrefixed)
	c := &Corpus{Name: name, format: format}
	if prefixed && format == "" {
		c.format = formatPrefixed
	}

	content, err := readUnpacked(path, bytesMax+1)
	c.cut = int64(len(content)) > bytesMax
	switch {
	case err != nil:
	case c.format == formatPrefixed:
		err = c.addPrefixed(content)
	default:
		err = c.addText(content)
	}

	if err == nil && len(c.Records) == 0 {
		err = errors.New("it has no records: take some with " + recipe + ", or write a value on each line")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// full reports whether a record that follows must be left out, and notes that.
func (c *Corpus) full() bool {
	c.cut = c.cut || len(c.Records) == recordsMax
	return len(c.Records) == recordsMax
}

// readUnpacked returns at most bytesMax bytes of a file that may be compressed with gzip or xz.
func readUnpacked(path string, bytesMax int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, errors.Unwrap(err) // The caller names the path.
	}
	defer file.Close()

	in := bufio.NewReader(file)
	magic, _ := in.Peek(6) // A shorter file is not compressed.
	switch {
	case bytes.HasPrefix(magic, []byte("\x1f\x8b")):
		return readGzip(in, bytesMax)
	case bytes.HasPrefix(magic, []byte("\xfd7zXZ\x00")):
		return readXZ(in, bytesMax)
	}
	return io.ReadAll(io.LimitReader(in, bytesMax))
}

func readGzip(in io.Reader, bytesMax int64) (content []byte, _ error) {
	unpacked, err := gzip.NewReader(in)
	if err == nil {
		content, err = io.ReadAll(io.LimitReader(unpacked, bytesMax))
	}
	if err != nil {
		return nil, fmt.Errorf("it is not a whole gzip file: %w", err)
	}
	return content, nil
}

func readXZ(in io.Reader, bytesMax int64) ([]byte, error) {
	var complaint strings.Builder
	xz := exec.Command("xz", "--decompress", "--stdout")
	xz.Stdin = in
	xz.Stderr = &complaint
	out, err := xz.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := xz.Start(); err != nil {
		return nil, fmt.Errorf("%w: install xz, or unpack the file", err)
	}

	content, err := io.ReadAll(io.LimitReader(out, bytesMax))
	out.Close() // This ends an xz that has more to write.
	if failed := xz.Wait(); failed != nil && int64(len(content)) < bytesMax {
		return nil, fmt.Errorf("%s (%w)", strings.TrimSpace(complaint.String()), failed)
	}
	return content, err
}
