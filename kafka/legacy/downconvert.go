package legacy

import (
	"math"

	"millrace/engine/model"
	"millrace/kafka/recordbatch"
	"millrace/packed"
	"millrace/perf"
)

// wanted says which messages a consumer gets of one partition.
type wanted struct {
	magic    int8
	from     int64
	bytesMax int
	oversize oversize
}

// oversize says what becomes of a first message that exceeds the limit.
type oversize uint8

const (
	omitted oversize = iota
	whole            // KIP-74
	cut              // Consumers before KIP-74 learn from an incomplete message that they have to ask for more.
)

// messages converts the whole batches of a Fetch response into the empty set. As in Kafka, headers and transaction markers are dropped.
// Messages are never compressed. next is the offset at which the conversion stopped, and
// waits is whether a message there did not fit.
func (c *Converter) messages(set, batches []byte, w wanted) (_ []byte, next int64, waits bool, err error) {
	defer c.unpacker.Release()
	var b recordbatch.Batch
	var r model.Record
	for next = w.from; recordbatch.Whole(batches); next = max(next, b.End()) {
		size, err := b.Parse(batches)
		list := b.Records
		if err == nil && b.Codec() != model.CodecNone && b.Count > 0 {
			list, err = c.unpack(b.Codec(), list, math.MaxInt32) // The broker's limits applied when it was stored.
		}
		if err != nil {
			return nil, next, false, err
		}
		for i := 0; i < int(b.Count) && !b.Control(); i++ {
			delta, n := packed.ParseRecord(list, &r)
			if delta == packed.BadRecord {
				return nil, next, false, refuse(recordbatch.ErrCorrupt, "record %d of the batch at offset %d is malformed", i, b.BaseOffset)
			}
			perf.GiveWayAt(i)
			list = list[n:]
			m := message{Offset: b.BaseOffset + delta, Magic: w.magic, Timestamp: b.BaseTimestamp + r.TimestampDelta, Key: r.Key, Value: r.Value}
			if b.LogAppendTime() {
				m.Attributes, m.Timestamp = attributeLogAppendTime, b.MaxTimestamp
			}
			switch {
			case m.Offset < w.from:
			case len(set)+m.size() <= w.bytesMax:
				set = m.appendTo(set)
			case len(set) > 0 || w.oversize == omitted:
				return set, m.Offset, true, nil
			case w.oversize == whole:
				return m.appendTo(set), m.Offset + 1, false, nil
			default:
				return m.appendTo(set)[:w.bytesMax], m.Offset, true, nil
			}
		}
		batches = batches[size:]
	}
	return set, next, false, nil
}
