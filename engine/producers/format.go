package producers

import (
	"encoding/binary"
	"fmt"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Key is the key prefix of producers in the index store. It is followed by the shard id and the producer id (u64).
const Key = 'p'

const (
	producerHeadSize  = 1 + 1 + 2 + 8
	producerBatchSize = 4 + 4 + 3*8
	lastMarkerSize    = 2 + 4 + 8 + 1
)

func producerKey(id int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(id)) }

// appendProducer appends a state as a packed entry.
func appendProducer(dst []byte, id int64, epoch int16, seen int64, batches []Batch, m *lastMarker) []byte {
	dst = append(binary.BigEndian.AppendUint64(dst, uint64(id)), 0)
	at := len(dst)
	dst = appendProducerValue(dst, epoch, seen, batches, m)
	dst[at-1] = byte(len(dst) - at)
	return dst
}

func appendProducerValue(dst []byte, epoch int16, seen int64, batches []Batch, m *lastMarker) []byte {
	dst = append(dst, ondisk.ValueVersion, byte(len(batches)))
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
		dst = append(binary.BigEndian.AppendUint64(dst, uint64(m.offset)), ondisk.BoolByte(m.Commit))
	}
	return dst
}

// parseEntry is parse for a key and its value.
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
	p.batches, p.marker = p.batches[:0], nil
	if n := len(value) - lastMarkerSize; n >= producerHeadSize && (n-producerHeadSize)%producerBatchSize == 0 {
		b := value[n:]
		p.marker = &lastMarker{Marker: model.Marker{CoordinatorEpoch: int32(be.Uint32(b[2:])), Commit: b[14] != 0},
			epoch: int16(be.Uint16(b)), offset: int64(be.Uint64(b[6:]))}
		value = value[:n]
	}
	if len(value) < producerHeadSize || value[0] != ondisk.ValueVersion || value[1] > BatchesMax ||
		len(value)-producerHeadSize != int(value[1])*producerBatchSize {
		return fmt.Errorf("producer: %w", ondisk.ErrCorrupt)
	}
	p.epoch = int16(be.Uint16(value[2:]))
	p.seen = int64(be.Uint64(value[4:]))
	for b := value[producerHeadSize:]; len(b) > 0; b = b[producerBatchSize:] {
		p.batches = append(p.batches, Batch{
			int32(be.Uint32(b)), int32(be.Uint32(b[4:])),
			int64(be.Uint64(b[8:])), int64(be.Uint64(b[16:])), int64(be.Uint64(b[24:])),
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
