package producers

import (
	"maps"
	"math"
	"sync"

	"millrace/engine/model"
)

// A producer without a state that sends another sequence than 0 is one of two kinds, which no batch tells apart. Either its state
// has expired, was evicted or went with a deleted topic, and it must get in. Or its earlier batches were refused, perhaps by another
// broker, and their retries would be out of order for good once this batch is stored.
//
// A client retries its batches oldest first. So a shard refuses such a producer until its sequence stops rising: that batch is the
// oldest that the client still has. This costs a producer of the first kind one retry, so it is done only where the second kind is
// possible: to a producer that this broker has refused, and to all in the shard's retry window. That window follows the events which
// refuse batches without a note of whose they were: an election, a failed write and a move to another directory.

const (
	// RetryWindowMillis is how long a refused batch may take to return. A client may send to the old leader until it refreshes its
	// metadata, which Java, librdkafka and franz-go do every five minutes.
	RetryWindowMillis = 600_000

	// turnedAwayMax limits the producers that a directory remembers, to about 1 MB. Further ones get in at once, since their retries
	// would not be recognized.
	turnedAwayMax = 16_384
)

// FirstBatches remembers the producers without a state that the shards of a directory have turned away. It is safe for concurrent
// use, and its zero value is ready.
type FirstBatches struct {
	mu         sync.Mutex
	turnedAway map[shardProducer]refusal
}

type shardProducer struct {
	shard    model.ShardID
	producer int64
}

type refusal struct {
	sequence int32 // of the producer's latest refused batch
	at       int64 // when that was refused, in milliseconds
}

// Check decides on the batch of a producer of which a shard remembers no batch, and may return ErrUnknownProducer. windowFrom is
// when the shard's last retry window began.
func (f *FirstBatches) Check(shard model.ShardID, h *model.AppendHeader, windowFrom, now int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	key := shardProducer{shard: shard, producer: h.ProducerID}
	last, wasTurnedAway := f.turnedAway[key]
	if h.BaseSequence == 0 || (wasTurnedAway && notAfter(h.BaseSequence, last.sequence)) {
		delete(f.turnedAway, key)
		return nil
	}

	mayOvertake := wasTurnedAway || distance(now, windowFrom) < RetryWindowMillis
	if mayOvertake && f.rememberLocked(key, h.BaseSequence, now) {
		return ErrUnknownProducer
	}
	return nil
}

// NoteRefusal takes a batch of such a producer that was refused for another reason than Check, so that the batches behind it do not
// get in before it.
func (f *FirstBatches) NoteRefusal(shard model.ShardID, producerID int64, sequence int32, now int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rememberLocked(shardProducer{shard: shard, producer: producerID}, sequence, now)
}

// rememberLocked records a producer's latest refusal, and reports whether there was room for it.
func (f *FirstBatches) rememberLocked(key shardProducer, sequence int32, now int64) bool {
	if _, known := f.turnedAway[key]; !known && len(f.turnedAway) >= turnedAwayMax {
		return false
	}

	if f.turnedAway == nil {
		f.turnedAway = make(map[shardProducer]refusal)
	}
	f.turnedAway[key] = refusal{sequence: sequence, at: now}
	return true
}

// expire forgets the producers that have not come back.
func (f *FirstBatches) expire(now int64) {
	f.mu.Lock()
	defer f.mu.Unlock()

	maps.DeleteFunc(f.turnedAway, func(_ shardProducer, r refusal) bool { return distance(now, r.at) >= RetryWindowMillis })
	if len(f.turnedAway) == 0 {
		f.turnedAway = nil // A map never gives memory back.
	}
}

// notAfter reports whether a sequence equals or precedes another. Sequences wrap around, so it does if it is less than half of their
// range behind.
func notAfter(sequence, other int32) bool { return NextSequence(other, -sequence) < math.MaxInt32/2 }

// HasBatches reports whether the table remembers a batch of a producer. A state that only a marker has made has none.
func (l *Table) HasBatches(producerID int64) bool {
	p := l.byID[producerID]
	return p != nil && len(p.batches) > 0
}
