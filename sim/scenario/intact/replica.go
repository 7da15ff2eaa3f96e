package intact

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Replica is the log in a shard's directory, from its log start offset on. What a truncation or a compaction has superseded is no
// part of it.
type Replica struct {
	// Verified are the offsets whose appends verify, or that lie in a gap between two adjacent appends, as compaction leaves it.
	Verified []Range
	Corrupt  []Corruption
}

// Corruption is a part of a log that does not verify, or is missing.
type Corruption struct {
	Range    // empty for a segment's header
	Path     string
	Position int64
}

// String names the place.
func (c Corruption) String() string {
	if c.Position == 0 {
		return "the header of " + c.Path
	}
	return fmt.Sprintf("offset %d at position %d of %s", c.Base, c.Position, c.Path)
}

type segment struct {
	path       string
	number     uint64
	generation uint32
}

// ReadReplica reads the directory of a shard.
func (r *Reader) ReadReplica(disk *disktest.Disk, dir string, id model.ShardID) (log Replica) {
	var file ondisk.ShardFile
	_ = json.Unmarshal(disk.OnDevice(filepath.Join(dir, ondisk.ShardFileName)), &file) // Without it, the first segment begins the log.
	var segments []segment
	for _, name := range disk.Names(dir) {
		if number, generation, ok := ondisk.ParseSegmentName(name); ok {
			segments = append(segments, segment{filepath.Join(dir, name), number, generation})
		}
	}
	slices.SortFunc(segments, func(a, b segment) int {
		return cmp.Or(cmp.Compare(b.number, a.number), cmp.Compare(b.generation, a.generation))
	})
	wanted := Range{file.LogStart, math.MaxInt64}
	for _, s := range slices.CompactFunc(segments, func(a, b segment) bool { return a.number == b.number }) {
		file := disk.OnDevice(s.path)
		wanted.End = min(wanted.End, log.add(s.path, file, r.InSegment(file, id), wanted)) // A segment supersedes the offsets from its base on.
	}
	return log
}

// add adds the wanted offsets of a segment, and returns its base offset.
func (r *Replica) add(path string, file []byte, appends []Append, wanted Range) (base int64) {
	var header ondisk.SegmentHeader
	if header.Parse(file) != nil {
		if len(appends) == 0 { // The segment before then ends too early, unless this one was never written.
			return wanted.End
		}
		if header.BaseOffset = appends[0].Base; wanted.Overlaps(Range{header.BaseOffset, appends[len(appends)-1].End}) {
			r.Corrupt = append(r.Corrupt, Corruption{Path: path})
		}
	}
	position, next := int64(ondisk.SegmentHeaderSize), header.BaseOffset
	upTo := func(end int64, verified bool) {
		switch part, last := (Range{max(next, wanted.Base), min(end, wanted.End)}), len(r.Verified)-1; {
		case part.Base >= part.End:
		case !verified:
			r.Corrupt = append(r.Corrupt, Corruption{part, path, position})
		case last >= 0 && r.Verified[last].End == part.Base:
			r.Verified[last].End = part.End
		default:
			r.Verified = append(r.Verified, part)
		}
		next = end
	}
	logPosition := position
	for _, a := range appends {
		upTo(a.Base, a.position == logPosition)
		upTo(a.End, true)
		position, logPosition = a.To, a.position+int64(a.Header.Length)
	}

	rest := file[position:]
	hasMore := bytes.Count(rest, []byte{0}) < len(rest) // Zeros are padding.
	if header.Compressed {
		hasMore = bytes.Contains(rest, []byte(chunkMagic)) // The footer holds no records.
	}
	if wanted.End < math.MaxInt64 {
		upTo(wanted.End, false)
	} else if hasMore {
		upTo(next+1, false)
	}
	return header.BaseOffset
}

// Truncated reports whether a shard's directory shows a truncation: a new segment begins below the end of an older one, or at its base.
// Chunks that only repeat the appends of the following segments are an extension.
func (r *Reader) Truncated(disk *disktest.Disk, dir string, id model.ShardID) bool {
	reached, number := int64(0), uint64(0)
	var chunked []Append // of the last compressed segment
	for _, name := range disk.Names(dir) {
		var header ondisk.SegmentHeader
		file := disk.OnDevice(filepath.Join(dir, name))
		if _, _, ok := ondisk.ParseSegmentName(strings.TrimSuffix(name, ".cut")); !ok || header.Parse(file) != nil {
			continue
		}

		appends := r.InSegment(file, id)
		extends := len(appends) > 0 && slices.ContainsFunc(chunked, func(a Append) bool { return a.is(appends[0]) })
		if !header.Compacted() && !extends && header.Number > number && header.BaseOffset < reached {
			return true
		}

		reached, number = max(reached, header.BaseOffset+1), header.Number
		if appends != nil {
			reached = max(reached, appends[len(appends)-1].End)
		}
		if header.Compressed {
			chunked = appends
		}
	}
	return false
}
