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
	first.NoteRefusal(model.ShardID{}, 6, 57, now)
	f(6, 57, 58)

	// The window ends between two batches.
	now += RetryWindowMillis - 1
	send(7, 57, ErrUnknownProducer)
	now++
	first.expire(now)
	f(7, 57, 58)
	f(8, 57)

	// Outside the window, a refusal concerns its producer alone, and only until it is forgotten.
	first.NoteRefusal(model.ShardID{}, 11, 57, now)
	first.NoteRefusal(model.ShardID{}, 12, 57, now)
	first.NoteRefusal(model.ShardID{}, 13, 57, now)
	f(14, 58)
	f(11, 57, 58, 59)
	f(12, 57)
	first.expire(now + RetryWindowMillis)
	f(13, 58)

	// Whoever cannot be remembered gets in.
	now = changedAt
	for id := range int64(turnedAwayMax) {
		send(100+id, 1, ErrUnknownProducer)
	}
	f(9, 57)
	first.expire(now + 2*RetryWindowMillis)
	f(10, 57, 57)
}
