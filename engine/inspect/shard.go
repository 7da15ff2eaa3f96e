package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"

	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// shard inspects one shard's directory. Damage goes to the visitor, and the visitor's ErrSkipShard ends the shard without an error.
func (in *inspection) shard(dir string, id model.ShardID) error {
	names, err := in.fs.List(dir)
	if err != nil {
		return in.visitor.damage(&Corruption{Path: dir, Offset: -1, Err: err})
	}

	d := shardInspection{inspection: in, info: ShardInfo{ID: id, Dir: dir}, record: in.records[id]}
	d.readSegments(names)
	d.readShardFile()
	d.findMissing()
	d.info.Segments = len(d.segments)

	if v := in.visitor; v.Shard != nil {
		if err := v.Shard(&d.info); errors.Is(err, ErrSkipShard) {
			return nil
		} else if err != nil {
			return err
		}
	}
	for _, text := range d.notes {
		if err := in.note(text); err != nil {
			return err
		}
	}
	for i := range d.damages {
		if err := in.visitor.damage(&d.damages[i]); err != nil {
			return err
		}
	}

	last := d.lastWritten()
	for i, s := range d.segments {
		if err := d.walk(s, i >= last); errors.Is(err, ErrSkipShard) {
			return nil
		} else if err != nil {
			return err
		}
	}

	if in.visitor.ShardEnd != nil {
		return in.visitor.ShardEnd(&d.info)
	}
	return nil
}

// shardInspection is the inspection of one shard.
type shardInspection struct {
	*inspection
	info     ShardInfo
	record   *indexstore.ShardRecord // nil if the index store has no entry for the shard
	files    map[uint64]bool         // the numbers of the segments that have a file
	segments []*SegmentInfo
	damages  []Corruption // found before any segment is walked
	notes    []string     // remarks made before any segment is walked
}

// found queues damage, which is reported once the visitor has been told of the shard.
func (d *shardInspection) found(path string, offset int64, err error) {
	d.damages = append(d.damages, Corruption{Path: path, Offset: offset, Err: err})
}

// readSegments fills d.segments from the headers of the segments' files, without the unfinished and superseded ones. A bad header is
// queued as damage, and its segment is still walked if the index store describes it.
func (d *shardInspection) readSegments(names []string) {
	id := d.info.ID
	d.files = make(map[uint64]bool)
	current := d.currentFiles(names)
	d.omitUnfinished(current)

	for _, number := range slices.Sorted(maps.Keys(current)) {
		d.files[number] = true
		path := filepath.Join(d.info.Dir, current[number])
		h, err := ondisk.ReadSegmentHeader(d.fs, path)
		if err == nil && (h.Shard != id || h.Number != number) {
			err = fmt.Errorf("%w: header is of shard %s segment %d", ondisk.ErrCorrupt, h.Shard, h.Number)
		}
		if err != nil {
			d.found(path, -1, err)
			var recorded bool
			h, recorded = d.recordedHeader(number)
			if !recorded {
				continue
			}
		}

		d.segments = append(d.segments, &SegmentInfo{
			Shard:       id,
			Path:        path,
			Number:      number,
			Generation:  h.Generation,
			Compacted:   h.Compacted(),
			BaseOffset:  h.BaseOffset,
			EndOffset:   h.BaseOffset,
			Bytes:       ondisk.SegmentHeaderSize,
			LeaderEpoch: h.LeaderEpoch,
			Created:     h.Created,
			Limit:       math.MaxInt64,
		})
	}
	d.segments = visible(d.segments)
}

// currentFiles returns the name of each segment's current file: that of the recorded generation, or else of the highest.
func (d *shardInspection) currentFiles(names []string) map[uint64]string {
	recorded := make(map[uint64]uint32)
	if d.hasRecord() {
		for i := range d.record.Segments {
			recorded[d.record.Segments[i].Number] = d.record.Segments[i].Generation
		}
	}

	generations := make(map[uint64]uint32)
	out := make(map[uint64]string)
	for _, name := range names {
		number, generation, ok := ondisk.ParseSegmentName(name)
		if !ok {
			continue
		}
		want, known := recorded[number]
		if (known && generation != want) || generation < generations[number] {
			continue
		}
		generations[number] = generation
		out[number] = name
	}
	return out
}

// readShardFile reads the shard file. It is created before the first segment, so it must exist if any segment does. An empty file,
// which a power failure can leave, is only counted. The log start is the higher of the file's and the index store's.
func (d *shardInspection) readShardFile() {
	content, err := ondisk.ReadShardFile(d.fs, d.info.Dir, d.info.ID)
	switch {
	case err == nil:
		d.info.Topic = content.Topic
		d.info.LogStart = content.LogStart
	case errors.Is(err, ondisk.ErrUnwritten):
		d.unwritten++
	case len(d.files) > 0 || !errors.Is(err, fs.ErrNotExist):
		d.found(filepath.Join(d.info.Dir, ondisk.ShardFileName), -1, err)
	}

	if d.record != nil {
		d.info.LogStart = max(d.info.LogStart, d.record.LogStart)
	}
}

// visible sorts segments and omits those superseded by a truncation or compaction. It sets the Limit of each to the base offset of the
// next.
func visible(segments []*SegmentInfo) []*SegmentInfo {
	slices.SortFunc(segments, func(a, b *SegmentInfo) int {
		if a.Number < b.Number {
			return -1
		}
		return 1
	})

	limit := int64(math.MaxInt64)
	var out []*SegmentInfo
	for _, s := range slices.Backward(segments) {
		if s.BaseOffset < limit {
			s.Limit = limit
			limit = s.BaseOffset
			out = append(out, s)
		}
	}
	slices.Reverse(out)
	return out
}
