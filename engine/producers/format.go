package producers

import (
	"encoding/binary"
	"fmt"

	"millrace/engine/ondisk"
)

// Key is the key prefix of producers in the index store. It is followed by the shard id and the producer id (u64).
const Key = 'p'

const (
	producerHeadSize  = 1 + 1 + 2 + 8 // version, number of batches, epoch, time of the last append
	producerBatchSize = 4 + 4 + 3*8   // base and last sequence, base and last offset, largest timestamp
	lastMarkerSize    = 2 + 4 + 8 + 1 // producer epoch, coordinator epoch, offset, commit
)

func producerKey(id int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(id)) }

// appendProducer appends a state as a packed entry.
func appendProducer(dst []byte, id int64, epoch int16, seen int64, batches []Batch, m *lastMarker) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(id))
	dst = append(dst, 0) // the value's length, which is set below

	valueStart := len(dst)
	dst = appendProducerValue(dst, epoch, seen, batches, m)
	dst[valueStart-1] = byte(len(dst) - valueStart)
	return dst
}

// appendDeletion appends the packed entry that deletes a state: one with an empty value.
func appendDeletion(dst []byte, id int64) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(id))
	return append(dst, 0)
}

// appendProducerValue encodes a state: its head, its batches and, unless m is nil, its last marker.
func appendProducerValue(dst []byte, epoch int16, seen int64, batches []Batch, m *lastMarker) []byte {
	dst = append(dst, ondisk.ValueVersion)
	dst = append(dst, byte(len(batches)))
	dst = binary.BigEndian.AppendUint16(dst, uint16(epoch))
	dst = binary.BigEndian.AppendUint64(dst, uint64(seen))

	for _, b := range batches {
		dst = binary.BigEndian.AppendUint32(dst, uint32(b.baseSequence))
		dst = binary.BigEndian.AppendUint32(dst, uint32(b.lastSequence))
		dst = binary.BigEndian.AppendUint64(dst, uint64(b.baseOffset))
		dst = binary.BigEndian.AppendUint64(dst, uint64(b.lastOffset))
		dst = binary.BigEndian.AppendUint64(dst, uint64(b.maxTimestamp))
	}

	if m != nil {
		dst = binary.BigEndian.AppendUint16(dst, uint16(m.epoch))
		dst = binary.BigEndian.AppendUint32(dst, uint32(m.CoordinatorEpoch))
		dst = binary.BigEndian.AppendUint64(dst, uint64(m.offset))
		dst = append(dst, ondisk.BoolByte(m.Commit))
	}
	return dst
}

// parseEntry reads a producer's key and value from the index store into p.
func (p *state) parseEntry(key, value []byte) error {
	if len(key) != 8 {
		return fmt.Errorf("producer: %w", ondisk.ErrCorrupt)
	}
	p.id = int64(binary.BigEndian.Uint64(key))
	return p.parse(value)
}

// parse reads a stored state into p, and reuses the memory of p's batches.
func (p *state) parse(value []byte) error {
	be := binary.BigEndian
	p.batches = p.batches[:0]
	p.marker = nil

	// Only the value's length shows whether it ends with a marker.
	if n := len(value) - lastMarkerSize; n >= producerHeadSize && (n-producerHeadSize)%producerBatchSize == 0 {
		b := value[n:]
		p.marker = new(lastMarker)
		p.marker.epoch = int16(be.Uint16(b))
		p.marker.CoordinatorEpoch = int32(be.Uint32(b[2:]))
		p.marker.offset = int64(be.Uint64(b[6:]))
		p.marker.Commit = b[14] != 0
		value = value[:n]
	}

	if len(value) < producerHeadSize || value[0] != ondisk.ValueVersion {
		return fmt.Errorf("producer: %w", ondisk.ErrCorrupt)
	}
	count := int(value[1])
	if count > BatchesMax || len(value) != producerHeadSize+count*producerBatchSize {
		return fmt.Errorf("producer: %w", ondisk.ErrCorrupt)
	}
	p.epoch = int16(be.Uint16(value[2:]))
	p.seen = int64(be.Uint64(value[4:]))

	for b := value[producerHeadSize:]; len(b) > 0; b = b[producerBatchSize:] {
		p.batches = append(p.batches, Batch{
			baseSequence: int32(be.Uint32(b)),
			lastSequence: int32(be.Uint32(b[4:])),
			baseOffset:   int64(be.Uint64(b[8:])),
			lastOffset:   int64(be.Uint64(b[16:])),
			maxTimestamp: int64(be.Uint64(b[24:])),
		})
	}
	return nil
}

// batchCapacity returns the capacity that push allocates for n batches.
func batchCapacity(n int) int {
	if n > 1 {
		return BatchesMax
	}
	return n
}

// clone copies a state that parse has read.
func (p *state) clone() *state {
	c := *p
	c.batches = append(make([]Batch, 0, batchCapacity(len(p.batches))), p.batches...)
	return &c
}
