package txn

import (
	"encoding/binary"
	"iter"
	"maps"
	"strings"

	"github.com/RaduBerinde/btreemap"

	"millrace/internal/fields"
)

// Table is the stored state of all transactional ids. It is copy-on-write: a clone costs the same at any size.
type Table struct {
	states *btreemap.BTreeMap[string, *tableEntry]
	clones uint64
	bytes  int64
}

type tableEntry struct {
	State
	clones uint64 // Table.clones when the entry was made. If that has risen since, a clone shares the entry.
}

const tableDegree = 32

// NewTable returns an empty table.
func NewTable() Table {
	return Table{states: btreemap.New[string, *tableEntry](tableDegree, strings.Compare)}
}

// Len returns the number of transactional ids.
func (t *Table) Len() int { return t.states.Len() }

// Bytes returns the sum of State.Bytes.
func (t *Table) Bytes() int64 { return t.bytes }

// Get returns the state of an id, or nil. It is read-only, and valid until the next Apply.
func (t *Table) Get(id string) *State {
	if _, e, ok := t.states.Get(id); ok {
		return &e.State
	}
	return nil
}

// All yields the states in the order of their ids, as Get returns them.
func (t *Table) All() iter.Seq[*State] {
	return func(yield func(*State) bool) {
		t.states.AscendFunc(btreemap.Min[string](), btreemap.Max[string](), func(_ string, e *tableEntry) bool { return yield(&e.State) })
	}
}

// Apply applies a change and returns the new state as Get does, or nil after a deletion.
func (t *Table) Apply(c *Change) *State {
	id, e, exists := t.states.Get(c.ID)
	if exists {
		t.bytes -= e.Bytes()
	}
	if c.Delete {
		t.states.Delete(c.ID)
		return nil
	}

	if !exists {
		id = c.ID
		e = &tableEntry{clones: t.clones}
		t.states.ReplaceOrInsert(id, e)
	} else if e.clones != t.clones { // A clone shares the entry, so the change goes to a copy.
		state := State{Record: e.Record, partitions: maps.Clone(e.partitions), groups: maps.Clone(e.groups)}
		e = &tableEntry{State: state, clones: t.clones}
		t.states.ReplaceOrInsert(id, e)
	}

	e.Apply(c)
	e.ID = id // The key and the record share one string.
	t.bytes += e.Bytes()
	return &e.State
}

// Clone returns a table that later changes do not reach. It is read-only, and any goroutine may read it. For t, Clone is a write.
func (t *Table) Clone() Table {
	t.clones++
	return Table{states: t.states.Clone(), bytes: t.bytes}
}

// Write encodes the table; see docs/contributing/format.md.
func (t *Table) Write(w *fields.Writer) {
	w.B = binary.AppendUvarint(w.B, uint64(t.Len()))
	for s := range t.All() {
		whole := s.Whole()
		w.B = whole.Append(w.B)
		if !w.Spill() {
			return
		}
	}
}

// ParseTable decodes what Write wrote. Errors are recorded in r.
func ParseTable(r *fields.Reader) Table {
	t := NewTable()
	for range r.Count(2) {
		t.Apply(ParseChange(r))
	}
	return t
}
