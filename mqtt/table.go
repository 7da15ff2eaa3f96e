package mqtt

import (
	"encoding/binary"
	"hash/maphash"
	"math"

	"millrace/perf/fields"
)

const (
	neverExpires = math.MaxUint32
	never        = math.MaxInt64
	tableBuckets = 1 << 15
)

// session is what the coordinator knows of a client id.
type session struct {
	Number    uint64 // the token of the connection that began it
	Token     uint64 // of the connection that holds it; 0: offline
	Holder    address
	Expiry    uint32 // seconds, like the next two
	WillDelay uint32
	KeepAlive uint16
	Will      []byte
	Body      []byte // a state

	leftAt   int64 // Unix milliseconds
	orphaned bool  // its node died, so the client has until leftAt to come back
	volatile bool  // it is not in the log
}

func (s *session) endsAt() int64 {
	if s.Token != 0 || s.Expiry == neverExpires {
		return never
	}
	return s.leftAt + 1000*int64(s.Expiry)
}

// dueAt returns when the will is to be published or the session ends.
func (s *session) dueAt() int64 {
	if s.Token == 0 && len(s.Will) > 0 {
		return min(s.endsAt(), s.leftAt+1000*int64(s.WillDelay))
	}
	return s.endsAt()
}

func (s *session) encode() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 64+len(s.Will)+len(s.Body)), s.Number)
	b = appendVarints(b, int64(s.Token), int64(s.Holder.Node), s.Holder.Epoch, int64(s.Holder.Loop),
		int64(s.Expiry), int64(s.WillDelay), int64(s.KeepAlive), s.leftAt)
	b = fields.AppendBool(fields.AppendBool(b, s.orphaned), s.volatile)
	return append(append(appendCount(b, len(s.Will)), s.Will...), s.Body...)
}

// parseSession shares the bytes of b.
func parseSession(b []byte) (s session, ok bool) {
	r := fields.New(b)
	s = session{Number: r.Uint64(), Token: uint64(r.Varint()), Holder: address{int32(r.Varint()), r.Varint(), int(r.Varint())},
		Expiry: uint32(r.Varint()), WillDelay: uint32(r.Varint()), KeepAlive: uint16(r.Varint()), leftAt: r.Varint(),
		orphaned: r.Bool(), volatile: r.Bool(), Will: r.Take(r.Count(1)), Body: r.Rest()}
	return s, r.Err() == nil
}

// table holds the sessions encoded, many to an allocation, so that a million of them cost the garbage collector nothing.
type table struct {
	seed    maphash.Seed
	buckets [tableBuckets][]byte // client ids and sessions in turn
	due     [tableBuckets]int64  // no session of the bucket needs attention earlier
	soonest int64                // nor any of the table
	count   int
	offline int
	bytes   int
}

// find returns the bucket of a client id, the bounds of its entry there, and its session or nil.
func (t *table) find(id string) (bucket, start, end int, value []byte) {
	bucket = int(maphash.String(t.seed, id) % tableBuckets)
	all := t.buckets[bucket]
	for rest := all; len(rest) > 0; start = end {
		var key []byte
		key, rest = cutNullable(rest)
		value, rest = cutNullable(rest)
		if end = len(all) - len(rest); string(key) == id {
			return bucket, start, end, value
		}
	}
	return bucket, end, end, nil
}

// get returns a session whose bytes are valid until the next put.
func (t *table) get(id string) (session, bool) {
	_, _, _, value := t.find(id)
	return parseSession(value)
}

// put copies an encoded session; nil removes it.
func (t *table) put(id string, value []byte) {
	bucket, start, end, old := t.find(id)
	t.tally(id, old, -1)
	b := append(t.buckets[bucket][:start], t.buckets[bucket][end:]...)
	s, ok := t.tally(id, value, 1)
	need := len(b)
	if ok {
		need += 8 + len(id) + len(value)
	}
	if need > cap(b) || need < cap(b)/2 { // append would leave more room unused
		b = append(make([]byte, 0, need+need/8), b...)
	}
	if ok {
		b = appendNullable(appendNullable(b, []byte(id)), value)
		t.due[bucket], t.soonest = min(t.due[bucket], s.dueAt()), min(t.soonest, s.dueAt())
	}
	t.buckets[bucket] = b
}

func (t *table) tally(id string, value []byte, n int) (session, bool) {
	s, ok := parseSession(value)
	if ok {
		t.count += n
		t.bytes += n * (len(id) + len(value))
		if s.Token == 0 {
			t.offline += n
		}
	}
	return s, ok
}

// each visits the sessions of a bucket. visit must not change the table.
func (t *table) each(bucket int, visit func(id []byte, s session)) {
	for rest := t.buckets[bucket]; len(rest) > 0; {
		var id, value []byte
		id, rest = cutNullable(rest)
		value, rest = cutNullable(rest)
		s, _ := parseSession(value)
		visit(id, s)
	}
}
