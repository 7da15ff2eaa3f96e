package meta

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"strconv"
	"strings"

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
// left from an earlier use, and ends the log.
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

// Check returns the damage that the directory has, an fs.ErrPermission if it may not be read, or nil. It neither locks nor changes the
// directory, and leaves o.Machines unfit for further use. While a broker writes there, it may report damage that a second call does not.
func Check(ctx context.Context, o Options) error {
	o.prepareOffline()
	if _, err := o.FS.Stat(o.Dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	saved, _ := loadCopy(&o)
	_, err := openClone(ctx, o, saved, isLockFile)
	if errors.Is(err, ErrDamaged) || errors.Is(err, fs.ErrPermission) {
		return err
	}
	if err := invalidRecord(o.FS, o.Dir); err != nil {
		return fmt.Errorf("%w, by damage or a power failure: the next start drops it, and in a cluster gets it from the others", err)
	}
	return nil
}
