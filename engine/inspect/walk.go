package inspect

import (
	"errors"
	"fmt"
	"path/filepath"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// ShardInfo describes a shard's directory.
type ShardInfo struct {
	ID       model.ShardID
	Dir      string
	Topic    string // "" if the shard file is missing or unreadable
	LogStart int64  // the higher of the shard file's and the index store's
	Segments int
}

// SegmentInfo describes a segment file.
type SegmentInfo struct {
	Shard      model.ShardID
	Path       string
	Number     uint64
	Generation uint32
	Compacted  bool // see ondisk.SegmentHeader
	BaseOffset int64
	// EndOffset is the offset after the last append that was verified, Bytes the position after it; they are
	// set when the segment has been walked.
	EndOffset   int64
	Bytes       int64
	FileBytes   int64
	LeaderEpoch int32
	Created     int64 // milliseconds
	// Limit is the base offset of the next segment, where this one ends even if it holds more records. It is math.MaxInt64 for
	// the last segment.
	Limit int64
}

// Corruption describes the first position in a segment that fails verification.
type Corruption struct {
	Path     string
	Position int64
	Offset   int64 // the offset expected at Position, or -1 if it is not known
	NextGood int64 // first offset after the damage at which reading can resume, or 0 if none is known
	Err      error
}

// Error names file, position and cause.
func (d *Corruption) Error() string {
	text := fmt.Sprintf("%s at %d (offset %d): %v", d.Path, d.Position, d.Offset, d.Err)
	if d.NextGood > 0 {
		text += fmt.Sprintf("; the next good offset is %d", d.NextGood)
	}
	return text
}

// Unwrap returns the cause.
func (d *Corruption) Unwrap() error { return d.Err }

// Visitor receives the findings of Walk, in order of directories, segments and positions. Any callback may be nil. An error
// returned by a callback ends the inspection, except for ErrSkipShard and ErrSkipSegment. Slices in headers and records are
// valid only during the call.
type Visitor struct {
	Shard   func(*ShardInfo) error
	Segment func(*SegmentInfo) error
	Append  func(s *SegmentInfo, position int64, h *model.AppendHeader) error
	Record  func(s *SegmentInfo, h *model.AppendHeader, r *model.Record) error
	// Stored gets the bytes of each verified append.
	Stored func(h *model.AppendHeader, stored []byte)
	// ShardEnd is called after all segments of a shard have been walked.
	ShardEnd func(*ShardInfo) error
	// End is called after a segment has been walked.
	End func(*SegmentInfo) error
	// Damage is called at the first damage in each segment, the rest of which is not read. An incomplete append at the end of
	// the last segment counts as a write in progress, unless the index store shows that it was once complete. Damage is also
	// called for recorded shards and segments that are missing, and for unreadable shard files.
	Damage func(*Corruption) error
	// Note receives remarks, such as on checks that could not be made.
	Note func(text string) error
}

// A Visitor callback returns these errors to skip ahead without ending the inspection.
var (
	ErrSkipShard   = errors.New("skip this shard")
	ErrSkipSegment = errors.New("skip this segment")
)

// Walk verifies every checksum in a data directory and compares the segments with the index store. It takes no lock
// and changes nothing, so a broker may be running. Damage goes to the visitor; the returned error is the visitor's, or
// says that the directory cannot be listed.
func Walk(dir string, fsys diskio.FS, v *Visitor) error {
	names, err := fsys.List(dir)
	if err != nil {
		return fmt.Errorf("list %s: %w", dir, err)
	}

	in := &inspection{dir: dir, fs: fsys, visitor: v}
	if err := in.readRecords(names); err != nil {
		return err
	}
	if err := in.readJournal(); err != nil {
		return err
	}
	if in.journal != nil {
		defer in.journal.Close()
	}

	seen := make(map[model.ShardID]bool)
	for _, name := range names {
		id, ok := ondisk.ParseShardName(name)
		if !ok {
			continue
		}
		seen[id] = true
		if err := in.shard(filepath.Join(dir, name), id); err != nil {
			return err
		}
	}

	if in.unwritten > 0 {
		text := fmt.Sprintf("%s is empty in %d of %d directories, as after a power failure: no records are affected, "+
			"but their topics are unknown until the broker has run", ondisk.ShardFileName, in.unwritten, len(seen))
		if err := in.note(text); err != nil {
			return err
		}
	}
	return in.missingShards(seen)
}

func (v *Visitor) damage(d *Corruption) error {
	if v.Damage == nil {
		return nil
	}
	return v.Damage(d)
}
