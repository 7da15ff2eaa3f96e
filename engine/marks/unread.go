package marks

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/ondisk"
)

// UnreadKey is the key prefix under which the index store holds a shard's Unread.
const UnreadKey = 'r'

// Span is a part of the log that the derived state does not reflect, because it was damaged when the state was rebuilt,
// or was copied as a placeholder.
type Span struct {
	// From is the first offset of the oldest transaction that was open there. Their outcomes are unknown.
	From      int64
	Base, End int64 // the offsets that could not be read
}

// Unread says how far the other kinds of state can be trusted. It is saved in one checkpoint with them.
type Unread struct {
	unread atomic.Pointer[[]Span] // in order; nil if there are none

	// checked is false until a replay has compared doubtful state with the log. An earlier release, for one, may have skipped the
	// records behind damage.
	checked bool
	changed bool // since the last checkpoint
}

// Set notes that the state reflects all of the log but the given spans.
func (m *Unread) Set(unread []Span) {
	m.checked = true
	m.changed = true
	if len(unread) == 0 {
		m.unread.Store(nil)
	} else {
		m.unread.Store(&unread)
	}
}

// Doubt marks the state as unchecked. The replayer compares it with the log once the shard is in use.
func (m *Unread) Doubt() {
	m.checked = false
	m.changed = true
}

// Spans returns the unread spans, which the caller must not change. It needs no lock.
func (m *Unread) Spans() []Span {
	if unread := m.unread.Load(); unread != nil {
		return *unread
	}
	return nil
}

// Add appends a span that the state in use has passed over, and marks the state as unchecked.
func (m *Unread) Add(s Span) {
	m.Set(append(slices.Clip(m.Spans()), s))
	m.Doubt()
}

// Checked reports whether the state is known to match the log outside the spans.
func (m *Unread) Checked() bool { return m.checked }

// Overlaps reports whether any of the offsets [from, end) is unread. It needs no lock.
func (m *Unread) Overlaps(from, end int64) bool {
	return slices.ContainsFunc(m.Spans(), func(u Span) bool { return u.Base < end && from < u.End })
}

// keep forgets the spans for which needed is false.
func (m *Unread) keep(needed func(Span) bool) {
	all := m.Spans()
	left := slices.DeleteFunc(slices.Clone(all), func(u Span) bool { return !needed(u) })
	if len(left) < len(all) {
		checked := m.checked
		m.Set(left)
		m.checked = checked
	}
}

func (*Unread) Note(logstate.Append) {}
func (*Unread) Confirm(int64)        {}
func (*Unread) Undo(int64)           {}

func (m *Unread) Trim(start int64) { m.keep(func(u Span) bool { return u.End > start }) }

func (m *Unread) Cut(c *logstate.Cut) func() {
	return func() { m.keep(func(u Span) bool { return u.Base < c.End }) }
}

// Checkpoint adds the mark to c if it has changed. The returned function marks it as changed again, for a checkpoint that is not
// committed.
func (m *Unread) Checkpoint(c *logstate.Checkpoint) func() {
	if !m.changed {
		return nil
	}

	value := []byte{ondisk.ValueVersion, ondisk.BoolByte(m.checked)}
	for _, u := range m.Spans() {
		value = binary.BigEndian.AppendUint64(value, uint64(u.From))
		value = binary.BigEndian.AppendUint64(value, uint64(u.Base))
		value = binary.BigEndian.AppendUint64(value, uint64(u.End))
	}

	c.Entries = append(c.Entries, indexstore.StateEntry{Value: value})
	m.changed = false
	return func() { m.changed = true }
}

// Load restores the mark. A checkpoint without one, as from an earlier release, leaves the state unchecked.
func (m *Unread) Load(c *logstate.Checkpoint) error {
	const (
		headSize = 2 // version, checked
		spanSize = 3 * 8
	)

	var unread []Span
	checked := false
	for _, e := range c.Entries {
		if len(e.Value) < headSize || e.Value[0] != ondisk.ValueVersion || (len(e.Value)-headSize)%spanSize != 0 {
			return fmt.Errorf("replay mark: %w", ondisk.ErrCorrupt)
		}
		checked = e.Value[1] != 0
		for b := range slices.Chunk(e.Value[headSize:], spanSize) {
			unread = append(unread, Span{
				From: int64(binary.BigEndian.Uint64(b)),
				Base: int64(binary.BigEndian.Uint64(b[8:])),
				End:  int64(binary.BigEndian.Uint64(b[16:])),
			})
		}
	}

	m.Set(unread)
	m.checked = checked
	m.changed = false
	return nil
}

func (m *Unread) Inspect() (lines []string) {
	for _, u := range m.Spans() {
		lines = append(lines, fmt.Sprintf("offsets %d-%d: not replayed", u.Base, u.End-1))
	}
	return lines
}

// WithSpan returns spans with a further one at their end, which is merged with the last if they touch.
func WithSpan(spans []Span, from, base, end int64) []Span {
	if last := len(spans) - 1; last >= 0 && spans[last].End == base {
		from = min(from, spans[last].From)
		base = spans[last].Base
		spans = spans[:last]
	}
	// Clip forces a copy, since readers may share the old slice.
	return append(slices.Clip(spans), Span{From: from, Base: base, End: end})
}
