package meta

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/bits"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/perf"
)

// Pebble's log is a sequence of blocks, which hold chunks: checksum u32, length u16, type u8, log number u32, synced position u64,
// content. All are little-endian.
const (
	logBlockBytes    = 32 << 10
	chunkHeaderBytes = 19
)

// invalidRecord returns an error if a write-ahead log in dir ends in a record that does not verify. Pebble takes that for a torn
// write, and drops it together with what follows.
func invalidRecord(fsys vfs.FS, dir string) error {
	names, _ := fsys.List(dir) // Opening the store reports a directory that cannot be read.
	for _, name := range names {
		digits, isLog := strings.CutSuffix(name, ".log")
		number, err := strconv.ParseUint(digits, 10, 64)
		if !isLog || err != nil {
			continue
		}

		path := fsys.PathJoin(dir, name)
		b, _ := readFile(fsys, path)
		if position, found := invalidChunk(b, uint32(number)); found {
			return fmt.Errorf("%s has an invalid record at position %d", path, position)
		}
	}
	return nil
}

// invalidChunk finds the first chunk of a log that does not verify. Pebble reuses its files, so a chunk with another log number is
// left from an earlier use, and ends the log. number is the log's own, from its file name. found is false if the log ends cleanly.
func invalidChunk(file []byte, number uint32) (position int, found bool) {
	le := binary.LittleEndian
	for position+chunkHeaderBytes <= len(file) {
		if left := logBlockBytes - position%logBlockBytes; left < chunkHeaderBytes {
			position += left // The rest of the block is padding.
			continue
		}

		b := file[position:]
		stored := le.Uint32(b)
		size := chunkHeaderBytes + int(le.Uint16(b[4:]))
		chunkType := b[6]
		ours := le.Uint32(b[7:]) == number
		if size > len(b) {
			return position, ours
		}

		// The checksum is computed with the expected log number, so a valid chunk that is not ours has the damage in its number.
		sum := perf.CRC32C(le.AppendUint32([]byte{chunkType}, number))
		sum = perf.UpdateCRC32C(sum, b[11:size])
		masked := bits.RotateLeft32(sum, -15) + 0xa282ead8 // Pebble stores checksums in this form.
		valid := masked == stored
		if !valid || !ours {
			return position, valid || ours
		}
		position += size
	}
	return 0, false
}

// logFault returns the position and error at which a write-ahead log becomes unreadable. err is nil if the log ends cleanly. It is
// also nil for a file that is missing or is no log.
func logFault(fsys vfs.FS, path string) (position int64, err error) {
	digits, ok := strings.CutSuffix(fsys.PathBase(path), ".log")
	number, err := strconv.ParseUint(digits, 10, 64)
	if !ok || err != nil {
		return 0, nil
	}

	f, err := fsys.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()

	r := newLogReader(record.NewReader, f, number)
	for {
		position = r.Offset()
		content, err := r.Next()
		if err == nil {
			_, err = io.Copy(io.Discard, content)
		}
		if errors.Is(err, io.EOF) {
			return position, nil
		}
		if err != nil {
			return position, err
		}
	}
}

// newLogReader calls record.NewReader, whose file number type is internal to Pebble and cannot be named here.
func newLogReader[N ~uint64](make func(io.Reader, N) *record.Reader, r io.Reader, number uint64) *record.Reader {
	return make(r, N(number))
}
