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
// A client retries its batches oldest first. So while a shard is unsettled, it refuses such a producer until its sequence stops
// rising: that batch is the oldest that the client still has. This costs a producer of the first kind one retry.

const (
	// UnsettledMillis is how long a shard is unsettled after a change of leader or a refusal. A client may send to the old leader until
	// it refreshes its metadata, which Java, librdkafka and franz-go do every five minutes.
	UnsettledMillis = 600_000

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
	since    int64 // when it was first turned away, in milliseconds
}

// Check decides on the batch of a producer of which a shard remembers no batch, and may return ErrUnknownProducer. unsettledAt is
// the last time at which an earlier batch may have been refused.
func (f *FirstBatches) Check(shard model.ShardID, h *model.AppendHeader, unsettledAt, now int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	key := shardProducer{shard: shard, producer: h.ProducerID}
	last, wasTurnedAway := f.turnedAway[key]
	if h.BaseSequence == 0 || (wasTurnedAway && notAfter(h.BaseSequence, last.sequence)) {
		delete(f.turnedAway, key)
		return nil
	}

	if !wasTurnedAway {
		settled := distance(now, unsettledAt) >= UnsettledMillis
		if settled || len(f.turnedAway) >= turnedAwayMax {
			return nil
		}
		last.since = now
	}

	if f.turnedAway == nil {
		f.turnedAway = make(map[shardProducer]refusal)
	}
	last.sequence = h.BaseSequence
	f.turnedAway[key] = last
	return ErrUnknownProducer
}

// NoteRefusal takes a batch that was refused for another reason than Check. If it was the retry of a producer that has been turned
// away, the retries behind it must not get in either.
func (f *FirstBatches) NoteRefusal(shard model.ShardID, producerID int64, sequence int32) {
	f.mu.Lock()
	defer f.mu.Unlock()

	key := shardProducer{shard: shard, producer: producerID}
	if last, wasTurnedAway := f.turnedAway[key]; wasTurnedAway {
		last.sequence = sequence
		f.turnedAway[key] = last
	}
}

// expire forgets the producers that have not come back.
func (f *FirstBatches) expire(now int64) {
	f.mu.Lock()
	defer f.mu.Unlock()

	maps.DeleteFunc(f.turnedAway, func(_ shardProducer, r refusal) bool { return distance(now, r.since) >= UnsettledMillis })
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
