package checker

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/test/brokertest"
)

const (
	idBytes        = 6
	recordBytesMax = 3 << 20
	// clockErrorMax exceeds the error of any broker's clock.
	clockErrorMax = OneDay / 2
)

func pick[T any](choices ...T) T { return choices[rand.IntN(len(choices))] }

func oneIn(n int) bool { return n > 0 && rand.IntN(n) == 0 }

// upTo draws a number below limit such that every order of magnitude is equally likely.
func upTo(limit int) int {
	bits := 0
	for limit>>bits > 0 {
		bits++
	}
	return rand.IntN(max(1, limit>>rand.IntN(max(1, bits))))
}

// shape is the kind of records that the users of one topic write.
type shape struct {
	valueBytes, keyBytes, headers int // limits of a usual record
	largeOneIn, largeBytes        int
	burstOneIn                    int
	noise                         int // how many of four values do not compress
	disorder                      time.Duration

	mu        sync.Mutex
	spareSize int // what is left for large records and bursts, which take most of a run's CPU time
}

func drawShape() *shape {
	s := &shape{
		valueBytes: pick(16, 16, 200, 200, 600, 2000), keyBytes: pick(0, 8, 40, 300), headers: pick(0, 0, 2, 6),
		burstOneIn: pick(0, 0, 30), noise: pick(0, 1, 1, 4), disorder: pick(0, 10*time.Millisecond, time.Second, time.Hour),
		spareSize: 300 << 10,
	}
	switch rand.IntN(12) {
	case 0:
		s.largeOneIn, s.largeBytes, s.spareSize = 300, recordBytesMax, recordBytesMax
	case 1, 2:
		s.largeOneIn, s.largeBytes, s.spareSize = 100, 300<<10, 1500<<10
	case 3, 4, 5:
		s.largeOneIn, s.largeBytes, s.spareSize = 30, 20<<10, 600<<10
	}
	return s
}

func (s *shape) spend(size int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if size > s.spareSize {
		return false
	}
	s.spareSize -= size
	return true
}

// burst returns how many records a producer sends at once.
func (s *shape) burst() int {
	if s != nil && oneIn(s.burstOneIn) {
		if n := 20 + upTo(600); s.spend(n * 200) {
			return n
		}
	}
	return 1 + rand.IntN(10)
}

// filler returns bytes that begin with as much of the prefix as fits.
func (s *shape) filler(prefix []byte, size int) []byte {
	if rand.IntN(4) >= s.noise {
		return bytes.Repeat(prefix, size/len(prefix)+1)[:size]
	}
	b := append(make([]byte, 0, size+len(prefix)+8), prefix...)
	for state := rand.Uint64(); len(b) < size; state = state*6364136223846793005 + 1442695040888963407 {
		b = binary.LittleEndian.AppendUint64(b, state^state>>32)
	}
	return b[:size]
}

// field draws a key or a value, which may be null or empty.
func (s *shape) field(prefix []byte, limit int) []byte {
	switch {
	case limit == 0 || oneIn(12):
		return nil
	case oneIn(2):
		return s.filler(prefix, upTo(limit))
	}
	return s.filler(prefix, rand.IntN(limit))
}

// fill draws a record of at most about sizeMax bytes. A key, a timestamp or a null value that it has stays. The tag begins its
// value, or if that is too short its first header, or if it has none its key.
func (s *shape) fill(r *kgo.Record, tag []byte, sizeMax int) {
	ownKey := r.Key != nil
	if !ownKey {
		r.Key = s.field(tag, s.keyBytes)
	}
	if r.Value != nil {
		r.Value = s.field(tag, min(s.valueBytes, sizeMax))
		if r.Value == nil && ownKey { // It must not become a tombstone.
			r.Value = []byte{}
		}
	}
	r.Headers = nil
	for range rand.IntN(s.headers + 1) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: pick("", "h", "trace-id", strings.Repeat("é", 70)), Value: s.field(tag, 50)})
	}
	if size := min(sizeMax, s.largeBytes/8+upTo(s.largeBytes-s.largeBytes/8)); oneIn(s.largeOneIn) && r.Value != nil && s.spend(size) {
		switch large := s.filler(tag, size); {
		case oneIn(8) && !ownKey:
			r.Key = large
		case oneIn(8):
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "large", Value: large})
		default:
			r.Value = large
		}
	}
	switch {
	case len(r.Value) >= len(tag):
	case r.Headers == nil && !ownKey && oneIn(2):
		r.Key = tag
	default:
		r.Headers = slices.Insert(r.Headers, 0, kgo.RecordHeader{Key: "id", Value: tag})
	}
	if r.Timestamp.IsZero() {
		r.Timestamp = time.Now().Add(-rand.N(s.disorder + 1))
	}
}

// Value repeats the id, so that a reader can verify every byte.
func (id RecordID) Value() []byte {
	if id.Producer >= firstBulkyProducer && id.Number%64 == 63 {
		return bytes.Repeat(id.tag(), 30_000/idBytes)
	}
	return bytes.Repeat(id.tag(), 1+int(id.Number%100))
}

func (id RecordID) tag() []byte {
	return binary.BigEndian.AppendUint32([]byte{id.Producer, byte(id.Guarantee)}, id.Number)
}

func plainRecord(id RecordID) *kgo.Record { return &kgo.Record{Value: id.Value()} }

// idOf finds the tag where fill has put it.
func idOf(r brokertest.Record) (id RecordID, ok bool) {
	tag := r.Value
	if len(tag) < idBytes {
		tag = r.Key
		if len(r.Headers) > 0 {
			tag = r.Headers[0].Value
		}
	}
	if len(tag) < idBytes {
		return id, false
	}
	return RecordID{tag[0], Guarantee(tag[1]), binary.BigEndian.Uint32(tag[2:])}, true
}

func recordOf(r *kgo.Record) brokertest.Record {
	record := brokertest.Record{Key: r.Key, Value: r.Value, Timestamp: r.Timestamp.UnixMilli(), Offset: r.Offset}
	for _, h := range r.Headers {
		record.Headers = append(record.Headers, brokertest.Header(h))
	}
	return record
}

// Vary draws the content of a record in a varied lab, and remembers it for the readers.
func (w *Workload) Vary(id RecordID, r *kgo.Record, sizeMax int) *kgo.Record {
	if w.shape != nil {
		w.shape.fill(r, id.tag(), sizeMax)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.sent[id] = recordOf(r)
	}
	return r
}

func same(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

// difference names the first field in which a record is not what was sent, or returns "".
func (w *Workload) difference(got, sent brokertest.Record) string {
	skew := time.Duration(got.Timestamp-time.Now().UnixMilli()) * time.Millisecond
	switch {
	case !same(got.Key, sent.Key):
		return fmt.Sprintf("a key of %d bytes, %.30x, for one of %d", len(got.Key), got.Key, len(sent.Key))
	case !same(got.Value, sent.Value):
		return fmt.Sprintf("a value of %d bytes, %.30x, for one of %d", len(got.Value), got.Value, len(sent.Value))
	case !slices.EqualFunc(got.Headers, sent.Headers, func(a, b brokertest.Header) bool { return a.Key == b.Key && same(a.Value, b.Value) }):
		return fmt.Sprintf("the headers %.30q for %.30q", got.Headers, sent.Headers)
	case got.Timestamp == noTimestamp:
	case w.appendTime && skew.Abs() > clockErrorMax, !w.appendTime && got.Timestamp != sent.Timestamp:
		return fmt.Sprintf("the timestamp %d, and was sent with %d", got.Timestamp, sent.Timestamp)
	}
	return ""
}

// noTimestamp stands for the timestamp of a record whose reader does not know it.
const noTimestamp = -1 << 62

// ReadValue is for readers that know only the value of a record.
func (w *Workload) ReadValue(by string, at LogSlot, value []byte) RecordID {
	return w.readRecord(by, at, brokertest.Record{Value: value, Timestamp: noTimestamp})
}

// ReadRecord compares a record with what was sent, and with what others have seen in its slot.
func (w *Workload) ReadRecord(by string, r *kgo.Record) RecordID {
	return w.readRecord(by, LogSlot{r.Partition, r.Offset}, recordOf(r))
}

// ReadStored is ReadRecord for a record from a node's files.
func (w *Workload) ReadStored(by string, partition int32, r brokertest.Record) {
	w.readRecord(by, LogSlot{partition, r.Offset}, r)
}

func (w *Workload) readRecord(by string, at LogSlot, r brokertest.Record) RecordID {
	id, ok := idOf(r)
	w.mu.Lock()
	sent, varied := w.sent[id]
	w.mu.Unlock()
	if varied {
		if wrong := w.difference(r, sent); wrong != "" {
			w.Report("corrupt", "%+v, which is %+v, has %s for %s", at, id, wrong, by)
		}
	} else {
		if r.Value == nil && len(r.Headers) == 1 { // a tombstone
			r.Value = r.Headers[0].Value
		}
		if !ok || !bytes.Equal(r.Value, id.Value()) {
			w.Report("corrupt", "%+v is %.30x for %s", at, r.Value, by)
		}
	}
	w.read(by, at, id)
	if w.shape != nil && r.Timestamp != noTimestamp {
		w.stamp(by, at, r.Timestamp)
	}
	return id
}

// decode returns the batches of a fetch, and checks their headers against their records and the high watermark.
func (w *Workload) decode(by string, partition int32, highWatermark int64, raw []byte) []*brokertest.Batch {
	batches, err := brokertest.DecodeBatches(raw)
	if err != nil {
		w.Report("corrupt", "partition %d at %s: %v", partition, by, err)
	}
	for _, b := range batches {
		if len(b.Records) == 0 {
			continue
		}
		latest := b.Records[0].Timestamp
		for _, r := range b.Records {
			latest = max(latest, r.Timestamp)
		}
		at := LogSlot{partition, b.Records[len(b.Records)-1].Offset}
		if b.MaxTimestamp != latest || (b.Attributes&brokertest.TimestampTypeBit != 0) != w.appendTime {
			w.Report("corrupt", "the batch up to %+v at %s has attributes %#x and max timestamp %d, its records %d",
				at, by, b.Attributes, b.MaxTimestamp, latest)
		}
		if at.Offset >= highWatermark {
			w.Report("not committed", "%s served %+v with a high watermark of %d", by, at, highWatermark)
		}
	}
	return batches
}
