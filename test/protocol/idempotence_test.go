package protocol

import (
	"fmt"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// sequenced sends one batch of count records with the given sequence and returns the answer.
func sequenced(c *bt.Conn, topic bt.Topic, id int64, epoch int16, sequence int32, count int) kmsg.ProduceResponseTopicPartition {
	values := make([]string, count)
	for i := range values {
		values[i] = fmt.Sprint(int(sequence) + i)
	}
	return c.Produce(topic, 0, bt.BatchOf(values...).Idempotent(id, epoch, sequence).Encode())
}

func TestD01ResendOfAnyOfFiveBatches(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	id, epoch := c.ProducerID()
	c.MustProduce(topic, 0, bt.BatchOf("of another"))
	for i := range int32(5) {
		bt.Want(t, "base offset", sequenced(c, topic, id, epoch, 2*i, 2).BaseOffset, int64(1+2*i))
	}
	for i := range int32(5) {
		rp := sequenced(c, topic, id, epoch, 2*i, 2)
		bt.Want(t, "resend", rp.ErrorCode, bt.ErrNone)
		bt.Want(t, "original base offset", rp.BaseOffset, int64(1+2*i))
	}
	bt.Want(t, "log end", c.LogEnd(topic, 0), 11)
	bt.Want(t, "next", sequenced(c, topic, id, epoch, 10, 1).BaseOffset, 11)
}

func TestD02ResendOfAnOlderBatch(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	id, epoch := c.ProducerID()
	for i := range int32(7) {
		bt.Want(t, "error", sequenced(c, topic, id, epoch, i, 1).ErrorCode, bt.ErrNone)
	}
	rp := sequenced(c, topic, id, epoch, 0, 1)
	bt.Want(t, "resend of the first of seven", rp.ErrorCode, bt.ErrOutOfOrderSequence)
	bt.Want(t, "base offset", rp.BaseOffset, -1)
	bt.Want(t, "log end", c.LogEnd(topic, 0), 7)
}

func TestD03SkippedSequence(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	id, epoch := c.ProducerID()
	sequenced(c, topic, id, epoch, 0, 1)
	bt.Want(t, "skipped", sequenced(c, topic, id, epoch, 2, 1).ErrorCode, bt.ErrOutOfOrderSequence)
	bt.Want(t, "log end", c.LogEnd(topic, 0), 1)
	bt.Want(t, "correct next", sequenced(c, topic, id, epoch, 1, 1).ErrorCode, bt.ErrNone)
	bt.Want(t, "log end", c.LogEnd(topic, 0), 2)
}

func TestD03SequenceWraps(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	id, epoch := c.ProducerID()
	bt.Want(t, "first", sequenced(c, topic, id, epoch, math.MaxInt32-1, 4).ErrorCode, bt.ErrNone) // MaxInt32-1, MaxInt32, 0, 1
	bt.Want(t, "wrong after the wrap", sequenced(c, topic, id, epoch, 3, 1).ErrorCode, bt.ErrOutOfOrderSequence)
	bt.Want(t, "next", sequenced(c, topic, id, epoch, 2, 1).ErrorCode, bt.ErrNone)
	rp := sequenced(c, topic, id, epoch, math.MaxInt32-1, 4)
	bt.Want(t, "resend over the wrap", rp.ErrorCode, bt.ErrNone)
	bt.Want(t, "its base offset", rp.BaseOffset, 0)
	bt.Want(t, "log end", c.LogEnd(topic, 0), 5)
}

func TestD06Epochs(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	id, epoch := c.ProducerID()
	bt.Want(t, "first", sequenced(c, topic, id, epoch, 0, 1).ErrorCode, bt.ErrNone)
	bt.Want(t, "next epoch, sequence 3", sequenced(c, topic, id, epoch+1, 3, 1).ErrorCode, bt.ErrOutOfOrderSequence)
	bt.Want(t, "next epoch, sequence 0", sequenced(c, topic, id, epoch+1, 0, 1).ErrorCode, bt.ErrNone)
	rp := sequenced(c, topic, id, epoch, 1, 1)
	bt.Want(t, "older epoch", rp.ErrorCode, bt.ErrInvalidProducerEpoch)
	bt.Want(t, "base offset", rp.BaseOffset, -1)
	bt.Want(t, "log end", c.LogEnd(topic, 0), 2)
}

func TestD07ProducerIDWithoutSequence(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	id, epoch := c.ProducerID()
	bt.WantRefused(t, c, topic, "sequence -1", bt.BatchOf("v").Idempotent(id, epoch, -1).Encode(), bt.ErrInvalidRecord)
}

func TestD08RestartKeepsTheLastFive(t *testing.T) {
	for name, end := range map[string]func(*bt.Broker, *testing.T){
		"stop": func(b *bt.Broker, t *testing.T) { b.Stop(t) },
		"kill": func(b *bt.Broker, t *testing.T) { b.Kill(t) },
	} {
		t.Run(name, func(t *testing.T) {
			b := bt.Start(t, nil)
			b.SkipOnKafka(t, "only the last batch is known after a restart")
			topic := b.NewTopic(t, 1, nil)
			c := bt.Dial(t, b.Addr)
			id, epoch := c.ProducerID()
			for i := range int32(7) {
				bt.Want(t, "error", sequenced(c, topic, id, epoch, i, 1).ErrorCode, bt.ErrNone)
			}
			end(b, t)
			b.Restart(t)
			c = bt.Dial(t, b.Addr)
			bt.Want(t, "log end", c.LogEnd(topic, 0), 7)
			bt.Want(t, "the second of seven", sequenced(c, topic, id, epoch, 1, 1).ErrorCode, bt.ErrOutOfOrderSequence)
			for i := int32(2); i < 7; i++ {
				rp := sequenced(c, topic, id, epoch, i, 1)
				bt.Want(t, "resend", rp.ErrorCode, bt.ErrNone)
				bt.Want(t, "original base offset", rp.BaseOffset, int64(i))
			}
			bt.Want(t, "log end", c.LogEnd(topic, 0), 7)
			bt.Want(t, "next", sequenced(c, topic, id, epoch, 7, 1).BaseOffset, 7)
		})
	}
}

func TestD10FailedAppendKeepsTheSequence(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, map[string]string{"max.message.bytes": "1000"})
	id, epoch := c.ProducerID()
	bt.Want(t, "first", sequenced(c, topic, id, epoch, 0, 1).ErrorCode, bt.ErrNone)
	large := bt.BatchOf(string(make([]byte, 2000))).Idempotent(id, epoch, 1)
	bt.Want(t, "too large", c.Produce(topic, 0, large.Encode()).ErrorCode, bt.ErrMessageTooLarge)
	late := bt.NewBatch(bt.Values(bt.Now()+2*3600_000, "v")...).Idempotent(id, epoch, 1)
	bt.Want(t, "too late", c.Produce(topic, 0, late.Encode()).ErrorCode, bt.ErrInvalidTimestamp)
	bt.Want(t, "same sequence", sequenced(c, topic, id, epoch, 1, 1).ErrorCode, bt.ErrNone)
	bt.Want(t, "log end", c.LogEnd(topic, 0), 2)
}

func TestD12ResendInOtherPieces(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	id, epoch := c.ProducerID()
	bt.Want(t, "0-9", sequenced(c, topic, id, epoch, 0, 10).ErrorCode, bt.ErrNone)
	bt.Want(t, "0-4", sequenced(c, topic, id, epoch, 0, 5).ErrorCode, bt.ErrOutOfOrderSequence)
	bt.Want(t, "5-14", sequenced(c, topic, id, epoch, 5, 10).ErrorCode, bt.ErrOutOfOrderSequence)
	bt.Want(t, "log end", c.LogEnd(topic, 0), 10)
}

func TestD13ProducerIDsAreDistinct(t *testing.T) {
	b := bt.Start(t, nil)
	seen := map[int64]bool{}
	take := func() {
		c := bt.Dial(t, b.Addr)
		for range 1500 { // more than one block of ids
			id, epoch := c.ProducerID()
			if seen[id] || epoch != 0 || id < 0 {
				t.Fatalf("id %d epoch %d; seen before: %v", id, epoch, seen[id])
			}
			seen[id] = true
		}
	}
	take()
	if bt.Outside() != "" {
		return
	}
	b.Stop(t)
	b.Restart(t)
	take()
	b.Kill(t)
	b.Restart(t)
	take()
}

func TestD16ManyProducerIDs(t *testing.T) {
	b := bt.Start(t, map[string]string{"producer.id.expiration.ms": "1000"})
	b.SkipOnKafka(t, "it looks for expired producers every ten minutes")
	topic := b.NewTopic(t, 1, nil)
	c := bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.BatchOf("v").Idempotent(1_000_000, 0, 0))
	before := b.ResidentBytes(t)
	const producers, window = 20_000, 100
	req := bt.ProduceRequest(9, -1, topic)
	var ids []int32
	for i := range producers {
		ids = append(ids,
			c.Send(bt.ProduceRequest(9, -1, topic, bt.Part{Records: bt.BatchOf("v").Idempotent(int64(i)+2_000_000, 0, 0).Encode()}), 9))
		if i >= window {
			bt.Want(t, "error", c.Receive(req, ids[i-window]).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, bt.ErrNone)
		}
	}
	for _, id := range ids[producers-window:] {
		c.Receive(req, id)
	}
	if grown := b.ResidentBytes(t) - before; grown > 64<<20 {
		t.Errorf("memory grew by %d MiB for %d producers", grown>>20, producers)
	}
	// An expired producer can continue with its next sequence number.
	bt.Eventually(t, "the first producer expires", func() bool { return len(producersOf(c, topic)) == 0 })
	bt.Want(t, "expired producer", c.Produce(topic, 0, bt.BatchOf("v").Idempotent(1_000_000, 0, 1).Encode()).ErrorCode, bt.ErrNone)
	bt.Want(t, "log end", c.LogEnd(topic, 0), producers+2)
}

// producersOf asks for the producers that a partition knows.
func producersOf(c *bt.Conn, topic bt.Topic) []kmsg.DescribeProducersResponseTopicPartitionActiveProducer {
	resp := c.Request(bt.Minimal(61, 0, topic), 0).(*kmsg.DescribeProducersResponse)
	return resp.Topics[0].Partitions[0].ActiveProducers
}

func TestDescribeProducersAnswers(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	bt.Want(t, "producers of an empty log", len(producersOf(c, topic)), 0)
	id, epoch := c.ProducerID()
	ts := bt.Now()
	c.MustProduce(topic, 0, bt.NewBatch(bt.Values(ts, "a", "b", "c")...).Idempotent(id, epoch, 0))
	c.MustProduce(topic, 0, bt.BatchOf("without an id"))
	got := producersOf(c, topic)
	if len(got) != 1 {
		t.Fatalf("producers %+v, want one", got)
	}
	bt.Want(t, "id", got[0].ProducerID, id)
	bt.Want(t, "epoch", got[0].ProducerEpoch, int32(epoch))
	bt.Want(t, "last sequence", got[0].LastSequence, 2)
	bt.Want(t, "last timestamp", got[0].LastTimestamp, ts)
	bt.Want(t, "transaction start", got[0].CurrentTxnStartOffset, -1)
}

func TestM01DuplicateTellsTheStoredTime(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	id, epoch := c.ProducerID()
	ts := bt.Now()
	batch := bt.NewBatch(bt.Values(ts, "a", "b")...).Idempotent(id, epoch, 0).Encode()
	bt.Want(t, "first", c.Produce(topic, 0, batch).LogAppendTime, -1)
	rp := c.Produce(topic, 0, batch)
	bt.Want(t, "duplicate", rp.ErrorCode, bt.ErrNone)
	bt.Want(t, "duplicate's time", rp.LogAppendTime, ts)
}

func TestM05ProducerIDsThatWereNeverGiven(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	f := func(id int64, epoch int16, sequence int32) {
		t.Helper()
		rp := c.Produce(topic, 0, bt.BatchOf("v").Idempotent(id, epoch, sequence).Encode())
		bt.Want(t, fmt.Sprintf("id %d epoch %d sequence %d", id, epoch, sequence), rp.ErrorCode, bt.ErrNone)
	}
	f(1<<40, 0, 5)
	f(-1, 0, 0)
	f(-2, 0, 0)
	bt.Want(t, "records", len(c.Records(topic, 0, 0)), 3)
}
