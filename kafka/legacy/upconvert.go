package legacy

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/recordbatch"
	"millrace/packed"
	"millrace/perf"
)

// Converter converts records between the formats. The zero value is ready. It keeps its codecs, and belongs to one goroutine at a time.
type Converter struct {
	// Memory supplies and limits the buffer for decompression.
	Memory packed.Memory

	unpacker packed.Unpacker
	packer   packed.Packer
}

// batch collects messages as the records of one batch.
type batch struct {
	kmsg.RecordBatch
	codec  model.Codec
	framed bool
}

func (b *batch) add(m *message, offset, timestamp int64) {
	if b.NumRecords == 0 {
		b.FirstOffset, b.FirstTimestamp, b.MaxTimestamp = offset, timestamp, timestamp
	}
	perf.GiveWayAt(int(b.NumRecords))
	b.NumRecords, b.LastOffsetDelta, b.MaxTimestamp = b.NumRecords+1, int32(offset-b.FirstOffset), max(b.MaxTimestamp, timestamp)
	record := model.Record{TimestampDelta: timestamp - b.FirstTimestamp, Key: m.Key, Value: m.Value}
	b.Records = packed.AppendRecord(b.Records, &record, offset-b.FirstOffset)
}

// takes reports whether the batch can go on with a record at an offset.
func (b *batch) takes(offset int64) bool {
	return offset >= 0 && (b.NumRecords == 0 || offset > b.FirstOffset+int64(b.LastOffsetDelta) && offset-b.FirstOffset < math.MaxInt32)
}

func (c *Converter) encode(b *batch, logAppendTime bool) (out []byte, err error) {
	if b.codec != model.CodecNone {
		method := packed.Default(b.codec)
		method.Framed = b.framed
		if b.Records, err = c.packer.Pack(nil, method, b.Records); err != nil {
			return nil, err
		}
	}
	b.Magic, b.Attributes, b.Length = 2, int16(b.codec), int32(recordbatch.HeaderSize-crcAt+len(b.Records))
	b.PartitionLeaderEpoch, b.ProducerID, b.ProducerEpoch, b.FirstSequence = -1, -1, -1, -1
	if logAppendTime {
		b.Attributes |= attributeLogAppendTime
	}
	const batchCRCAt = magicAt + 1
	out = b.AppendTo(make([]byte, 0, recordbatch.HeaderSize+len(b.Records)))
	binary.BigEndian.PutUint32(out[batchCRCAt:], perf.CRC32C(out[batchCRCAt+4:]))
	return out, nil
}

// Produced converts a producer's message set into one batch with the same codec. A wrapper may decompress to bytesMax bytes. Errors
// wrap those of recordbatch. As in Kafka, an incomplete message at the end is ignored, and a wrapper must stand alone.
func (c *Converter) Produced(set []byte, bytesMax int64) ([]byte, error) {
	var b batch
	var m message
	first, logAppendTime := set, false
	for recordbatch.Whole(set) {
		size, err := m.parse(set)
		switch {
		case err != nil:
		case b.codec != model.CodecNone || m.codec() != model.CodecNone && b.NumRecords > 0:
			err = refuse(recordbatch.ErrInvalidRecord, "a compressed message is not the only one")
		case byte(m.Magic) != first[magicAt]:
			err = refuse(recordbatch.ErrInvalidRecord, "the messages differ in their magic")
		case m.codec() == model.CodecNone:
			b.Records = slices.Grow(b.Records, len(set)) // A record is smaller than its message, so this grows once.
			b.add(&m, int64(b.NumRecords), m.Timestamp)
		default:
			b.codec = m.codec()
			b.framed = packed.Framed(b.codec, m.Value)
			err = c.eachWrapped(&m, bytesMax, func(inner *message, _ int64) error {
				b.add(inner, int64(b.NumRecords), inner.Timestamp)
				return nil
			})
		}
		if err != nil {
			return nil, err
		}
		set, logAppendTime = set[size:], logAppendTime || m.logAppendTime()
	}
	if b.NumRecords == 0 {
		return nil, refuse(recordbatch.ErrInvalidRecord, "there is no whole message")
	}
	return c.encode(&b, logAppendTime)
}

// Stored converts the first messages of a broker's log into one batch with their offsets and timestamps, and returns how many bytes
// they had. The set must begin with a whole message. It returns the errors of Produced.
func (c *Converter) Stored(set []byte, bytesMax int64) (converted []byte, size int, err error) {
	var b batch
	var first message
	if size, err = first.parse(set); err != nil {
		return nil, 0, err
	}
	add := func(m *message, offset int64) error {
		if !b.takes(offset) {
			return refuse(recordbatch.ErrInvalidRecord, "offset %d is out of order", offset)
		}
		if first.logAppendTime() {
			m.Timestamp = first.Timestamp
		}
		b.add(m, offset, m.Timestamp)
		return nil
	}
	if b.codec = first.codec(); b.codec == model.CodecNone {
		err = add(&first, first.Offset)
	} else {
		b.framed = packed.Framed(b.codec, first.Value)
		err = c.eachWrapped(&first, bytesMax, add)
	}
	// A message that cannot join is left for the next call, which also reports its faults.
	for m := (message{}); err == nil && b.codec == model.CodecNone && recordbatch.Whole(set[size:]); {
		n, bad := m.parse(set[size:])
		if bad != nil || m.Attributes != first.Attributes || m.Magic != first.Magic || m.logAppendTime() && m.Timestamp != first.Timestamp ||
			add(&m, m.Offset) != nil {
			break
		}
		size += n
	}
	if err != nil {
		return nil, 0, err
	}
	converted, err = c.encode(&b, first.logAppendTime())
	return converted, size, err
}

// eachWrapped visits the messages in a wrapper, with the offsets that they have in a log. Those of magic 1 count from the wrapper's
// offset, which is that of the last one (KIP-31).
func (c *Converter) eachWrapped(wrapper *message, bytesMax int64, visit func(m *message, offset int64) error) error {
	if wrapper.codec() >= model.CodecZstd {
		return refuse(recordbatch.ErrUnsupportedCodec, "magic %d has no codec %d", wrapper.Magic, wrapper.codec())
	}
	defer c.unpacker.Release()
	set, err := c.unpack(wrapper.codec(), wrapper.Value, bytesMax)
	if err != nil {
		return err
	}
	var m message
	shift, count := int64(0), 0
	for rest := set; recordbatch.Whole(rest); count++ {
		size, err := m.parse(rest)
		if err != nil {
			return err
		}
		if m.codec() != model.CodecNone || m.Magic != wrapper.Magic {
			return refuse(recordbatch.ErrInvalidRecord, "a compressed message holds one that is compressed or has another magic")
		}
		perf.GiveWayAt(count)
		rest = rest[size:]
	}
	if count == 0 {
		return refuse(recordbatch.ErrInvalidRecord, "a compressed message holds no whole message")
	}
	if wrapper.Magic == 1 && wrapper.Offset != 0 { // Some producers left it at 0, and brokers of 0.10 stored that.
		shift = wrapper.Offset - m.Offset
	}
	for range count {
		size, _ := m.parse(set)
		if err := visit(&m, m.Offset+shift); err != nil {
			return err
		}
		set = set[size:]
	}
	return nil
}

// unpack returns bytes that are valid until c.unpacker is released.
func (c *Converter) unpack(codec model.Codec, src []byte, bytesMax int64) ([]byte, error) {
	c.unpacker.Memory, c.unpacker.ContentOnly = c.Memory, true
	content, _, err := c.unpacker.Unpack(codec, src, bytesMax)
	switch {
	case errors.Is(err, packed.ErrTooLarge):
		return nil, refuse(recordbatch.ErrTooLarge, "the messages decompress to more than %d bytes", bytesMax)
	case errors.Is(err, packed.ErrMemory):
		return nil, refuse(recordbatch.ErrMemory, "%v", err)
	case err != nil:
		return nil, refuse(recordbatch.ErrCorrupt, "%s: %v", codec, err)
	}
	return content, nil
}
