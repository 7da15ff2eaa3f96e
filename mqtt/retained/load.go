package retained

import (
	"bytes"
	"math"
	"slices"

	"millrace/engine/model"
	"millrace/mqtt/mapping"
	"millrace/mqtt/stored"
)

// mqtt.retained may hold more names than fit, and compaction moves those that are in use to its end. So the copy of a message that
// has found no room is marked as unserved, and a start reads in two passes. The first restores the names that were served; if the
// budget has shrunk, the least recently written give way. The second admits the unserved ones to the room that is left.

// awaitedRecordsMax is the rest of a load, about a tenth of a second, for which a new subscriber's live messages wait.
const awaitedRecordsMax = 50_000

// dropsMax is how many names loader.dropOldest removes at a time.
const dropsMax = 16

// loader is the state of Load.
type loader struct {
	*Index
	ends    map[model.ShardID]int64 // The high watermarks that are known.
	message mapping.Message
	// unserved is the offset of the first unserved copy, at which the second pass begins, or math.MaxInt64.
	unserved int64

	// dropOldest sweeps the names in rounds, and drops those whose copy is below horizon.
	horizon int64
	oldest  int64  // No copy that the round has kept, or that was read during it, has a lower offset.
	swept   string // The name at which the round continues.
}

// Loaded reports whether Load has finished.
func (x *Index) Loaded() bool { return x.loaded }

// Load reads mqtt.retained in the background, and then follows the logs from a checkpoint, or from their start if that is
// empty. claims returns the coordinator's current claim times.
func (x *Index) Load(checkpoint []byte, claims func() stored.ClaimTimes) {
	finish := func() {
		s, _ := stored.ParseState(checkpoint)
		x.loaded = true
		if x.skipped > 0 {
			x.warnOfOverflow("messages", x.skipped)
		}
		x.reader.Restore(s, claims(), nil)
	}
	x.catalog.FindEnds(append(slices.Clip(x.catalog.Open), x.Feed()), func(found []stored.Position) {
		l := &loader{Index: x, ends: map[model.ShardID]int64{}, unserved: math.MaxInt64}
		for _, end := range found {
			if end.Offset >= 0 {
				l.ends[end.Shard] = end.Offset
			}
		}
		x.Feed().Replay(0, &x.stopped, l.restoreServed, func() {
			if l.unserved == math.MaxInt64 {
				finish()
			} else {
				x.Feed().Replay(l.unserved, &x.stopped, l.admitUnserved, finish)
			}
		})
	})
}

// restoreServed takes a record in the first pass.
func (l *loader) restoreServed(r *model.Record) bool {
	l.noteProgress(min(r.Offset, l.unserved))
	m := &l.message
	if m.Load(r); m.Name == nil {
		return true
	}
	old, exists := l.get(m.Name)
	if m.Unserved {
		l.unserved = min(l.unserved, r.Offset)
		if exists {
			l.forget(m.Name, &old)
		}
		return true
	}
	for !exists && len(m.Value) > 0 && l.copied.Len() > 0 && l.copied.Bytes() >= l.loop.Config.RetainedBytesMax {
		l.dropOldest(r.Offset)
	}
	l.putCopy(m)
	return true
}

// admitUnserved takes a record in the second pass. A name that this pass has admitted also follows its later records.
func (l *loader) admitUnserved(r *model.Record) bool {
	l.noteProgress(r.Offset)
	m := &l.message
	if m.Load(r); m.Name == nil {
		return true
	}
	if old, exists := l.get(m.Name); exists && old.copy < r.Offset || !exists && (m.Unserved || len(m.Value) == 0) {
		l.putCopy(m)
	}
	return true
}

// noteProgress notes that the records from an offset on have yet to be loaded.
func (l *loader) noteProgress(offset int64) {
	if end, known := l.ends[l.Feed().ID]; known {
		l.unloaded = max(end-offset, 0)
	}
}

func (l *loader) putCopy(m *mapping.Message) {
	// Only committed records are copied, so a log that ends below the original has been truncated.
	end, known := l.ends[m.Source.Shard]
	l.put(m, entry{source: m.Source, copy: m.Offset, truncated: known && m.Source.Offset >= end})
}

// dropOldest removes up to dropsMax names from memory, among those in the oldest eighth of the offsets up to the one being read.
// An exact order would need a second index, by offset.
func (l *loader) dropOldest(reading int64) {
	var names [][]byte
	l.swept = l.copied.Scan(l.swept, func(name, value []byte) bool {
		if offset := l.codec.decode(value).copy; offset < l.horizon {
			names = append(names, bytes.Clone(name))
		} else {
			l.oldest = min(l.oldest, offset)
		}
		return len(names) < dropsMax
	})
	if l.swept == "" {
		l.horizon, l.oldest = l.oldest+(reading-l.oldest)/8+1, reading
	}
	for _, name := range names {
		e, _ := l.get(name)
		l.forget(name, &e)
		l.overflow(name, &e)
	}
}
