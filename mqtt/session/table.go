package session

import (
	"hash/maphash"

	"millrace/internal/fields"
)

// Table holds the sessions in encoded form, many in each allocation, so that a million of them cost the garbage collector
// almost nothing.
type Table struct {
	seed    maphash.Seed
	buckets [][]byte // Each is a sequence of client IDs, each followed by its record.
	due     []int64  // For each bucket, a time before which none of its sessions needs attention.
	soonest int64    // The same for the whole table.
	count   int
	offline int
	bytes   int
}

// NewTable returns an empty table. The number of buckets is fixed, and a lookup scans one bucket.
func NewTable(buckets int) Table {
	return Table{seed: maphash.MakeSeed(), buckets: make([][]byte, buckets), due: make([]int64, buckets)}
}

// Len returns the number of sessions.
func (t *Table) Len() int { return t.count }

// Buckets returns the number of buckets.
func (t *Table) Buckets() int { return len(t.buckets) }

// Offline returns the number of sessions that no connection holds.
func (t *Table) Offline() int { return t.offline }

// Bytes returns the size of all client ids and encoded records.
func (t *Table) Bytes() int { return t.bytes }

// Memory returns what the sessions take of the heap: their entries, and the room that the buckets keep for growth. It does not
// depend on their history, so that a table that fits also fits when it is loaded again.
func (t *Table) Memory() int64 { return int64(t.bytes+8*t.count) * 9 / 8 }

// find returns the bucket of a client ID, the range of its entry in that bucket, and its record or nil.
func (t *Table) find(id string) (bucket, start, end int, value []byte) {
	bucket = int(maphash.String(t.seed, id) % uint64(len(t.buckets)))
	all := t.buckets[bucket]
	for rest := all; len(rest) > 0; start = end {
		var key []byte
		key, rest = fields.CutNullable(rest)
		value, rest = fields.CutNullable(rest)
		end = len(all) - len(rest)
		if string(key) == id {
			return bucket, start, end, value
		}
	}
	return bucket, end, end, nil
}

// Get returns a record whose bytes are valid until the next Put.
func (t *Table) Get(id string) (Record, bool) {
	_, _, _, value := t.find(id)
	return ParseRecord(value)
}

// Put stores a copy of an encoded record. A nil value removes the record.
func (t *Table) Put(id string, value []byte) {
	bucket, start, end, old := t.find(id)
	t.tally(id, old, -1)
	b := append(t.buckets[bucket][:start], t.buckets[bucket][end:]...)
	s, ok := t.tally(id, value, 1)
	need := len(b)
	if ok {
		need += 8 + len(id) + len(value)
	}
	if need > cap(b) || need < cap(b)*3/4 { // Growing with append would leave more room unused.
		b = append(make([]byte, 0, need+need/8), b...)
	}
	if ok {
		b = fields.AppendNullable(fields.AppendNullable(b, []byte(id)), value)
		t.due[bucket], t.soonest = min(t.due[bucket], s.dueAt()), min(t.soonest, s.dueAt())
	}
	t.buckets[bucket] = b
}

func (t *Table) tally(id string, value []byte, n int) (Record, bool) {
	s, ok := ParseRecord(value)
	if ok {
		t.count += n
		t.bytes += n * (len(id) + len(value))
		if s.Token == 0 {
			t.offline += n
		}
	}
	return s, ok
}

// Each visits the sessions of a bucket, and returns its size in bytes. visit must not change the table.
func (t *Table) Each(bucket int, visit func(id []byte, s Record)) (size int) {
	for rest := t.buckets[bucket]; len(rest) > 0; {
		var id, value []byte
		id, rest = fields.CutNullable(rest)
		value, rest = fields.CutNullable(rest)
		s, _ := ParseRecord(value)
		visit(id, s)
	}
	return len(t.buckets[bucket])
}
