package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"millrace/internal/textfile"
)

const (
	// A corpus is repeated to fill a topic. corpusBytesMin exceeds a chunk of 1 MiB and its last append, so no chunk has a record twice.
	corpusBytesMin = 2 << 20
	// batchBytesMax keeps a batch below the default of max.message.bytes. It also limits a record.
	batchBytesMax = 900_000
)

// corpus is a list of records that a topic repeats.
type corpus struct {
	name    string
	records []sampleRecord
	bytes   int64 // of keys and values
}

type sampleRecord struct{ key, value []byte }

func (r sampleRecord) size() int { return len(r.key) + len(r.value) }

func (c *corpus) add(r sampleRecord) {
	c.records = append(c.records, r)
	c.bytes += int64(r.size())
}

// readCorpora reads the beginning of each file, and of each file in a directory.
func readCorpora(ctx context.Context, paths []string, bytesMax int64) (all []*corpus, err error) {
	var files []string
	for _, path := range paths {
		entries, err := os.ReadDir(path)
		if err != nil {
			files = append(files, path) // Opening it says what is wrong, if anything.
		}
		for _, entry := range entries {
			if !entry.IsDir() && !strings.HasPrefix(entry.Name(), ".") {
				files = append(files, filepath.Join(path, entry.Name()))
			}
		}
	}
	if files == nil {
		return nil, fmt.Errorf("there is no file in %s", strings.Join(paths, " or "))
	}

	for _, file := range files {
		c, err := readCorpus(ctx, file, bytesMax)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if slices.ContainsFunc(all, func(earlier *corpus) bool { return earlier.name == c.name }) {
			c.name = file
		}
		all = append(all, c)
	}
	return all, nil
}

// readCorpus returns the whole records in the first bytesMax bytes of a file, after unpacking it.
func readCorpus(ctx context.Context, path string, bytesMax int64) (*corpus, error) {
	content, err := readUnpacked(ctx, path, bytesMax+1)
	if err != nil {
		return nil, err
	}
	cut := int64(len(content)) > bytesMax

	name := strings.TrimSuffix(strings.TrimSuffix(filepath.Base(path), ".gz"), ".xz")
	name, prefixed := strings.CutSuffix(name, ".rec")
	c := &corpus{name: name}
	if prefixed {
		err = c.addPrefixed(content, cut)
	} else {
		err = c.addLines(content, cut)
	}
	if err != nil {
		return nil, err
	}

	if i := slices.IndexFunc(c.records, func(r sampleRecord) bool { return r.size() > batchBytesMax }); i >= 0 {
		return nil, fmt.Errorf("record %d has %d bytes, and at most %d fit in a batch: remove it", i+1, c.records[i].size(), batchBytesMax)
	}
	if c.bytes < corpusBytesMin {
		return nil, fmt.Errorf("its %d records have %d bytes. Repeats of so few would meet in one chunk, and shrink better than real data: "+
			"name a file with at least 2 MiB of records", len(c.records), c.bytes)
	}
	return c, nil
}

// readUnpacked returns at most bytesMax bytes of a file that may be compressed with gzip or xz.
func readUnpacked(ctx context.Context, path string, bytesMax int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, errors.Unwrap(err) // The caller names the path.
	}
	defer file.Close()

	in := bufio.NewReader(file)
	magic, _ := in.Peek(6) // A shorter file is not compressed.
	switch {
	case bytes.HasPrefix(magic, []byte("\x1f\x8b")):
		unpacked, err := gzip.NewReader(in)
		if err != nil {
			return nil, err
		}
		return io.ReadAll(io.LimitReader(unpacked, bytesMax))
	case bytes.HasPrefix(magic, []byte("\xfd7zXZ\x00")):
		return readXZ(ctx, in, bytesMax)
	}
	return io.ReadAll(io.LimitReader(in, bytesMax))
}

func readXZ(ctx context.Context, in io.Reader, bytesMax int64) ([]byte, error) {
	var complaint strings.Builder
	xz := exec.CommandContext(ctx, "xz", "--decompress", "--stdout")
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

// addLines adds each line that is not blank as a value. If the content is cut, its last line is not whole.
func (c *corpus) addLines(content []byte, cut bool) error {
	text, err := io.ReadAll(textfile.NewReader(bytes.NewReader(content)))
	if err != nil {
		return err
	}
	if bytes.IndexByte(text[:min(len(text), 4096)], 0) >= 0 {
		return errors.New("it is not text: unpack it, unless gzip or xz has packed it, or name it *.rec if its records are prefixed by lengths")
	}
	if end := bytes.LastIndexAny(text, "\r\n"); cut && end >= 0 {
		text = text[:end]
	}

	for line := range bytes.FieldsFuncSeq(text, func(r rune) bool { return r == '\r' || r == '\n' }) {
		if len(bytes.TrimSpace(line)) > 0 {
			c.add(sampleRecord{value: line})
		}
	}
	return nil
}

// addPrefixed adds records that each have a key and a value, both after a length of four bytes in big-endian order. An empty key is null.
func (c *corpus) addPrefixed(content []byte, cut bool) error {
	field := func() (b []byte, whole bool) {
		if len(content) < 4 || int64(binary.BigEndian.Uint32(content)) > int64(len(content)-4) {
			return nil, false
		}
		end := 4 + int(binary.BigEndian.Uint32(content))
		b = content[4:end]
		content = content[end:]
		return b, true
	}

	for len(content) > 0 {
		key, hasKey := field()
		value, hasValue := field()
		switch {
		case hasKey && hasValue:
		case cut && len(c.records) > 0:
			return nil
		default:
			return fmt.Errorf("it ends within record %d: a *.rec file has a big-endian length of 4 bytes before each key and each value",
				len(c.records)+1)
		}
		if len(key) == 0 {
			key = nil
		}
		c.add(sampleRecord{key, value})
	}
	return nil
}

// joinCorpora returns the records of one corpus after those of another.
func joinCorpora(all []*corpus) *corpus {
	joined := &corpus{name: "the records"}
	for _, c := range all {
		joined.records = append(joined.records, c.records...)
		joined.bytes += c.bytes
	}
	return joined
}

// randomLike returns values that do not shrink, of the mean size of a corpus's records.
func randomLike(like *corpus) *corpus {
	c := &corpus{name: "random values"}
	random := rand.NewChaCha8([32]byte{})
	for c.bytes < 4*corpusBytesMin {
		value := make([]byte, max(1, like.bytes/int64(len(like.records))))
		_, _ = random.Read(value) // It never fails.
		c.add(sampleRecord{value: value})
	}
	return c
}
