package inspect

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"millrace/diskio"
	"millrace/engine/indexstore"
	"millrace/engine/journal"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// inspection is one run of Walk.
type inspection struct {
	journal *journal.Contents // nil if it cannot be read
	dir     string
	fs      diskio.FS
	visitor *Visitor
	// records is the index store's content at the start of the inspection.
	records map[model.ShardID]*indexstore.ShardRecord
	// again is a second reading of the index store, made after a segment was found missing. It is nil until then.
	again map[model.ShardID]*indexstore.ShardRecord
	// unwritten counts the shard files that a power failure has left empty.
	unwritten int
}

// readRecords loads the shards' entries from the index store. names lists the data directory. A missing or unreadable store is reported
// to the visitor, and the inspection goes on without it.
func (in *inspection) readRecords(names []string) (err error) {
	if !slices.Contains(names, indexstore.DirName) {
		if slices.ContainsFunc(names, isShardName) {
			return in.note("there is no index store: the segments are not compared with what is on record")
		}
		return nil
	}

	in.records, err = indexstore.ReadRecords(filepath.Join(in.dir, indexstore.DirName))
	if errors.Is(err, ondisk.ErrCorrupt) {
		return in.visitor.damage(&Corruption{Path: filepath.Join(in.dir, indexstore.DirName), Offset: -1,
			Err: fmt.Errorf("%w; the broker rebuilds it from the segments, which are not compared with what is on record", err)})
	}
	if err != nil {
		return in.note(fmt.Sprintf("the segments are not compared with what is on record: %v", err))
	}
	return nil
}

func isShardName(name string) bool {
	_, ok := ondisk.ParseShardName(name)
	return ok
}

func (in *inspection) note(text string) error {
	if in.visitor.Note == nil {
		return nil
	}
	return in.visitor.Note(text)
}

// stillRecorded reports whether a segment without a file is still in the index store. The check is needed because a running
// broker may have deleted the segment; it removes the entry before the file.
func (in *inspection) stillRecorded(id model.ShardID, number uint64) bool {
	if in.again == nil {
		var err error
		in.again, err = indexstore.ReadRecords(filepath.Join(in.dir, indexstore.DirName))
		if err != nil {
			in.again = in.records
		}
	}

	k := in.again[id]
	return k != nil && slices.ContainsFunc(k.Segments, func(m ondisk.SegmentMeta) bool { return m.Number == number })
}

// missingShards reports the shards that have segments in the index store but no directory.
func (in *inspection) missingShards(seen map[model.ShardID]bool) error {
	var missing []model.ShardID
	for id, k := range in.records {
		if !seen[id] && len(k.Segments) > 0 && in.stillRecorded(id, k.Segments[0].Number) {
			missing = append(missing, id)
		}
	}
	slices.SortFunc(missing, ondisk.CompareShardIDs)

	for _, id := range missing {
		info := ShardInfo{ID: id, Dir: filepath.Join(in.dir, id.String()), LogStart: max(in.records[id].LogStart, 0)}
		if in.visitor.Shard != nil {
			if err := in.visitor.Shard(&info); errors.Is(err, ErrSkipShard) {
				continue
			} else if err != nil {
				return err
			}
		}

		cause := fmt.Errorf("%w: the directory is missing, %d segments are on record", ondisk.ErrCorrupt, len(in.records[id].Segments))
		if err := in.visitor.damage(&Corruption{Path: info.Dir, Offset: info.LogStart, Err: cause}); err != nil {
			return err
		}
	}
	return nil
}

// findMissing finds the segments that are in the index store but have no file. It queues each as damage, and ends the earlier segments
// at its base offset.
func (d *shardInspection) findMissing() {
	if d.record == nil {
		return
	}
	for i := range d.record.Segments {
		m := &d.record.Segments[i]
		if d.files[m.Number] || !d.stillRecorded(d.info.ID, m.Number) {
			continue
		}

		d.found(filepath.Join(d.info.Dir, ondisk.SegmentFileName(m.Number, m.Generation)), m.Base,
			fmt.Errorf("%w: the segment is missing, %d bytes are on record", ondisk.ErrCorrupt, m.Bytes))
		for _, s := range d.segments {
			if s.Number < m.Number { // Its tail may be what a truncation has superseded by the missing segment.
				s.Limit = min(s.Limit, m.Base)
			}
		}
	}
}

// hasRecord reports whether the index store has an undamaged record of the shard.
func (d *shardInspection) hasRecord() bool { return d.record != nil && !d.record.Damaged }

// checkpoint returns the shard's recovery checkpoint, or nil if it has none that can be trusted.
func (d *shardInspection) checkpoint() *ondisk.CheckpointValue {
	if !d.hasRecord() {
		return nil
	}
	return d.record.Checkpoint
}

// recordedBytes returns the size that the index store records for a segment, or 0 if it records none.
func (d *shardInspection) recordedBytes(number uint64) (bytes int64) {
	if !d.hasRecord() {
		return 0
	}

	for i := range d.record.Segments {
		if m := &d.record.Segments[i]; m.Number == number {
			bytes = m.Bytes
		}
	}
	if c := d.record.Checkpoint; c != nil && c.Segment == number {
		bytes = max(bytes, c.Position)
	}
	return bytes
}

// recordedEnd returns the log end offset at the last checkpoint, if that lies within the segment's file, and otherwise 0.
func (d *shardInspection) recordedEnd(s *SegmentInfo) int64 {
	if c := d.checkpoint(); c != nil && c.Segment == s.Number && c.Position <= s.FileBytes {
		return c.Next
	}
	return 0
}

// recordedHeader rebuilds a segment's header from the index store. A broker serves the segment from that entry, even if the
// header in the file is damaged.
func (d *shardInspection) recordedHeader(number uint64) (ondisk.SegmentHeader, bool) {
	if d.hasRecord() {
		for _, m := range d.record.Segments {
			if m.Number == number {
				return m.Header(d.info.ID), true
			}
		}
	}
	return ondisk.SegmentHeader{}, false
}
