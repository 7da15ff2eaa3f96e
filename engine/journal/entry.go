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

// The positions of an entry's fields, which follow the file id. The checksum covers the entry from lengthAt to its end.
const (
	checksumAt  = 8
	lengthAt    = 12
	topicAt     = 16
	partitionAt = 32
	numberAt    = 36
	createdAt   = 44
	positionAt  = 52
)

// FileID is the random number that names a file and begins each of its entries. Records cannot imitate it, so a reader can
// search for it after damage.
type FileID uint64

// Name returns the file's name.
func (id FileID) Name() string { return fmt.Sprintf("%016x.v%s", uint64(id), version) }

// MarkerName returns the name of the file's marker. A marker is made after its file and durably removed before it, so one that is
// alone reveals that the file was lost.
func (id FileID) MarkerName() string { return id.Name() + markerSuffix }

// parseName is the inverse of FileID.Name, for any version.
func parseName(name string) (id FileID, fileVersion string, ok bool) {
	digits, fileVersion, ok := strings.Cut(name, ".v")
	n, idErr := strconv.ParseUint(digits, 16, 64)
	_, versionErr := strconv.Atoi(fileVersion)
	return FileID(n), fileVersion, ok && idErr == nil && versionErr == nil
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
	be := binary.BigEndian
	start := len(dst)

	dst = be.AppendUint64(dst, uint64(id))
	dst = be.AppendUint32(dst, 0) // the checksum, set below
	dst = be.AppendUint32(dst, 0) // the length, set below
	dst = append(dst, s.Shard.Topic[:]...)
	dst = be.AppendUint32(dst, uint32(s.Shard.Partition))
	dst = be.AppendUint64(dst, s.Number)
	dst = be.AppendUint64(dst, uint64(s.Created))
	dst = be.AppendUint64(dst, uint64(position))
	for _, piece := range pieces {
		dst = append(dst, piece...)
	}

	entry := dst[start:]
	be.PutUint32(entry[lengthAt:], uint32(len(entry)-HeaderSize))
	be.PutUint32(entry[checksumAt:], perf.CRC32C(entry[lengthAt:]))
	return dst
}

// extent is the place of an entry's bytes.
type extent struct {
	position   int64 // in the segment
	file       int32 // an index of Contents.files
	at, length int32 // in the journal file
}

func (e extent) end() int64 { return e.position + int64(e.length) }

// parse visits the valid entries of a file, and returns the positions of the invalid ones. An incomplete last entry and zeros, which
// an interrupted write leaves, do not count.
func parse(file []byte, id FileID, visit func(Segment, extent)) (invalid []int64) {
	be := binary.BigEndian
	mark := be.AppendUint64(nil, uint64(id))
	used := len(bytes.TrimRight(file, "\x00"))

	for at := 0; at < used && len(file)-at >= HeaderSize; {
		b := file[at:]
		marked := bytes.HasPrefix(b, mark)
		size := HeaderSize + int64(be.Uint32(b[lengthAt:]))
		valid := marked && size <= int64(len(b)) && be.Uint32(b[checksumAt:]) == perf.CRC32C(b[lengthAt:size])
		if valid {
			segment, position := parseTarget(b)
			visit(segment, extent{position: position, at: int32(at + HeaderSize), length: int32(size - HeaderSize)})
			at += int(size)
			continue
		}

		next := bytes.Index(b[1:], mark)
		if next >= 0 {
			invalid = append(invalid, int64(at))
			at += 1 + next
			continue
		}

		// This is the last entry. It is merely incomplete if it reaches beyond the last sector that holds data.
		writtenEnd := min((used+sectorBytes-1)&^(sectorBytes-1), len(file))
		headerCut := used-at < HeaderSize
		bodyCut := marked && size > int64(writtenEnd-at)
		if headerCut || (bodyCut && !lengthFlipped(b)) {
			return invalid
		}
		return append(invalid, int64(at))
	}
	return invalid
}

// parseTarget returns the segment and the position at which the bytes of a valid entry belong.
func parseTarget(entry []byte) (s Segment, position int64) {
	be := binary.BigEndian
	s.Shard.Topic = model.TopicID(entry[topicAt:partitionAt])
	s.Shard.Partition = int32(be.Uint32(entry[partitionAt:]))
	s.Number = be.Uint64(entry[numberAt:])
	s.Created = int64(be.Uint64(entry[createdAt:]))
	position = int64(be.Uint64(entry[positionAt:]))
	return s, position
}

// lengthFlipped reports whether b begins with an entry that is whole but for one bit of its length.
func lengthFlipped(b []byte) bool {
	be := binary.BigEndian
	for bit := range 32 {
		length := be.Uint32(b[lengthAt:]) ^ (1 << bit)
		size := HeaderSize + int64(length)
		if size > int64(len(b)) {
			continue
		}

		checksum := perf.CRC32C(be.AppendUint32(nil, length))
		checksum = perf.UpdateCRC32C(checksum, b[topicAt:size])
		if checksum == be.Uint32(b[checksumAt:]) {
			return true
		}
	}
	return false
}
