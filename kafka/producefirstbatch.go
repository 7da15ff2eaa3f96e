package kafka

import (
	"encoding/binary"
	"hash/crc32"
	"time"

	"millrace/engine/model"
	"millrace/kafka/errcode"
	"millrace/node"
)

const (
	// firstBatchHold is how long a refusal is remembered: long enough for the requests that were in flight behind it. It must
	// expire, because the retry may succeed at another leader.
	firstBatchHold  = time.Second
	firstBatchesMax = 1024 // per connection; further ones are not remembered
)

// firstBatches remembers, for one connection, the first batches of idempotent producers that were refused because this broker
// could not accept the partition's records yet, or had no memory for the producer. A shard accepts any sequence number from an
// unknown producer. If it accepted the second batch a moment later, the retry of the first would be permanently out of order.
type firstBatches struct {
	refused map[producerPartition]refusedBatch
	until   time.Time // The latest expiry in refused.
}

type refusedBatch struct {
	code     int16
	sequence int32 // Not 0 for a producer that returns after its eviction.
	until    time.Time
}

type producerPartition struct {
	producer  int64
	topicID   model.TopicID
	topicName uint32 // a hash: a collision costs one retry
	partition int32
}

// producerOf reads a batch header that has not been validated. The sequence is negative unless the batch is idempotent.
func producerOf(topic node.TopicRef, partition int32, batch []byte) (key producerPartition, sequence int32) {
	const (
		producerAt   = 43
		sequenceAt   = 53
		nameBytesMax = 249
	)
	if len(batch) < sequenceAt+4 || len(topic.Name) > nameBytesMax {
		return key, -1
	}

	key = producerPartition{
		producer:  int64(binary.BigEndian.Uint64(batch[producerAt:])),
		topicID:   topic.ID,
		topicName: crc32.ChecksumIEEE(topic.Name),
		partition: partition,
	}
	if key.producer < 0 {
		return key, -1
	}
	return key, int32(binary.BigEndian.Uint32(batch[sequenceAt:]))
}

// note records the refusal of a batch, if it was its producer's first and a retry may succeed.
func (f *firstBatches) note(topic node.TopicRef, s *produceSlot, batch []byte) {
	key, sequence := producerOf(topic, s.partition, batch)
	transient := mayBeStale(s.code) || s.code == errcode.NotEnoughReplicas
	// A producer that was refused for lack of memory is unknown to the shard, so any batch of it counts as its first.
	first := s.crowdedOut || (sequence == 0 && transient)
	if !first || len(f.refused) >= firstBatchesMax {
		return
	}

	if f.refused == nil {
		f.refused = make(map[producerPartition]refusedBatch)
	}
	f.until = time.Now().Add(firstBatchHold)
	f.refused[key] = refusedBatch{code: s.code, sequence: sequence, until: f.until}
}

// refusal returns the code for a batch that would overtake a refused first one, or None. It forgets the refusal when that has
// expired or the producer sends its first batch again.
func (f *firstBatches) refusal(topic node.TopicRef, partition int32, batch []byte, received time.Time) int16 {
	if received.After(f.until) {
		f.refused = nil
	}

	key, sequence := producerOf(topic, partition, batch)
	held := f.refused[key]
	startsOver := sequence == 0 || sequence == held.sequence
	if startsOver || received.After(held.until) {
		delete(f.refused, key)
	}
	return f.refused[key].code
}
