package engine

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// keyUndated is the key prefix under which the index store holds a shard's undatedRange.
const keyUndated = 'u'

// undatedRange is the logstate.State that bounds the offsets of records without a timestamp, so that retention does not age them by the
// timestamps of their neighbours. It may be too wide, which only makes segments count their age from their last append.
type undatedRange struct {
	from, end atomic.Int64
	changed   bool // since the last checkpoint
}

func openUndatedRange(sh *Shard) logstate.State {
	sh.undated.from.Store(0)
	sh.undated.end.Store(0)
	sh.undated.changed = false
	return &sh.undated
}

// overlaps reports whether the offsets [from, end) may have a record without a timestamp. It needs no lock.
func (u *undatedRange) overlaps(from, end int64) bool {
	return max(from, u.from.Load()) < min(end, u.end.Load())
}

func (u *undatedRange) set(from, end int64) {
	u.from.Store(from)
	u.end.Store(end)
	u.changed = true
}

// add widens the range to include the offsets [from, end).
func (u *undatedRange) add(from, end int64) {
	if from >= end {
		return
	}
	if u.end.Load() > 0 {
		from, end = min(from, u.from.Load()), max(end, u.end.Load())
	}
	u.set(from, end)
}

func (u *undatedRange) Note(a logstate.Append) {
	if h := a.Header; h.MaxTimestamp < 0 && h.Kind == model.KindData {
		u.add(h.BaseOffset, h.LastOffset+1)
	}
}

func (*undatedRange) Confirm(int64)            {}
func (*undatedRange) Undo(int64)               {}
func (*undatedRange) Cut(*logstate.Cut) func() { return func() {} }

func (u *undatedRange) Trim(start int64) {
	if end := u.end.Load(); 0 < end && end <= start {
		u.set(0, 0)
	}
}

func (u *undatedRange) Checkpoint(c *logstate.Checkpoint) func() {
	if !u.changed {
		return nil
	}

	value := []byte{ondisk.ValueVersion}
	value = binary.BigEndian.AppendUint64(value, uint64(u.from.Load()))
	value = binary.BigEndian.AppendUint64(value, uint64(u.end.Load()))
	c.Entries = append(c.Entries, indexstore.StateEntry{Value: value})

	u.changed = false
	return func() { u.changed = true }
}

func (u *undatedRange) Load(c *logstate.Checkpoint) error {
	for _, e := range c.Entries {
		if len(e.Value) != 1+2*8 || e.Value[0] != ondisk.ValueVersion {
			return fmt.Errorf("range of records without a timestamp: %w", ErrCorrupt)
		}
		u.from.Store(int64(binary.BigEndian.Uint64(e.Value[1:])))
		u.end.Store(int64(binary.BigEndian.Uint64(e.Value[9:])))
	}
	return nil
}

// Inspect returns nothing, since equal logs may have ranges of different widths.
func (*undatedRange) Inspect() []string { return nil }
