package lsm

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// TableSuffix ends the names of Pebble's tables, which never change once they are complete.
const TableSuffix = ".sst"

// SnapshotSuffix ends the names of the files in which meta keeps a large snapshot beside its tables. Such a file begins with the
// CRC-32C of all that follows and a version, which are written last.
const SnapshotSuffix = ".snapshot"

// VerifySnapshot checks the checksum of a snapshot file, unless that is still being written. It blocks.
func VerifySnapshot(file io.ReaderAt, size int64) error {
	var head [5]byte
	if n, err := file.ReadAt(head[:], 0); n < len(head) && !errors.Is(err, io.EOF) {
		return err
	} else if head == [5]byte{} {
		return nil
	}
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	if _, err := io.Copy(sum, io.NewSectionReader(file, 4, size-4)); err != nil {
		return err
	}
	if sum.Sum32() != binary.BigEndian.Uint32(head[:]) {
		return errors.New("its checksum is wrong")
	}
	return nil
}

// VerifyTable checks the checksum of every block of a table, apart from any open database. It blocks.
func VerifyTable(file io.ReaderAt, size int64) error {
	readable, err := sstable.NewSimpleReadable(table{file, tableInfo{size: size}})
	if err != nil {
		return err
	}
	r, err := sstable.NewReader(context.Background(), readable, sstable.ReaderOptions{})
	if err != nil {
		return err
	}
	defer r.Close()
	return r.ValidateBlockChecksums()
}

// table adapts a file that its caller closes to sstable.ReadableFile.
type table struct {
	io.ReaderAt
	info tableInfo
}

// Close implements io.Closer.
func (table) Close() error { return nil }

// Stat implements sstable.ReadableFile.
func (t table) Stat() (vfs.FileInfo, error) { return t.info, nil }

// tableInfo knows only the size, which is all that Pebble asks for.
type tableInfo struct {
	fs.FileInfo
	size int64
}

// Size implements fs.FileInfo.
func (i tableInfo) Size() int64 { return i.size }

// DeviceID implements vfs.FileInfo.
func (tableInfo) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }
