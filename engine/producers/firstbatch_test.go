package producers

import (
	"math"
	"testing"

	"millrace/engine/model"
)

func TestD26UnknownProducerGetsInWithItsOldestBatch(t *testing.T) {
	const changedAt = 1 << 40
	var first FirstBatches
	now := int64(changedAt)
	send := func(id int64, sequence int32, want error) {
		t.Helper()
		if err := first.Check(model.ShardID{}, &model.AppendHeader{ProducerID: id, BaseSequence: sequence}, changedAt, now); err != want {
			t.Fatalf("producer %d, sequence %d: %v, want %v", id, sequence, err, want)
		}
	}
	f := func(id int64, oldest int32, refused ...int32) {
		t.Helper()
		for _, sequence := range refused {
			send(id, sequence, ErrUnknownProducer)
		}
		send(id, oldest, nil)
	}
	f(1, 0)
	f(2, 0, 10, 20, 30, 40)
	f(3, 57, 57)
	f(4, 57, 58, 59)
	f(5, math.MaxInt32, math.MaxInt32, 3)

	// The first retry is refused for another reason.
	send(6, 57, ErrUnknownProducer)
	send(6, 58, ErrUnknownProducer)
	first.NoteRefusal(model.ShardID{}, 6, 57)
	f(6, 57, 58)

	// The shard settles between two batches.
	now += UnsettledMillis - 1
	send(7, 57, ErrUnknownProducer)
	now++
	first.expire(now)
	f(7, 57, 58)
	f(8, 57)

	// Whoever cannot be remembered gets in.
	now = changedAt
	for id := range int64(turnedAwayMax) {
		send(100+id, 1, ErrUnknownProducer)
	}
	f(9, 57)
	first.expire(now + UnsettledMillis)
	f(10, 57, 57)
}
