package marks

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// UndatedKey is the key prefix under which the index store holds a shard's Undated.
const UndatedKey = 'u'

// Undated bounds the offsets of records without a timestamp, so that retention does not age them by the timestamps of their
// neighbours. It may be too wide, which only makes segments count their age from their last append.
type Undated struct {
	from, end atomic.Int64
	changed   bool // since the last checkpoint
}

// Reset makes it the mark of an empty log.
func (u *Undated) Reset() {
	u.from.Store(0)
	u.end.Store(0)
	u.changed = false
}

// Overlaps reports whether the offsets [from, end) may have a record without a timestamp. It needs no lock.
func (u *Undated) Overlaps(from, end int64) bool {
	return max(from, u.from.Load()) < min(end, u.end.Load())
}

// Include widens the range to include another.
func (u *Undated) Include(other *Undated) { u.add(other.from.Load(), other.end.Load()) }

func (u *Undated) set(from, end int64) {
	u.from.Store(from)
	u.end.Store(end)
	u.changed = true
}

// add widens the range to include the offsets [from, end).
func (u *Undated) add(from, end int64) {
	if from >= end {
		return
	}
	if u.end.Load() > 0 {
		from, end = min(from, u.from.Load()), max(end, u.end.Load())
	}
	u.set(from, end)
}

func (u *Undated) Note(a logstate.Append) {
	if h := a.Header; h.MaxTimestamp < 0 && h.Kind == model.KindData {
		u.add(h.BaseOffset, h.LastOffset+1)
	}
}

func (*Undated) Confirm(int64)            {}
func (*Undated) Undo(int64)               {}
func (*Undated) Cut(*logstate.Cut) func() { return func() {} }

func (u *Undated) Trim(start int64) {
	if end := u.end.Load(); 0 < end && end <= start {
		u.set(0, 0)
	}
}

func (u *Undated) Checkpoint(c *logstate.Checkpoint) func() {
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

func (u *Undated) Load(c *logstate.Checkpoint) error {
	for _, e := range c.Entries {
		if len(e.Value) != 1+2*8 || e.Value[0] != ondisk.ValueVersion {
			return fmt.Errorf("range of records without a timestamp: %w", ondisk.ErrCorrupt)
		}
		u.from.Store(int64(binary.BigEndian.Uint64(e.Value[1:])))
		u.end.Store(int64(binary.BigEndian.Uint64(e.Value[9:])))
	}
	return nil
}

// Inspect returns nothing, since equal logs may have ranges of different widths.
func (*Undated) Inspect() []string { return nil }
