package mqtt

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
)

const (
	// copyKey begins the key of a copy in mqtt.sessions, after internalKey. A random number follows.
	copyKey = "copy"
	// copyOverhead and holdBytes are what a copy, and each session that holds it, count beside the message.
	copyOverhead = 128
	holdBytes    = 64
)

// copies keeps the messages of offline sessions in mqtt.sessions, out of reach of their topics' retention. Sessions share
// one copy, to which their deliveries refer by offset. It is deleted once no stored session does.
type copies struct {
	coordinator *coordinator
	byOffset    map[int64]*messageCopy
	bySource    map[position]*messageCopy // of those made in this term
	held        map[string][]*messageCopy // by session or shared group
	awaited     map[*messageCopy][]func() // run when its write has ended
	bytes       int64
}

type messageCopy struct {
	number    uint64
	offset    int64 // -1 until it is committed
	source    position
	timestamp int64 // tells it from another record at that offset, after a truncation
	size      int32
	holders   int32
}

func (c *messageCopy) key() []byte {
	return binary.BigEndian.AppendUint64([]byte(internalKey+copyKey), c.number)
}

func newCopies(co *coordinator) copies {
	return copies{coordinator: co, byOffset: map[int64]*messageCopy{}, bySource: map[position]*messageCopy{}, held: map[string][]*messageCopy{},
		awaited: map[*messageCopy][]func(){}}
}

// adopt takes over the copies that an earlier coordinator left. The caller holds them, until it has seen all sessions.
func (cs *copies) adopt(loaded map[uint64]*messageCopy) (list []*messageCopy) {
	for _, c := range loaded {
		cs.byOffset[c.offset], list = c, append(list, c)
		cs.bytes += int64(c.size)
		cs.hold(c)
	}
	return list
}

// loadCopy applies a record of mqtt.sessions whose key has the number of a copy.
func loadCopy(loaded map[uint64]*messageCopy, number string, r *model.Record) {
	key := fields.New([]byte(number))
	if n := key.Uint64(); r.Value == nil {
		delete(loaded, n)
	} else {
		loaded[n] = &messageCopy{number: n, offset: r.Offset, size: int32(copyOverhead + len(r.Value))}
	}
}

// usage returns the number and size of the copies that a session or shared group holds.
func (cs *copies) usage(id string) (count int, bytes int64) {
	for _, c := range cs.held[id] {
		bytes += int64(c.size)
	}
	return len(cs.held[id]), bytes
}

// keep makes a session hold a copy of a record.
func (cs *copies) keep(id string, f *feed, r *model.Record) *messageCopy {
	c := cs.take(f, r)
	cs.held[id] = append(cs.held[id], c)
	return c
}

// take returns a copy of a record, which the caller holds.
func (cs *copies) take(f *feed, r *model.Record) *messageCopy {
	source := f.at(r.Offset)
	c := cs.bySource[source]
	if c == nil || c.timestamp != r.TimestampDelta {
		value := appendRecord(source.append(make([]byte, 0, 64+recordSize(r)), new(model.TopicID)), r)
		c = &messageCopy{number: rand.Uint64(), offset: -1, source: source, timestamp: r.TimestampDelta, size: int32(copyOverhead + len(value))}
		cs.bySource[source] = c
		cs.bytes += int64(c.size)
		cs.write(c, value)
	}
	cs.hold(c)
	return c
}

func (cs *copies) write(c *messageCopy, value []byte) {
	co := cs.coordinator
	record := model.Record{Key: c.key(), Value: value, ProtocolData: stateMark, TimestampDelta: co.loop.millis()}
	co.log.add(&record, waiter{done: func(s status, offset int64) {
		if s == statusOK && c.holders > 0 {
			c.offset, cs.byOffset[offset] = offset, c
		}
		for _, done := range cs.awaited[c] {
			done()
		}
		delete(cs.awaited, c)
	}})
}

func (cs *copies) hold(c *messageCopy) {
	c.holders++
	cs.bytes += holdBytes
}

func (cs *copies) release(list []*messageCopy) {
	for _, c := range list {
		cs.bytes -= holdBytes
		c.holders--
		if c.holders > 0 {
			continue
		}
		delete(cs.byOffset, c.offset)
		if cs.bySource[c.source] == c {
			delete(cs.bySource, c.source)
		}
		cs.bytes -= int64(c.size)
		cs.write(c, nil)
	}
}

// settle makes a session hold exactly the copies that its deliveries refer to. They must be written to the log already.
func (cs *copies) settle(id string, deliveries []delivery) {
	var list []*messageCopy
	for _, d := range deliveries {
		if c := cs.byOffset[d.offset]; c != nil && d.feed == cs.coordinator.log.feed {
			cs.hold(c)
			list = append(list, c)
		}
	}
	cs.release(cs.held[id])
	cs.held[id] = slices.Clip(list)
	if len(list) == 0 {
		delete(cs.held, id)
	}
}

// loadOwed is load for the record of a delivery. It overwrites a copy with its original.
func (m *message) loadOwed(d delivery, r *model.Record) {
	f := d.feed
	if f == f.loop.sessions {
		value := fields.New(r.Value)
		f = f.loop.feed(parsePosition(&value, new(model.TopicID)).Shard)
		if rest := value.Rest(); f.topic == nil || !nextRecord(&rest, r) {
			m.name = nil
			return
		}
	}
	m.load(f, r)
	if d.flags&flagViaKafka != 0 {
		m.nameViaKafka()
	}
}
