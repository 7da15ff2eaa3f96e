package engine

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"

	"millrace/engine/indexstore"
	"millrace/engine/logstate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// keyReplay is the key prefix under which the index store holds a shard's replayMark.
const keyReplay = 'r'

// unreadSpan is a part of the log that the derived state does not reflect, because it was damaged when the state was rebuilt,
// or was copied as a placeholder.
type unreadSpan struct {
	// from is the first offset of the oldest transaction that was open there. Their outcomes are unknown.
	from      int64
	base, end int64 // the offsets that could not be read
}

// replayMark is the logstate.State that says how far the other kinds of state can be trusted. It is saved in one checkpoint with them.
type replayMark struct {
	unread atomic.Pointer[[]unreadSpan] // in order; nil if there are none
	due    atomic.Bool                  // the replayer should look at the shard

	// checked is false until a replay has compared doubtful state with the log. An earlier release, for one, may have skipped the
	// records behind damage.
	checked bool
	changed bool // since the last checkpoint
}

func openReplayMark(sh *Shard) logstate.State {
	sh.replayMark.set(nil)
	return &sh.replayMark
}

// set notes that the state reflects all of the log but the given spans.
func (m *replayMark) set(unread []unreadSpan) {
	m.checked = true
	m.changed = true
	if len(unread) == 0 {
		m.unread.Store(nil)
	} else {
		m.unread.Store(&unread)
	}
}

// doubt marks the state as unchecked. The replayer compares it with the log once the shard is in use.
func (m *replayMark) doubt() {
	m.checked = false
	m.changed = true
}

// spans returns the unread spans, which the caller must not change. It needs no lock.
func (m *replayMark) spans() []unreadSpan {
	if unread := m.unread.Load(); unread != nil {
		return *unread
	}
	return nil
}

// keep forgets the spans for which needed is false.
func (m *replayMark) keep(needed func(unreadSpan) bool) {
	all := m.spans()
	left := slices.DeleteFunc(slices.Clone(all), func(u unreadSpan) bool { return !needed(u) })
	if len(left) < len(all) {
		checked := m.checked
		m.set(left)
		m.checked = checked
	}
}

func (*replayMark) Note(logstate.Append) {}
func (*replayMark) Confirm(int64)        {}
func (*replayMark) Undo(int64)           {}

func (m *replayMark) Trim(start int64) { m.keep(func(u unreadSpan) bool { return u.end > start }) }

func (m *replayMark) Cut(c *logstate.Cut) func() {
	return func() { m.keep(func(u unreadSpan) bool { return u.base < c.End }) }
}

// Checkpoint adds the mark to c if it has changed. The returned function marks it as changed again, for a checkpoint that is not
// committed.
func (m *replayMark) Checkpoint(c *logstate.Checkpoint) func() {
	if !m.changed {
		return nil
	}

	value := []byte{ondisk.ValueVersion, ondisk.BoolByte(m.checked)}
	for _, u := range m.spans() {
		value = binary.BigEndian.AppendUint64(value, uint64(u.from))
		value = binary.BigEndian.AppendUint64(value, uint64(u.base))
		value = binary.BigEndian.AppendUint64(value, uint64(u.end))
	}

	c.Entries = append(c.Entries, indexstore.StateEntry{Value: value})
	m.changed = false
	return func() { m.changed = true }
}

// Load restores the mark. A checkpoint without one, as from an earlier release, leaves the state unchecked.
func (m *replayMark) Load(c *logstate.Checkpoint) error {
	const (
		headSize = 2 // version, checked
		spanSize = 3 * 8
	)

	var unread []unreadSpan
	checked := false
	for _, e := range c.Entries {
		if len(e.Value) < headSize || e.Value[0] != ondisk.ValueVersion || (len(e.Value)-headSize)%spanSize != 0 {
			return fmt.Errorf("replay mark: %w", ErrCorrupt)
		}
		checked = e.Value[1] != 0
		for b := range slices.Chunk(e.Value[headSize:], spanSize) {
			unread = append(unread, unreadSpan{
				from: int64(binary.BigEndian.Uint64(b)),
				base: int64(binary.BigEndian.Uint64(b[8:])),
				end:  int64(binary.BigEndian.Uint64(b[16:])),
			})
		}
	}

	m.set(unread)
	m.checked = checked
	m.changed = false
	return nil
}

func (m *replayMark) Inspect() (lines []string) {
	for _, u := range m.spans() {
		lines = append(lines, fmt.Sprintf("offsets %d-%d: not replayed", u.base, u.end-1))
	}
	return lines
}

// noteUnreadLocked records the offsets [base, end) as unread. It is called for a placeholder without a producer, which may stand for
// any appends and markers. The replay that has to follow forgets the transactions that are open there.
func (sh *Shard) noteUnreadLocked(base, end int64) {
	from := base
	if first, open := sh.transactions.OldestOpen(); open {
		from = first
	}

	m := &sh.replayMark
	m.set(append(slices.Clip(m.spans()), unreadSpan{from: from, base: base, end: end}))
	m.checked = false
}

// outcomesKnownUntil returns the end of the offsets, from the given one on, whose transactions' outcomes the shard knows, or upTo
// if that is lower. It does not block.
func (sh *Shard) outcomesKnownUntil(from, upTo int64) int64 {
	for _, u := range sh.replayMark.spans() {
		if u.end <= from || u.from >= upTo {
			continue
		}

		// Lost records that interrupt no transaction are just damage, which compaction and uploads can pass.
		d, known := sh.DamageAt(max(u.base, from))
		lost := known && d.State == DamageLost && d.End >= u.end
		interruptsTransaction := u.from < u.base
		if interruptsTransaction || !lost {
			upTo = max(u.from, from)
		}
	}
	return upTo
}

// unreadUntil returns the time by which the records that a segment could not replay were written, or 0 if there are none. Their
// timestamps are unknown, and retention must not delete them from the other replicas by those of older records.
func (sh *Shard) unreadUntil(s *segment) int64 {
	list := sh.list.Load()
	end := s.next.Load()
	unread := slices.ContainsFunc(sh.replayMark.spans(), func(u unreadSpan) bool { return u.base < end && s.base < u.end })
	if next := list.find(end); unread && next < len(list.segments) {
		return list.segments[next].created
	}
	return 0
}

// replayable returns what stands for an extent in the derived state, or nil if the extent may have held anything. A data append
// changes the state only by its header.
func replayable(e *ondisk.Extent, stored []byte) []byte {
	if e.Err == nil {
		return stored
	}

	isData := e.HasHeader() && e.Header.Kind == model.KindData
	standsForAnything := e.Placeholder && e.Header.ProducerID < 0
	if isData && !standsForAnything {
		return ondisk.AppendPlaceholder(nil, e.Header)
	}
	return nil
}

// withUnread returns spans with a further one at their end, which is merged with the last if they touch.
func withUnread(spans []unreadSpan, from, base, end int64) []unreadSpan {
	if last := len(spans) - 1; last >= 0 && spans[last].end == base {
		from = min(from, spans[last].from)
		base = spans[last].base
		spans = spans[:last]
	}
	// Clip forces a copy, since readers may share the old slice.
	return append(slices.Clip(spans), unreadSpan{from: from, base: base, end: end})
}
