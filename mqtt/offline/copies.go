package offline

import (
	"encoding/binary"
	"slices"

	"millrace/engine/model"
	"millrace/mqtt/stored"
)

const (
	// copyOverhead is what a copy counts against Limits.BytesMax in addition to its value.
	copyOverhead = 128
	// holdBytes is what each reference to a copy counts against Limits.BytesMax.
	holdBytes = 64
)

// copies keeps messages in mqtt.sessions, out of reach of their topics' retention. All receivers of a message share one
// copy, to which their deliveries refer by its offset. Copies are reference counted, and deleted when the last holder
// releases them.
type copies struct {
	options  *Options
	byOffset map[int64]*messageCopy           // The committed copies.
	bySource map[stored.Position]*messageCopy // The copies that were made in this term, by the original's position.
	held     map[string][]*messageCopy        // by the key of a session or shared group
	awaited  map[*messageCopy][]func()        // Callbacks that run when the copy's write has succeeded or failed.
	bytes    int64

	count, holds int64 // The number of copies, and of references to them.
}

type messageCopy struct {
	number    uint64 // The suffix of its key.
	offset    int64  // Its offset in mqtt.sessions, or -1 until it is committed.
	source    stored.Position
	timestamp int64 // The original's timestamp, which tells it from another record at that offset after a truncation.
	size      int32
	holders   int32
}

func newCopies(options *Options) copies {
	return copies{
		options:  options,
		byOffset: map[int64]*messageCopy{},
		bySource: map[stored.Position]*messageCopy{},
		held:     map[string][]*messageCopy{},
		awaited:  map[*messageCopy][]func(){},
	}
}

// adopt registers the copies that an earlier coordinator left. The caller holds them, and has to release them.
func (cs *copies) adopt(list []*messageCopy) {
	for _, c := range list {
		cs.byOffset[c.offset] = c
		cs.bytes += int64(c.size)
		cs.count++
		cs.hold(c)
	}
}

// of returns the copy that a delivery refers to, or nil.
func (cs *copies) of(d stored.Delivery) *messageCopy {
	if d.Shard != cs.options.Home {
		return nil
	}
	return cs.byOffset[d.Offset]
}

// usage returns the number and size of the copies that a session or shared group holds.
func (cs *copies) usage(holder string) (count int, size int64) {
	for _, c := range cs.held[holder] {
		size += int64(c.size)
	}
	return len(cs.held[holder]), size
}

// acquire returns the copy of a record, writing one if there is none. The caller holds it, and has to assign or release it.
func (cs *copies) acquire(source stored.Position, r *model.Record) *messageCopy {
	c := cs.bySource[source]
	if c == nil || c.timestamp != r.TimestampDelta {
		value := cs.options.EncodeCopy(source, r)
		c = &messageCopy{
			number: cs.options.NewNumber(), offset: -1,
			source: source, timestamp: r.TimestampDelta, size: int32(copyOverhead + len(value)),
		}
		cs.bySource[source] = c
		cs.bytes += int64(c.size)
		cs.count++
		cs.write(c, value)
	}
	cs.hold(c)
	return c
}

// assign passes the caller's holds to a session or shared group.
func (cs *copies) assign(holder string, list ...*messageCopy) {
	cs.held[holder] = append(cs.held[holder], list...)
}

// write appends a copy to mqtt.sessions, or deletes it if value is nil.
func (cs *copies) write(c *messageCopy, value []byte) {
	key := binary.BigEndian.AppendUint64(append(make([]byte, 0, len(stored.CopyKey)+8), stored.CopyKey...), c.number)
	cs.options.Effects.Write(key, value, func(committed bool, offset int64) {
		if committed && c.holders > 0 {
			c.offset, cs.byOffset[offset] = offset, c
		}
		for _, done := range cs.awaited[c] {
			done()
		}
		delete(cs.awaited, c)
	})
}

func (cs *copies) hold(c *messageCopy) {
	c.holders++
	cs.holds++
	cs.bytes += holdBytes
}

func (cs *copies) release(list []*messageCopy) {
	for _, c := range list {
		cs.holds--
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
		cs.count--
		cs.write(c, nil)
	}
}

// settle makes a holder hold exactly the copies that its deliveries refer to. The holder must already have been written
// with these deliveries, so that the deletion of its other copies follows that write in the log.
func (cs *copies) settle(holder string, deliveries []stored.Delivery) {
	var list []*messageCopy
	for _, d := range deliveries {
		if c := cs.of(d); c != nil {
			cs.hold(c)
			list = append(list, c)
		}
	}
	cs.release(cs.held[holder])
	cs.held[holder] = slices.Clip(list)
	if len(list) == 0 {
		delete(cs.held, holder)
	}
}
