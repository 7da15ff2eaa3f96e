package inspect

import (
	"maps"
	"path/filepath"
	"slices"

	"millrace/engine/journal"
	"millrace/engine/ondisk"
)

// A roll is not fsynced until a checkpoint or a flush needs it. A power failure can thus leave the newest segments empty or
// without a header, and the one before them short. None of that is damage.

// omitUnfinished takes the newest files out of a shard's segments as long as they have neither a header nor records.
func (d *shardInspection) omitUnfinished(names map[uint64]string) {
	for _, number := range slices.Backward(slices.Sorted(maps.Keys(names))) {
		path := filepath.Join(d.info.Dir, names[number])
		if d.durable(number) || !d.blank(path, journal.Segment{}) {
			return
		}
		if _, err := ondisk.ReadSegmentHeader(d.fs, path); err != nil {
			delete(names, number)
			d.notes = append(d.notes, path+" is a new segment without records, as after a power failure; the next start drops it")
		}
	}
}

// lastWritten returns the index of the segment in which the log ends: the last one, unless new and empty ones follow it.
func (d *shardInspection) lastWritten() int {
	last := len(d.segments) - 1
	for ; last > 0; last-- {
		s := d.segments[last]
		id := journal.Segment{Shard: s.Shard, Number: s.Number, Created: s.Created}
		if d.records == nil || d.durable(s.Number) || !d.blank(s.Path, id) {
			break
		}
	}
	return last
}

// durable reports whether the index store shows that a segment has been fsynced.
func (d *shardInspection) durable(number uint64) bool {
	c := d.checkpoint()
	return d.recordedBytes(number) > 0 || (c != nil && number <= c.Segment)
}

// blank reports whether a segment has nothing but zeros after its header. The journal's entries for id count as part of the file. A
// file that cannot be read is not blank.
func (d *shardInspection) blank(path string, id journal.Segment) bool {
	f, err := ondisk.OpenSegment(d.fs, path)
	if err != nil {
		return false
	}
	defer f.Close()

	replayed := d.journal.Overlay(id, f)
	size, err := replayed.Size()
	if err != nil {
		return false
	}
	zero, _ := ondisk.AllZero(replayed, ondisk.SegmentHeaderSize, size.LogBytes)
	return zero
}
