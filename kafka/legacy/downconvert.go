package legacy

import (
	"cmp"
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

	messageBytesMax int         // The largest message that a consumer before KIP-74 can read; 0 for a later consumer.
	producerCodec   model.Codec // of the first batch
}

// compresses reports whether a first message has to be compressed for the consumer to get past it.
func (w wanted) compresses(m *message) bool {
	return w.oversize != omitted && w.messageBytesMax > 0 && m.size() > w.messageBytesMax
}

// oversize says what becomes of a first message that exceeds the limit.
type oversize uint8

const (
	omitted oversize = iota
	whole            // KIP-74
	cut              // Consumers before KIP-74 learn from an incomplete message that they have to ask for more.
)

// messages converts the whole batches of a Fetch response into the empty set. As in Kafka, headers and transaction markers are dropped.
// Only a message that the consumer could not read otherwise is compressed. next is the offset at which the conversion stopped, and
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
			if m.Offset < w.from {
				continue
			}

			if len(set) == 0 && w.compresses(&m) {
				m = c.shrink(m, cmp.Or(b.Codec(), w.producerCodec), w.messageBytesMax)
			}
			switch {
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

// shrink returns a compressed message of at most bytesMax bytes that holds m, or else m itself. codec is the one in which Kafka
// would serve the record, and so one that the topic's consumers have.
func (c *Converter) shrink(m message, codec model.Codec, bytesMax int) message {
	switch {
	case codec == model.CodecNone:
		return m
	case codec == model.CodecZstd, codec == model.CodecLZ4 && m.Magic == 0:
		codec = model.CodecGzip // Messages have no zstd, and clients disagree on the lz4 of magic 0 (KIP-57).
	}

	inner := m
	inner.Attributes = 0
	if m.Magic == 1 {
		inner.Offset = 0 // It is relative to the wrapper's (KIP-31).
	}
	content := inner.appendTo(make([]byte, 0, inner.size()))

	wrapper := message{Offset: m.Offset, Magic: m.Magic, Timestamp: m.Timestamp}
	for _, method := range []packed.Method{packed.Default(codec), {Codec: model.CodecGzip, Level: gzipLevelBest}} {
		var err error
		method.Framed = true // as in every message that Kafka converts
		wrapper.Attributes = m.Attributes | int8(method.Codec)
		wrapper.Value, err = c.packer.Pack(wrapper.Value[:0], method, content)
		if err == nil && wrapper.size() <= bytesMax {
			return wrapper
		}
		if wrapper.size() >= min(len(content), 2*bytesMax) {
			break // The best level is slow, and would not close the gap.
		}
	}
	return m
}

// gzipLevelBest is for the records that a producer has compressed better than the default level of its codec does here.
const gzipLevelBest = 9
