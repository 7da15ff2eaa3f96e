package journal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/perf"
)

const (
	// DirName is the directory of the journal files in a data directory.
	DirName = "journal"
	// HeaderSize is the size of an entry without its bytes.
	HeaderSize = 60
	// FileBytesMax is more than any journal file holds.
	FileBytesMax = 64 << 20

	version = "1"
	// markerSuffix ends the name of the empty file, in the data directory itself, that says that a journal file must exist.
	markerSuffix = ".journal"
	// sectorBytes is the unit in which a write is interrupted.
	sectorBytes = 512
)

// FileID is the random number that names a file and begins each of its entries. Records cannot imitate it, so a reader can
// search for it after damage.
type FileID uint64

// Name returns the file's name.
func (id FileID) Name() string { return fmt.Sprintf("%016x.v%s", uint64(id), version) }

// MarkerName returns the name of the file's marker. A marker is made after its file and durably removed before it, so one that is
// alone reveals that the file was lost.
func (id FileID) MarkerName() string { return id.Name() + markerSuffix }

func parseName(name string) (id FileID, fileVersion string, ok bool) {
	digits, fileVersion, ok := strings.Cut(name, ".v")
	n, err := strconv.ParseUint(digits, 16, 64)
	_, notNumber := strconv.Atoi(fileVersion)
	return FileID(n), fileVersion, ok && err == nil && notNumber == nil
}

// Segment identifies the first generation of a segment.
type Segment struct {
	Shard   model.ShardID
	Number  uint64
	Created int64
}

func (s Segment) path(dataDir string) string {
	return filepath.Join(dataDir, s.Shard.String(), ondisk.SegmentName(s.Number))
}

// AppendEntry appends the entry that puts the concatenation of pieces at a position of a segment.
func AppendEntry(dst []byte, id FileID, s Segment, position int64, pieces [][]byte) []byte {
	be, start := binary.BigEndian, len(dst)
	dst = be.AppendUint64(be.AppendUint64(dst, uint64(id)), 0)
	dst = be.AppendUint32(append(dst, s.Shard.Topic[:]...), uint32(s.Shard.Partition))
	dst = be.AppendUint64(be.AppendUint64(be.AppendUint64(dst, s.Number), uint64(s.Created)), uint64(position))
	for _, piece := range pieces {
		dst = append(dst, piece...)
	}
	e := dst[start:]
	be.PutUint32(e[12:], uint32(len(e)-HeaderSize))
	be.PutUint32(e[8:], perf.CRC32C(e[12:]))
	return dst
}

// extent is the place of an entry's bytes.
type extent struct {
	position   int64 // in the segment
	file       int32
	at, length int32 // in the journal file
}

func (e extent) end() int64 { return e.position + int64(e.length) }

// parse visits the valid entries of a file, and returns the positions of the invalid ones. An incomplete last entry and zeros, which
// an interrupted write leaves, do not count.
func parse(file []byte, id FileID, visit func(Segment, extent)) (invalid []int64) {
	be := binary.BigEndian
	mark, used := be.AppendUint64(nil, uint64(id)), len(bytes.TrimRight(file, "\x00"))
	for at := 0; at < used && len(file)-at >= HeaderSize; {
		b := file[at:]
		size, marked := HeaderSize+int64(be.Uint32(b[12:])), bytes.HasPrefix(b, mark)
		if marked && size <= int64(len(b)) && be.Uint32(b[8:]) == perf.CRC32C(b[12:size]) {
			shard := model.ShardID{Topic: model.TopicID(b[16:32]), Partition: int32(be.Uint32(b[32:]))}
			visit(Segment{shard, be.Uint64(b[36:]), int64(be.Uint64(b[44:]))},
				extent{position: int64(be.Uint64(b[52:])), at: int32(at + HeaderSize), length: int32(size - HeaderSize)})
			at += int(size)
			continue
		}
		next := bytes.Index(b[1:], mark)
		if next < 0 {
			written := int64(min((used+sectorBytes-1)&^(sectorBytes-1), len(file)) - at)
			if used-at < HeaderSize || marked && size > written && !lengthFlipped(b) {
				return invalid
			}
			return append(invalid, int64(at))
		}
		at, invalid = at+1+next, append(invalid, int64(at))
	}
	return invalid
}

// lengthFlipped reports whether b begins with an entry that is whole but for one bit of its length.
func lengthFlipped(b []byte) bool {
	be := binary.BigEndian
	for bit := range 32 {
		length := be.Uint32(b[12:]) ^ 1<<bit
		if size := HeaderSize + int64(length); size <= int64(len(b)) &&
			be.Uint32(b[8:]) == perf.UpdateCRC32C(perf.CRC32C(be.AppendUint32(nil, length)), b[16:size]) {
			return true
		}
	}
	return false
}
