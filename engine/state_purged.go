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

// keyPurged is the key prefix under which the index store holds a shard's Purged offset.
const keyPurged = 'g'

// Purged returns the offset below which the log may lack tombstones and transaction markers, because compaction removed them here
// or in the log that this one was copied from. A log that ends below it cannot be continued from this one: it would never learn
// that a key was deleted or a transaction aborted. It does not block.
func (sh *Shard) Purged() int64 { return sh.Current().purged.offset.Load() }

// RaisePurged raises Purged to offset, or to the log end if that is lower. The next checkpoint saves it. It does not block.
func (sh *Shard) RaisePurged(offset int64) {
	current := sh.Current()
	if offset <= max(current.purged.offset.Load(), current.logStart.Load()) {
		return
	}

	sh.changeRole(func(sh *Shard, _ *deliverer) { sh.purged.raise(min(offset, sh.logEnd.Load())) })
	sh.Current().noteChanged(0)
}

// purgeMark is the logstate.State that holds the Purged offset.
type purgeMark struct {
	offset atomic.Int64
	saved  atomic.Int64 // the value in the index store
}

func openPurgeMark(sh *Shard) logstate.State {
	sh.purged.offset.Store(0)
	sh.purged.saved.Store(0)
	return &sh.purged
}

func (m *purgeMark) raise(offset int64) { m.offset.Store(max(m.offset.Load(), offset)) }

// Note reconstructs the offset during recovery, for appends that no checkpoint covers. Recovery cannot tell which records
// compaction removed, so it assumes that they included tombstones.
func (m *purgeMark) Note(a logstate.Append) {
	if a.Pending {
		return
	}

	h := a.Header
	offsets := h.LastOffset - h.BaseOffset + 1
	lacksRecords := h.Kind == model.KindData && int64(h.RecordCount) < offsets
	if lacksRecords || h.Kind == model.KindEmpty {
		m.raise(h.LastOffset + 1)
	} else if a.Skipped > 0 {
		m.raise(h.BaseOffset)
	}
}

func (*purgeMark) Confirm(int64) {}

func (*purgeMark) Undo(int64) {}

func (m *purgeMark) Cut(c *logstate.Cut) func() {
	return func() { m.offset.Store(min(m.offset.Load(), c.End)) }
}

func (*purgeMark) Trim(int64) {}

func (m *purgeMark) Checkpoint(c *logstate.Checkpoint) func() {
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

func (m *purgeMark) Load(c *logstate.Checkpoint) error {
	for _, e := range c.Entries {
		if len(e.Value) != 1+8 || e.Value[0] != ondisk.ValueVersion {
			return fmt.Errorf("purged offset: %w", ErrCorrupt)
		}
		offset := int64(binary.BigEndian.Uint64(e.Value[1:]))
		m.offset.Store(offset)
		m.saved.Store(offset)
	}
	return nil
}

// Inspect returns nothing, since equal logs may have different Purged offsets.
func (*purgeMark) Inspect() []string { return nil }
