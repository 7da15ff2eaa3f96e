package protocol

import (
	"bytes"
	"fmt"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// anError is like bt.WantRefused, for cases in which any error code is acceptable.
func anError(t *testing.T, c *bt.Conn, topic bt.Topic, what string, records []byte) {
	t.Helper()
	end := c.LogEnd(topic, 0)
	if rp := c.Produce(topic, 0, records); rp.ErrorCode == bt.ErrNone {
		t.Errorf("%s: accepted", what)
	} else if rp.BaseOffset != -1 {
		t.Errorf("%s: error %d with base offset %d", what, rp.ErrorCode, rp.BaseOffset)
	}
	bt.Want(t, what+": log end", c.LogEnd(topic, 0), end)
}

func TestC01AcksZeroIsNotAnswered(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	c.Send(bt.ProduceRequest(9, 0, topic, bt.Part{Records: bt.BatchOf("v").Encode()}), 9)
	req := bt.MetadataRequest(topic.Name)
	c.Receive(req, c.Send(req, 9))
	bt.Eventually(t, "the record is there", func() bool { return c.LogEnd(topic, 0) == 1 })
}

func TestC02AcksZeroFailureCloses(t *testing.T) {
	b, _ := start(t)
	topic := b.NewTopic(t, 1, map[string]string{"max.message.bytes": "1000"})
	f := func(part bt.Part) {
		t.Helper()
		c := bt.Dial(t, b.Addr)
		c.Send(bt.ProduceRequest(9, 0, topic, part), 9)
		c.MustClose()
	}
	f(bt.Part{Partition: 7, Records: bt.BatchOf("v").Encode()})
	f(bt.Part{Records: bt.BatchOf(string(make([]byte, 2000))).Encode()})
}

func TestC03InvalidAcks(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 2, nil)
	for _, acks := range []int16{2, -2, math.MinInt16, math.MaxInt16} {
		parts := []bt.Part{{Partition: 0, Records: bt.BatchOf("v").Encode()}, {Partition: 1, Records: bt.BatchOf("v").Encode()}}
		for _, rp := range c.ProduceParts(9, acks, topic, parts...) {
			bt.Want(t, "error", rp.ErrorCode, bt.ErrInvalidRequiredAcks)
			bt.Want(t, "base offset", rp.BaseOffset, -1)
		}
	}
	bt.Want(t, "log end", c.LogEnd(topic, 0), 0)
}

func TestC05RecordsEmptyNullOrShort(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 2, nil)
	good := bt.Part{Partition: 1, Records: bt.BatchOf("v").Encode()}
	f := func(version int16, what string, records []byte, codes ...int16) {
		t.Helper()
		answers := c.ProduceParts(version, 1, topic, bt.Part{Records: records}, good)
		what = fmt.Sprintf("v%d %s", version, what)
		bt.WantOneOf(t, what, answers[0].ErrorCode, codes...)
		bt.Want(t, what+": base offset", answers[0].BaseOffset, -1)
		bt.Want(t, what+": log start", answers[0].LogStartOffset, -1)
		if codes[0] == bt.ErrInvalidRecord || bt.Outside() == "" { // Apache Kafka fails the whole request with CORRUPT_MESSAGE
			bt.Want(t, what+": the good partition", answers[1].ErrorCode, bt.ErrNone)
		}
	}
	whole := bt.BatchOf("v").Encode()
	for _, version := range []int16{5, 8, 9, 12, 13} {
		f(version, "empty", []byte{}, bt.ErrInvalidRecord)
		f(version, "short", whole[:10], bt.ErrInvalidRecord)
		f(version, "header without records", whole[:20], bt.ErrInvalidRecord)
	}
	for _, length := range []int32{0, 13, -1} {
		spoiled := bt.BatchOf("v")
		spoiled.Length = &length
		f(9, fmt.Sprintf("batch_length %d", length), spoiled.Encode(), bt.ErrCorruptMessage)
	}
	bt.Want(t, "log end", c.LogEnd(topic, 0), 0)
	t.Run("null", func(t *testing.T) {
		b.SkipOnKafka(t, "it never answers null records")
		for _, version := range []int16{5, 9, 13} {
			f(version, "null", nil, bt.ErrInvalidRecord)
		}
	})
}

func TestC06TwoBatchesInOnePartition(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	bt.WantRefused(t, c, topic, "two batches", append(bt.BatchOf("a").Encode(), bt.BatchOf("b").Encode()...), bt.ErrInvalidRecord)
}

func TestC07CountAndLastOffsetDelta(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	f := func(count, delta int32, records ...string) {
		t.Helper()
		spoiled := bt.BatchOf(records...)
		spoiled.Count, spoiled.LastOffsetDelta = count, delta
		bt.WantRefused(t, c, topic, fmt.Sprintf("count %d delta %d", count, delta), spoiled.Encode(), bt.ErrInvalidRecord)
	}
	f(0, -1)
	f(0, 0, "a")
	f(3, 1, "a", "b", "c")
	f(3, 3, "a", "b", "c")
	f(-1, 0, "a")
	f(-1, -2, "a")
	f(math.MaxInt32, math.MaxInt32-1, "a")
	f(math.MinInt32, math.MaxInt32, "a")
}

func TestC08BaseOffsetOfAClient(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	spoiled := bt.BatchOf("v")
	spoiled.BaseOffset = 5
	bt.WantRefused(t, c, topic, "base offset 5", spoiled.Encode(), bt.ErrInvalidRecord)
}

func TestC09FlippedBits(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	whole := bt.BatchOf("some value", "and another").Encode()
	for at := 17; at < len(whole); at++ { // from the CRC itself to the end
		spoiled := bytes.Clone(whole)
		spoiled[at] ^= 1 << (at % 8)
		bt.WantRefused(t, c, topic, fmt.Sprintf("bit %d of byte %d", at%8, at), spoiled, bt.ErrCorruptMessage)
	}
	whole[12] ^= 1 // the leader epoch is outside the CRC
	bt.Want(t, "leader epoch", c.Produce(topic, 0, whole).ErrorCode, bt.ErrNone)
}

func TestC10BatchLengthDiffersFromTheBytes(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	length := int32(len(bt.BatchOf("value").Encode()) - 12)
	for _, wrong := range []int32{length + 1, length + 100, math.MaxInt32, math.MaxInt32 - 11, length - 1, length - 5, 49, 48, 14} {
		spoiled := bt.BatchOf("value")
		spoiled.Length = &wrong
		what := fmt.Sprintf("length %d for %d", wrong, length)
		if wrong > math.MaxInt32-12 && bt.Outside() != "" { // overflows to -1 in Apache Kafka
			anError(t, c, topic, what, spoiled.Encode())
			continue
		}
		bt.WantRefused(t, c, topic, what, spoiled.Encode(), bt.ErrCorruptMessage, bt.ErrInvalidRecord)
	}
}

func TestC11OtherMagic(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 2, nil)
	f := func(magic int8, code int16) {
		t.Helper()
		spoiled := bt.BatchOf("v")
		spoiled.Magic = magic
		parts := c.ProduceParts(9, -1, topic, bt.Part{Records: spoiled.Encode()}, bt.Part{Partition: 1, Records: bt.BatchOf("v").Encode()})
		bt.Want(t, fmt.Sprintf("magic %d", magic), parts[0].ErrorCode, code)
		bt.Want(t, "base offset", parts[0].BaseOffset, -1)
		bt.Want(t, "the good partition", parts[1].ErrorCode, bt.ErrNone)
		bt.Want(t, "log end", c.LogEnd(topic, 0), 0)
	}
	f(0, bt.ErrInvalidRecord)
	f(1, bt.ErrInvalidRecord)
	t.Run("unknown", func(t *testing.T) {
		b.SkipOnKafka(t, "an unknown magic fails its whole request")
		for _, magic := range []int8{3, 4, 127, -1, -128} {
			f(magic, bt.ErrCorruptMessage)
		}
	})
}

func TestC13CodecsRoundTrip(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, map[string]string{"max.message.bytes": "3000000"})
	record := func(i, size int) bt.Record {
		return bt.Record{
			Key: fmt.Appendf(nil, "key-%d", i), Value: bytes.Repeat([]byte{byte('a' + i%26)}, size), Timestamp: bt.Now() + int64(i),
			Headers: []bt.Header{{Key: "n", Value: fmt.Append(nil, i)}, {Key: "n", Value: nil}},
		}
	}
	for codec, name := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		for _, count := range []int{1, 2, 1000} {
			var records []bt.Record
			for i := range count {
				records = append(records, record(i, 100))
			}
			bt.WantRoundTrip(t, c, topic, fmt.Sprintf("%s %d", name, count), bt.NewBatch(records...).Compressed(int16(codec)))
			if codec == int(bt.Snappy) {
				java := bt.NewBatch(records...).Compressed(bt.Snappy)
				java.Payload = bt.SnappyJava(1, 1, java.EncodeRecords())
				bt.WantRoundTrip(t, c, topic, fmt.Sprintf("snappy of Java %d", count), java)
			}
		}
		bt.WantRoundTrip(t, c, topic, name+" 1 MiB", bt.NewBatch(record(0, 1<<20)).Compressed(int16(codec)))
	}
}

func TestC17LargestBatch(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 2, nil)
	sized := func(total int) []byte {
		value := make([]byte, total-200)
		for {
			raw := bt.BatchOf(string(value)).Encode()
			if len(raw) == total {
				return raw
			}
			value = make([]byte, len(value)+total-len(raw))
		}
	}
	const largest = 1048588
	bt.Want(t, "largest", c.Produce(topic, 0, sized(largest)).ErrorCode, bt.ErrNone)
	parts := c.ProduceParts(9, -1, topic, bt.Part{Records: sized(largest + 1)}, bt.Part{Partition: 1, Records: bt.BatchOf("v").Encode()})
	bt.Want(t, "one more", parts[0].ErrorCode, bt.ErrMessageTooLarge)
	bt.Want(t, "base offset", parts[0].BaseOffset, -1)
	bt.Want(t, "the good partition", parts[1].ErrorCode, bt.ErrNone)
	bt.Want(t, "log end", c.LogEnd(topic, 0), 1)
	// The limit applies to the size on the wire, not to the decoded size.
	bt.WantRoundTrip(t, c, topic, "3 MiB of zeros", bt.BatchOf(string(make([]byte, 3<<20))).Compressed(bt.Zstd))
}

func TestC18BatchLargerThanASegment(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, map[string]string{"segment.bytes": "1048576", "max.message.bytes": "3000000"})
	large := bt.BatchOf(string(make([]byte, 2<<20)))
	rp := c.Produce(topic, 0, large.Encode())
	bt.WantOneOf(t, "error", rp.ErrorCode, bt.ErrNone, bt.ErrRecordListTooLarge)
	if rp.ErrorCode == bt.ErrNone {
		bt.WantRecords(t, "batch", c.Records(topic, 0, 0), large.Records, 0)
	} else {
		bt.Want(t, "log end", c.LogEnd(topic, 0), 0)
	}
	bt.WantRoundTrip(t, c, topic, "next", bt.BatchOf("small"))
}

func TestC19ControlBitOfAClient(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	spoiled := bt.BatchOf("v")
	spoiled.Attributes = bt.ControlBit
	bt.WantRefused(t, c, topic, "control", spoiled.Encode(), bt.ErrInvalidRecord)
	spoiled = bt.BatchOf("v").Compressed(bt.Gzip)
	spoiled.Attributes = bt.ControlBit
	bt.WantRefused(t, c, topic, "compressed control", spoiled.Encode(), bt.ErrInvalidRecord)
}

func TestC20TimestampTypeBitOfAClient(t *testing.T) {
	b, c := start(t)
	spoiled := bt.BatchOf("v")
	spoiled.Attributes = bt.TimestampTypeBit
	bt.WantRefused(t, c, b.NewTopic(t, 1, map[string]string{"message.timestamp.type": "LogAppendTime"}),
		"log append time", spoiled.Encode(), bt.ErrInvalidTimestamp)
	topic := b.NewTopic(t, 1, nil)
	rp := c.Produce(topic, 0, spoiled.Encode())
	bt.WantOneOf(t, "create time", rp.ErrorCode, bt.ErrNone, bt.ErrInvalidTimestamp)
	if rp.ErrorCode == bt.ErrNone {
		bt.Want(t, "served bit", c.Batches(topic, 0, 0)[0].Attributes&bt.TimestampTypeBit, 0)
	} else {
		bt.Want(t, "log end", c.LogEnd(topic, 0), 0)
	}
}

func TestC21CreateTimes(t *testing.T) {
	b, c := start(t)
	at := func(timestamps ...int64) *bt.Batch {
		var records []bt.Record
		for _, ts := range timestamps {
			records = append(records, bt.Record{Value: []byte("v"), Timestamp: ts})
		}
		return bt.NewBatch(records...)
	}
	const hour = int64(3600_000)
	const decade = 10 * 365 * 24 * hour
	open := b.NewTopic(t, 1, map[string]string{"message.timestamp.after.max.ms": "9223372036854775807", "retention.ms": "-1"})
	for _, codec := range []int16{bt.None, bt.LZ4} {
		bt.WantRoundTrip(t, c, open, "-1", at(-1).Compressed(codec))
		bt.WantRoundTrip(t, c, open, "0 and 1", at(0, 1).Compressed(codec))
		bt.WantRoundTrip(t, c, open, "decreasing", at(1000, 999, 5).Compressed(codec))
		bt.WantRoundTrip(t, c, open, "decades", at(bt.Now()-decade, bt.Now()+decade, bt.Now()).Compressed(codec))
	}
	defaults := b.NewTopic(t, 1, nil)
	bt.WantRefused(t, c, defaults, "two hours ahead", at(bt.Now()+2*hour).Encode(), bt.ErrInvalidTimestamp)
	bt.WantRefused(t, c, defaults, "second record two hours ahead", at(bt.Now(), bt.Now()+2*hour).Encode(), bt.ErrInvalidTimestamp)
	bt.WantRefused(t, c, defaults, "compressed, two hours ahead", at(bt.Now()+2*hour).Compressed(bt.Gzip).Encode(), bt.ErrInvalidTimestamp)
	bt.WantRoundTrip(t, c, defaults, "half an hour ahead", at(bt.Now()+hour/2))
	limited := b.NewTopic(t, 1, map[string]string{
		"message.timestamp.before.max.ms": "3600000",
		"message.timestamp.after.max.ms":  "3600000",
	})
	bt.WantRefused(t, c, limited, "two hours ago", at(bt.Now()-2*hour).Encode(), bt.ErrInvalidTimestamp)
	bt.WantRoundTrip(t, c, limited, "-1 is exempt", at(-1))
	// Timestamps below -1 are accepted, and the batch's largest timestamp is then -1.
	from := c.LogEnd(open, 0)
	c.MustProduce(open, 0, at(-5, -7))
	bt.Want(t, "largest timestamp", c.Batches(open, 0, from)[0].MaxTimestamp, -1)
}

func TestC22LogAppendTime(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, map[string]string{"message.timestamp.type": "LogAppendTime"})
	for _, codec := range []int16{bt.None, bt.Zstd} {
		from := c.LogEnd(topic, 0)
		before := bt.Now()
		rp := c.Produce(topic, 0, bt.NewBatch(bt.Values(1000, "a", "b")...).Compressed(codec).Encode())
		after := bt.Now()
		bt.Want(t, "error", rp.ErrorCode, bt.ErrNone)
		if rp.LogAppendTime < before || rp.LogAppendTime > after {
			t.Errorf("append time %d, want %d to %d", rp.LogAppendTime, before, after)
		}
		batch := c.Batches(topic, 0, from)[0]
		bt.Want(t, "bit", batch.Attributes&bt.TimestampTypeBit, bt.TimestampTypeBit)
		for _, r := range batch.Records {
			bt.Want(t, "record's time", r.Timestamp, rp.LogAppendTime)
		}
		found := c.ListOffset(topic, 0, rp.LogAppendTime)
		bt.Want(t, "time found", found.Timestamp, rp.LogAppendTime)
	}
	bt.Want(t, "old time", c.ListOffset(topic, 0, 1000).Offset, 0)
	create := b.NewTopic(t, 1, nil)
	bt.Want(t, "append time with CreateTime", c.Produce(create, 0, bt.BatchOf("v").Encode()).LogAppendTime, -1)
}

func TestC23NullsAndHeaders(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	many := make([]bt.Header, 1000)
	for i := range many {
		many[i] = bt.Header{Key: fmt.Sprint("h", i%7), Value: fmt.Append(nil, i)}
	}
	ts := bt.Now()
	records := []bt.Record{
		{Timestamp: ts},
		{Timestamp: ts, Key: []byte{}, Value: []byte{}},
		{Timestamp: ts, Key: nil, Value: []byte{}},
		{Timestamp: ts, Key: []byte{}, Value: nil},
		{Timestamp: ts, Headers: []bt.Header{{Key: "a", Value: nil}, {Key: "a", Value: []byte{}}, {Key: "a", Value: []byte("x")}}},
		{Timestamp: ts, Headers: []bt.Header{{Key: "", Value: []byte("empty key")}}},
		{Timestamp: ts, Headers: []bt.Header{{Key: "\xff\xfe\x00", Value: []byte{0, 255}}}},
		{Timestamp: ts, Value: []byte("v"), Headers: many},
	}
	for _, codec := range []int16{bt.None, bt.Gzip, bt.Snappy, bt.LZ4, bt.Zstd} {
		bt.WantRoundTrip(t, c, topic, fmt.Sprint("codec ", codec), bt.NewBatch(records...).Compressed(codec))
	}
}

func TestC24CompactedTopicWantsKeys(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact"})
	batch := bt.BatchOf("a", "b", "c")
	batch.Records[0].Key, batch.Records[2].Key = []byte("k"), []byte{}
	rp := c.Produce(topic, 0, batch.Encode())
	bt.Want(t, "error", rp.ErrorCode, bt.ErrInvalidRecord)
	if len(rp.ErrorRecords) != 1 || rp.ErrorRecords[0].RelativeOffset != 1 {
		t.Errorf("record errors %+v, want index 1", rp.ErrorRecords)
	}
	bt.Want(t, "log end", c.LogEnd(topic, 0), 0)
}

func TestC28UnknownPartitions(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	parts := c.ProduceParts(9, -1, topic, bt.Part{Partition: 99, Records: bt.BatchOf("v").Encode()},
		bt.Part{Partition: 0, Records: bt.BatchOf("v").Encode()})
	bt.Want(t, "partition 99", parts[0].ErrorCode, bt.ErrUnknownTopicOrPartition)
	bt.Want(t, "partition 0", parts[1].ErrorCode, bt.ErrNone)
	missing := bt.Topic{Name: bt.FreshName("missing")}
	bt.Want(t, "unknown topic", c.Produce(missing, 0, bt.BatchOf("v").Encode()).ErrorCode, bt.ErrUnknownTopicOrPartition)
	rt := c.Request(bt.MetadataRequest(missing.Name), 9).(*kmsg.MetadataResponse).Topics[0]
	bt.Want(t, "produce creates nothing", rt.ErrorCode, bt.ErrUnknownTopicOrPartition)
	internal := c.Request(bt.MetadataRequest("__consumer_offsets"), 9).(*kmsg.MetadataResponse).Topics[0]
	if internal.ErrorCode == bt.ErrNone {
		rp := c.ProduceParts(9, -1, bt.Topic{Name: "__consumer_offsets"}, bt.Part{Records: bt.BatchOf("v").Encode()})[0]
		bt.Want(t, "internal topic", rp.ErrorCode, bt.ErrInvalidTopic)
	}
}

func TestC29OrderOfRequestsInFlight(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	var ids []int32
	req := bt.ProduceRequest(9, -1, topic)
	for i := range 5 {
		ids = append(ids, c.Send(bt.ProduceRequest(9, -1, topic, bt.Part{Records: bt.BatchOf(fmt.Sprint(i)).Encode()}), 9))
	}
	for i, id := range ids {
		bt.Want(t, "base offset", c.Receive(req, id).(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset, int64(i))
	}
	for i, r := range c.Records(topic, 0, 0) {
		bt.Want(t, "value", string(r.Value), fmt.Sprint(i))
	}
	eightProducers(t, b)
}

// eightProducers writes batches of three records from eight connections, with five in flight on each, and checks that every
// record is at the offset that its batch's response gave.
func eightProducers(t *testing.T, b *bt.Broker) {
	topic := b.NewTopic(t, 1, nil)
	const rounds = 50
	type put struct {
		base  int64
		value string
	}
	puts := make(chan put, 8*rounds)
	done := make(chan struct{})
	for p := range 8 {
		c := bt.Dial(t, b.Addr)
		go func() {
			defer func() { done <- struct{}{} }()
			var ids []int32
			req := bt.ProduceRequest(9, -1, topic)
			receive := func(i int) {
				resp, err := c.TryReceive(req, ids[i], bt.Patience)
				if err != nil {
					t.Errorf("producer %d: %v", p, err)
					return
				}
				rp := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
				puts <- put{rp.BaseOffset, fmt.Sprintf("%d-%d", p, i)}
			}
			for i := range rounds {
				name := fmt.Sprintf("%d-%d", p, i)
				ids = append(ids,
					c.Send(bt.ProduceRequest(9, -1, topic, bt.Part{Records: bt.BatchOf(name+"/0", name+"/1", name+"/2").Encode()}), 9))
				if i >= 5 {
					receive(i - 5)
				}
			}
			for i := rounds - 5; i < rounds; i++ {
				receive(i)
			}
		}()
	}
	for range 8 {
		<-done
	}
	close(puts)
	records := bt.Dial(t, b.Addr).Records(topic, 0, 0)
	bt.Want(t, "records", len(records), 8*rounds*3)
	for p := range puts {
		for i := range int64(3) {
			bt.Want(t, "record at its base offset", string(records[p.base+i].Value), fmt.Sprintf("%s/%d", p.value, i))
		}
	}
}

func TestC30SamePartitionTwice(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	req := bt.ProduceRequest(9, -1, topic, bt.Part{Records: bt.BatchOf("first").Encode()}, bt.Part{Records: bt.BatchOf("second").Encode()})
	resp := c.Request(req, 9).(*kmsg.ProduceResponse)
	acked := int64(0)
	for _, rp := range resp.Topics[0].Partitions {
		if rp.ErrorCode == 0 {
			acked++
		}
	}
	if end := c.LogEnd(topic, 0); end < acked || end > 2 || acked == 0 {
		t.Errorf("%d acknowledged, log end %d", acked, end)
	}
}

func TestC31TransactionalBatchNeedsItsTransaction(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	id, epoch := c.ProducerID()
	batch := bt.BatchOf("v").Idempotent(id, epoch, 0)
	batch.Attributes = bt.TransactionalBit
	anError(t, c, topic, "transactional bit", batch.Encode())
	without := bt.BatchOf("v")
	without.Attributes = bt.TransactionalBit
	anError(t, c, topic, "transactional bit without a producer id", without.Encode())
	req := bt.ProduceRequest(9, -1, topic, bt.Part{Records: batch.Encode()})
	req.TransactionID = kmsg.StringPtr("tx")
	if code := c.Request(req, 9).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code == bt.ErrNone {
		t.Error("a batch of a transaction was accepted")
	}
	bt.Want(t, "log end", c.LogEnd(topic, 0), 0)
}

func TestC32DisconnectBeforeTheAck(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	const rounds = 50
	for range rounds {
		one := bt.Dial(t, b.Addr)
		one.Send(bt.ProduceRequest(9, -1, topic, bt.Part{Records: bt.BatchOf("v").Encode()}), 9)
		one.NetConn.Close()
	}
	bt.Eventually(t, "all records are there", func() bool { return c.LogEnd(topic, 0) == rounds })
	bt.Want(t, "records", len(c.Records(topic, 0, 0)), rounds)
}

func TestM02TailAfterAGoodBatch(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	f := func(what string, tail []byte, code int16) {
		t.Helper()
		end := c.LogEnd(topic, 0)
		rp := c.Produce(topic, 0, append(bt.BatchOf("v").Encode(), tail...))
		bt.Want(t, what, rp.ErrorCode, code)
		if code == bt.ErrNone {
			end++
		}
		bt.Want(t, what+": log end", c.LogEnd(topic, 0), end)
	}
	half := bt.BatchOf("second").Encode()
	f("5 bytes of junk", []byte("junk!"), bt.ErrNone)
	f("half of a second batch", half[:len(half)/2], bt.ErrNone)
	f("12 zero bytes", make([]byte, 12), bt.ErrCorruptMessage)
	bt.Want(t, "records", len(c.Records(topic, 0, 0)), 2)
}

func TestM03BitsThatMeanNothing(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	for _, bits := range []int16{0x40, 0x80, 0x4000} {
		batch := bt.BatchOf("v")
		batch.Attributes = bits
		bt.Want(t, fmt.Sprintf("attributes %#x", bits), c.Produce(topic, 0, batch.Encode()).ErrorCode, bt.ErrNone)
	}
	batch := bt.BatchOf("v")
	batch.Records[0].Attributes = -1
	bt.Want(t, "record attributes", c.Produce(topic, 0, batch.Encode()).ErrorCode, bt.ErrNone)
	batch = bt.BatchOf("v")
	batch.LeaderEpoch = 77
	base := c.MustProduce(topic, 0, batch)
	bt.Want(t, "leader epoch", c.Batches(topic, 0, base)[0].LeaderEpoch, c.ListOffset(topic, 0, -1).LeaderEpoch)
	for _, codec := range []int16{bt.None, bt.Zstd} {
		batch = bt.BatchOf("a", "b").Compressed(codec)
		right := batch.MaxTimestamp
		batch.MaxTimestamp = 5
		base = c.MustProduce(topic, 0, batch)
		bt.Want(t, "largest timestamp", c.Batches(topic, 0, base)[0].MaxTimestamp, right)
	}
}

func TestM04MinInsyncAboveTheReplicas(t *testing.T) {
	b, c := start(t)
	for _, least := range []string{"2", "5"} {
		topic := b.NewTopic(t, 1, map[string]string{"min.insync.replicas": least})
		rp := c.Produce(topic, 0, bt.BatchOf("v").Encode())
		bt.Want(t, "min.insync.replicas="+least, rp.ErrorCode, bt.ErrNone)
	}
}

func TestM06ProduceTimeoutsAndZeroTopicID(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	for _, timeout := range []int32{0, -1} {
		req := bt.ProduceRequest(9, -1, topic, bt.Part{Records: bt.BatchOf("v").Encode()})
		req.TimeoutMillis = timeout
		bt.Want(t, fmt.Sprint("timeout ", timeout), c.Request(req, 9).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, bt.ErrNone)
	}
	zero := bt.Topic{}
	bt.Want(t, "v13 without an id",
		c.ProduceParts(13, -1, zero, bt.Part{Records: bt.BatchOf("v").Encode()})[0].ErrorCode, bt.ErrUnknownTopicID)
}
