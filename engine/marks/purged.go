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

// PurgedKey is the key prefix under which the index store holds a shard's Purged.
const PurgedKey = 'g'

// Purged is the offset below which a log may lack tombstones and transaction markers.
type Purged struct {
	offset atomic.Int64
	saved  atomic.Int64 // the value in the index store
}

// Reset makes it the mark of an empty log.
func (m *Purged) Reset() {
	m.offset.Store(0)
	m.saved.Store(0)
}

// Offset returns the mark. It needs no lock.
func (m *Purged) Offset() int64 { return m.offset.Load() }

// Saved returns the mark of the last committed checkpoint. It needs no lock.
func (m *Purged) Saved() int64 { return m.saved.Load() }

// Raise moves the mark up to offset, unless it is higher.
func (m *Purged) Raise(offset int64) { m.offset.Store(max(m.offset.Load(), offset)) }

// Note reconstructs the offset during recovery, for appends that no checkpoint covers. Recovery cannot tell which records
// compaction removed, so it assumes that they included tombstones.
func (m *Purged) Note(a logstate.Append) {
	if a.Pending {
		return
	}

	h := a.Header
	offsets := h.LastOffset - h.BaseOffset + 1
	lacksRecords := h.Kind == model.KindData && int64(h.RecordCount) < offsets
	if lacksRecords || h.Kind == model.KindEmpty {
		m.Raise(h.LastOffset + 1)
	} else if a.Skipped > 0 {
		m.Raise(h.BaseOffset)
	}
}

func (*Purged) Confirm(int64) {}

func (*Purged) Undo(int64) {}

func (m *Purged) Cut(c *logstate.Cut) func() {
	return func() { m.offset.Store(min(m.offset.Load(), c.End)) }
}

func (*Purged) Trim(int64) {}

func (m *Purged) Checkpoint(c *logstate.Checkpoint) func() {
	offset := m.offset.Load()
	if offset == m.saved.Load() {
		return nil
	}

	value := []byte{ondisk.ValueVersion}
	value = binary.BigEndian.AppendUint64(value, uint64(offset))
	c.Entries = append(c.Entries, indexstore.StateEntry{Value: value})
	c.Committed = func() { m.saved.Store(offset) }
	return nil
}

func (m *Purged) Load(c *logstate.Checkpoint) error {
	for _, e := range c.Entries {
		if len(e.Value) != 1+8 || e.Value[0] != ondisk.ValueVersion {
			return fmt.Errorf("purged offset: %w", ondisk.ErrCorrupt)
		}
		offset := int64(binary.BigEndian.Uint64(e.Value[1:]))
		m.offset.Store(offset)
		m.saved.Store(offset)
	}
	return nil
}

// Inspect returns nothing, since equal logs may have different marks.
func (*Purged) Inspect() []string { return nil }
