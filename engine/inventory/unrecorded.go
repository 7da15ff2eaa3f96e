package inventory

import (
	"slices"

	"millrace/engine/indexstore"
	"millrace/engine/ondisk"
)

// Unrecorded is a segment file with a valid header that a checkpoint has passed, and that has no entry in the index store all the same.
// Either it has left the log, or its entry was lost.
type Unrecorded struct {
	File
	Base     int64
	LogBytes int64
	// Superseded means that a later segment of the log, which is not compacted, begins at or below Base. No checkpoint may have recorded
	// that one yet, as when recovery has set aside the segment that it follows.
	Superseded bool
}

// Origin says why a file has no entry in the index store.
type Origin uint8

// The origins. Only a Forgotten file belongs in the log.
const (
	Replaced  Origin = iota // Compaction or compression has put its records into another segment.
	Forgotten               // The index store has lost its entry.
	Empty                   // It has no records, and the next segment has taken its place.
	Deleted                 // A power cut has undone its deletion below the log start.
	Truncated               // A power cut has undone its deletion by a truncation.
)

// Origin compares the file with what is recorded of its shard.
func (u Unrecorded) Origin(known *indexstore.ShardRecord) Origin {
	merged := slices.ContainsFunc(known.Segments, u.mergedInto) //rule: a start removes the file of a merged segment; off: false
	if merged || slices.ContainsFunc(known.Segments, u.compactedInto) {
		return Replaced
	}

	// A segment that was deliberately deleted or truncated away has a successor that begins at or below the log start or its own base.
	succeeds := func(m ondisk.SegmentMeta) bool { return m.Number > u.Number && m.Base <= max(u.Base, known.LogStart) }
	switch {
	case !u.Superseded && !slices.ContainsFunc(known.Segments, succeeds):
		return Forgotten
	case !u.Rewritten() && u.LogBytes <= ondisk.SegmentHeaderSize:
		return Empty
	case u.Base < known.LogStart:
		return Deleted
	}
	return Truncated
}

// compactedInto reports whether m is a later segment that compaction has produced from the file's records.
func (u Unrecorded) compactedInto(m ondisk.SegmentMeta) bool {
	return m.Number > u.Number && m.Compacted() && m.Base <= u.Base
}

// mergedInto reports whether m is an earlier segment onto whose end the file's records were compressed.
func (u Unrecorded) mergedInto(m ondisk.SegmentMeta) bool {
	return m.Number < u.Number && m.Compressed && m.Base <= u.Base && u.Base < m.End
}
