package protocol

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/admin"
	bt "millrace/test/brokertest"
)

// startForOldClients skips Apache Kafka 4, which does not serve them.
func startForOldClients(t *testing.T) (*bt.Broker, *bt.Conn) {
	b, c := start(t)
	b.SkipOnKafka(t, "Kafka 4 has removed these versions")
	return b, c
}

// oldFetch returns the messages of one Fetch as "offset:value", and "cut" for an incomplete one.
func oldFetch(t *testing.T, c *bt.Conn, version int16, topic bt.Topic, from ...bt.FetchFrom) string {
	t.Helper()
	var texts []string
	for _, p := range c.FetchParts(bt.FetchRequest(version, 0, topic, from...)) {
		messages, incomplete, err := bt.DecodeMessages(p.RecordBatches)
		if err != nil || p.ErrorCode != bt.ErrNone {
			t.Fatalf("v%d: error %d, %v", version, p.ErrorCode, err)
		}
		for _, m := range messages {
			texts = append(texts, fmt.Sprintf("%d:%.5s", m.Offset, m.Value))
		}
		if incomplete > 0 {
			texts = append(texts, "cut")
		}
	}
	return strings.Join(texts, " ")
}

func TestC12OldMessageFormats(t *testing.T) {
	b, c := startForOldClients(t)
	now := bt.Now()
	for _, topic := range []bt.Topic{b.NewTopic(t, 1, bt.Decoded()), b.NewPackedTopic(t)} {
		for version := range int16(3) {
			for magic := range byte(2) {
				for codec := range int16(4) {
					sent := bt.Messages(magic, now, strings.Repeat("a", 500), "", "c")
					sent[0].Key, sent[2].Value = []byte("key"), nil
					set := bt.MessageSet(sent...)
					if codec != 0 {
						set = bt.MessageSet(bt.Wrapped(codec, sent...))
					}
					what, base := fmt.Sprintf("v%d magic %d codec %d", version, magic, codec), c.LogEnd(topic, 0)
					answer := c.ProduceParts(version, -1, topic, bt.Part{Records: set})[0]
					bt.Want(t, what, fmt.Sprint(answer.ErrorCode, answer.BaseOffset), fmt.Sprint(0, base))
					var want []bt.Record
					for i := range sent {
						if sent[i].Offset += base; magic == 0 {
							sent[i].Timestamp = -1
						}
						sent[i].Magic = 1
						want = append(want, bt.Record{Key: sent[i].Key, Value: sent[i].Value, Timestamp: sent[i].Timestamp})
					}
					bt.WantRecords(t, what, c.Records(topic, 0, base), want, base)
					got := c.FetchParts(bt.FetchRequest(2, 0, topic, bt.FetchFrom{Offset: base}))[0].RecordBatches
					bt.Want(t, what+" read back", string(got), string(bt.MessageSet(sent...)))
				}
			}
		}
	}
}

func TestC12BadMessageSetsStoreNothing(t *testing.T) {
	b, c := startForOldClients(t)
	topic, one := b.NewTopic(t, 2, nil), bt.Messages(1, bt.Now(), "value")
	good := bt.MessageSet(one...)
	bomb := one[0]
	bomb.Attributes, bomb.Value = byte(bt.Gzip), bt.Compress(bt.Gzip, make([]byte, 200<<20))
	for what, bad := range map[string]struct {
		set  []byte
		code int16
	}{
		"checksum":   {slices.Concat(good, bytes.Replace(good, []byte("value"), []byte("Value"), 1)), bt.ErrCorruptMessage},
		"incomplete": {good[:len(good)-1], bt.ErrInvalidRecord},
		"nested":     {bt.MessageSet(bt.Wrapped(bt.Gzip, bt.Wrapped(bt.Gzip, one...))), bt.ErrInvalidRecord},
		"bomb":       {bt.MessageSet(bomb), bt.ErrMessageTooLarge},
		"large":      {bt.MessageSet(bt.Messages(1, bt.Now(), strings.Repeat("x", 2<<20))...), bt.ErrMessageTooLarge},
	} {
		answers := c.ProduceParts(2, 1, topic, bt.Part{Records: bad.set}, bt.Part{Partition: 1, Records: good})
		bt.Want(t, what, fmt.Sprint(answers[0].ErrorCode, answers[1].ErrorCode), fmt.Sprint(bad.code, 0))
	}
	bt.Want(t, "log end", c.LogEnd(topic, 0), 0)
	bt.Want(t, "counted", strings.Contains(b.Metrics(t), `request_errors_total{api="Produce",error="CORRUPT_MESSAGE"}`), true)
	dense := bt.Messages(1, bt.Now(), strings.Repeat("x", 6<<20))
	bt.Want(t, "well compressed", c.ProduceParts(2, 1, topic, bt.Part{Records: bt.MessageSet(bt.Wrapped(bt.Gzip, dense...))})[0].ErrorCode, 0)
}

func TestC12PipelinedOldAndCurrentRequestsKeepTheirOrder(t *testing.T) {
	b, c := startForOldClients(t)
	topic := b.NewTopic(t, 1, nil)
	var want []string
	for i := range 60 {
		version, records := int16(i%3), bt.MessageSet(bt.Messages(0, 0, fmt.Sprint(i))...)
		if i%4 == 0 {
			version, records = 7, bt.BatchOf(fmt.Sprint(i)).Encode()
		}
		c.Send(bt.ProduceRequest(version, 0, topic, bt.Part{Records: records}), version)
		want = append(want, fmt.Sprintf("%d:%d", i, i))
	}
	bt.Eventually(t, "all are stored", func() bool { return c.LogEnd(topic, 0) == 60 })
	bt.Want(t, "messages", oldFetch(t, c, 0, topic, bt.FetchFrom{}), strings.Join(want, " "))
}

func TestE26OldFetchLimits(t *testing.T) {
	b, c := startForOldClients(t)
	for _, topic := range []bt.Topic{b.NewTopic(t, 2, bt.Decoded()), b.NewPackedTopic(t)} {
		c.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("a", 1000), strings.Repeat("b", 1000), "c").Compressed(bt.Zstd))
		for version := range int16(4) {
			bt.Want(t, "from the middle", oldFetch(t, c, version, topic, bt.FetchFrom{Offset: 1}), "1:bbbbb 2:c")
			bt.Want(t, "one fits", oldFetch(t, c, version, topic, bt.FetchFrom{BytesMax: 1500}), "0:aaaaa")
			bt.Want(t, "none fits", oldFetch(t, c, version, topic, bt.FetchFrom{BytesMax: 50}), map[bool]string{true: "cut", false: "0:aaaaa"}[version < 3])
		}
	}
}

func TestE26RecordThatFitsOnlyCompressedIsServed(t *testing.T) {
	b, c := startForOldClients(t)
	large := bt.Record{Key: []byte("key"), Value: bytes.Repeat([]byte("large"), 400_000), Timestamp: bt.Now()}
	stamped := b.NewTopic(t, 1, map[string]string{"message.timestamp.type": "LogAppendTime"})
	for _, topic := range []bt.Topic{b.NewTopic(t, 1, bt.Decoded()), b.NewPackedTopic(t), stamped} {
		c.MustProduce(topic, 0, bt.BatchOf("a"))
		c.MustProduce(topic, 0, bt.NewBatch(large, large).Compressed(bt.Gzip))
		for _, stored := range c.Records(topic, 0, 1) {
			for version := range int16(3) {
				from := bt.FetchFrom{Offset: stored.Offset, BytesMax: 1 << 20}
				set := c.FetchParts(bt.FetchRequest(version, 0, topic, from))[0].RecordBatches
				messages, incomplete, err := bt.DecodeMessages(set)
				if len(set) > int(from.BytesMax) || len(messages) == 0 || incomplete > 0 || err != nil {
					t.Fatalf("v%d: %d bytes with %d messages and %d of an incomplete one, %v", version, len(set), len(messages), incomplete, err)
				}

				m := messages[0]
				bt.Want(t, "offset", m.Offset, stored.Offset)
				bt.Want(t, "key and value", bytes.Equal(m.Key, large.Key) && bytes.Equal(m.Value, large.Value), true)
				if version == 2 {
					bt.Want(t, "timestamp", m.Timestamp, stored.Timestamp)
					bt.Want(t, "LogAppendTime", m.Attributes != 0, topic.Name == stamped.Name)
				}
			}
		}
	}
}

func TestE26OldConsumerGetsTheCodecOfTheProducer(t *testing.T) {
	b, c := startForOldClients(t)
	const attributesAt = 17
	topic := b.NewTopic(t, 1, nil)
	f := func(produced, version, want int16) {
		t.Helper()
		offset := c.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("v", 200_000)).Compressed(produced))
		from := bt.FetchFrom{Offset: offset, BytesMax: 20_000}
		bt.Want(t, "codec", int16(c.FetchParts(bt.FetchRequest(version, 0, topic, from))[0].RecordBatches[attributesAt]), want)
		bt.Want(t, "the message is cut", oldFetch(t, c, version, topic, from) == "cut", produced == 0)
	}
	f(0, 2, 0)
	f(bt.Snappy, 0, bt.Snappy)
	f(bt.LZ4, 2, bt.LZ4)
	f(bt.LZ4, 1, bt.Gzip)
	f(bt.Zstd, 2, bt.Gzip)
	f(bt.Gzip, 3, 0)
}

// A slow host only makes the waits longer.
func TestE26EmptyOldFetchOutlastsMaxWait(t *testing.T) {
	b, c := startForOldClients(t)
	topic := b.NewTopic(t, 1, nil)
	for i := range int16(110) {
		began := time.Now()
		c.FetchParts(bt.FetchRequest(i%11, 1, topic, bt.FetchFrom{}))
		if took := time.Since(began); took < 2*time.Millisecond {
			t.Fatalf("v%d ended after %v, and a client that asks for 1 ms may mean nearly 2", i%11, took)
		}
	}
}

func TestI24TopicWithoutDownconversion(t *testing.T) {
	b, c := startForOldClients(t)
	const name = "message.downconversion.enable"
	topic := b.NewTopic(t, 1, map[string]string{name: "false", "message.format.version": "0.10.2"})
	bt.Want(t, "an old producer", c.ProduceParts(2, 1, topic, bt.Part{Records: bt.MessageSet(bt.Messages(1, bt.Now(), "a")...)})[0].ErrorCode, 0)
	code := func(version int16) int16 {
		return c.FetchParts(bt.FetchRequest(version, 0, topic, bt.FetchFrom{}))[0].ErrorCode
	}
	for version := range int16(4) {
		bt.Want(t, fmt.Sprint("Fetch v", version), code(version), bt.ErrUnsupportedVersion)
	}
	bt.Want(t, "Fetch v4", code(4), bt.ErrNone)

	bt.Want(t, "change", c.AlterTopic(topic.Name, bt.Change(name, 0, new("true"))), bt.ErrNone)
	bt.Eventually(t, "old consumers are served", func() bool { return code(2) == bt.ErrNone })
	bt.Want(t, "messages", oldFetch(t, c, 2, topic, bt.FetchFrom{}), "0:a")
}

func TestI24TimestampDifference(t *testing.T) {
	b, c := startForOldClients(t)
	const hour = 3600_000
	f := func(limits map[string]int64, wantHours string) {
		t.Helper()
		configs := map[string]string{}
		for name, limit := range limits {
			configs["message.timestamp."+name+".max.ms"] = fmt.Sprint(limit)
		}
		topic := b.NewTopic(t, 1, configs)
		accepted := slices.DeleteFunc([]int64{-4, -2, 0, 2, 4}, func(hours int64) bool {
			return c.Produce(topic, 0, bt.NewBatch(bt.Values(bt.Now()+hours*hour, "v")...).Encode()).ErrorCode != bt.ErrNone
		})
		bt.Want(t, fmt.Sprint(limits), fmt.Sprint(accepted), wantHours)
	}
	f(nil, "[-4 -2 0]")
	f(map[string]int64{"difference": 3 * hour}, "[-2 0 2]")
	f(map[string]int64{"difference": math.MaxInt64}, "[-4 -2 0 2 4]")
	f(map[string]int64{"difference": 3 * hour, "before": 5 * hour, "after": hour}, "[-4 -2 0]")
	f(map[string]int64{"difference": 3 * hour, "before": math.MaxInt64}, "[-2 0 2]")
}

func TestE26OldConsumerCatchesUpOnALargeLog(t *testing.T) {
	b, c := startForOldClients(t)
	topic := b.NewTopic(t, 1, nil)
	for range 40 {
		c.MustProduce(topic, 0, bt.BatchOf(slices.Repeat([]string{strings.Repeat("v", 100)}, 2000)...))
	}
	for next := int64(0); next < 80_000; {
		messages, incomplete, err := bt.DecodeMessages(c.FetchParts(bt.FetchRequest(3, 0, topic, bt.FetchFrom{Offset: next}))[0].RecordBatches)
		if len(messages) == 0 || incomplete > 0 || err != nil || messages[0].Offset != next {
			t.Fatalf("from %d: %d messages, %d more bytes, %v", next, len(messages), incomplete, err)
		}
		next += int64(len(messages))
	}
}

func TestE26OldConsumerPassesMarkersAndWaitsBehindThem(t *testing.T) {
	b, c := startForOldClients(t)
	topic := b.NewTopic(t, 1, nil)
	x := c.NewTransactor(topic)
	bt.Want(t, "init", x.Init(60_000), 0)
	for _, value := range []string{"a", "", "", "b"} {
		bt.Eventually(t, "the transaction begins", func() bool { return x.Add() == 0 })
		if value != "" {
			bt.Want(t, "produce", x.Produce(9, value), 0)
		}
		bt.Want(t, "end", x.End(3, value != "b"), 0)
	}
	bt.Eventually(t, "all markers are written", func() bool { return c.LogEnd(topic, 0) == 6 })
	bt.Want(t, "all", oldFetch(t, c, 3, topic, bt.FetchFrom{}), "0:a 4:b")
	bt.Want(t, "room for one batch", oldFetch(t, c, 3, topic, bt.FetchFrom{Offset: 1, BytesMax: 80}), "4:b")

	waiting, poll := bt.Dial(t, b.Addr), bt.FetchRequest(2, 60_000, topic, bt.FetchFrom{Offset: 5})
	before := b.Metric(t, "millrace_kafka_fetches_waited_total")
	correlation := waiting.Send(poll, 2)
	bt.Eventually(t, "it waits", func() bool { return b.Metric(t, "millrace_kafka_fetches_waited_total") > before })
	c.MustProduce(topic, 0, bt.BatchOf("c"))
	messages, _, err := bt.DecodeMessages(waiting.Receive(poll, correlation).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
	if err != nil || len(messages) != 1 || messages[0].Offset != 6 {
		t.Fatalf("%+v, %v", messages, err)
	}
}

func TestA20OldClientsAreNamedAndCanBeRefused(t *testing.T) {
	b := bt.Start(t, nil)
	topic, operator := b.NewTopic(t, 1, nil), bt.Dial(t, b.Addr)
	send := func(client string, key, version int16) *bt.Conn {
		c := bt.Dial(t, b.Addr)
		c.ClientID = &client
		c.Send(bt.Minimal(key, version, topic), version)
		return c
	}
	if _, err := send("billing", 8, 1).ReadFrame(bt.Patience); err != nil {
		t.Fatal(err)
	}
	send("billing", 9, 0).MustClose()
	bt.Eventually(t, "the refusal is logged", func() bool {
		return strings.Contains(b.Log(), "billing") && strings.Contains(b.Log(), "OffsetFetch") && strings.Contains(b.Log(), "ZooKeeper")
	})
	bt.Want(t, "setting", operator.AlterBroker("", "millrace.old.clients.enable", new("false")), 0)
	bt.Eventually(t, "the versions are withdrawn", func() bool { return operator.Versions()[1][0] == 4 })
	bt.Want(t, "lowest advertised Produce", operator.Versions()[0][0], 0)
	send("shop", 0, 2).MustClose()
	bt.Want(t, "log end", operator.LogEnd(topic, 0), 0)

	var old admin.OldClients
	b.AdminJSON(t, "old-clients", &old)
	var rows []string
	for _, r := range old.Rows {
		rows = append(rows, fmt.Sprint(r.Client, " ", r.API, " ", r.Version, r.Refused, r.Requests))
	}
	bt.Want(t, "rows", strings.Join(rows, ", "), "billing OffsetFetch 0 true 1, shop Produce 2 true 1, billing OffsetCommit 1 false 1")
	bt.Want(t, "refused", b.Metric(t, "millrace_kafka_unsupported_requests_total"), 2)
	bt.Want(t, "served", b.Metric(t, "millrace_kafka_old_requests_total"), 1)
}

func TestE26BusyPartitionDoesNotStarveALargeMessage(t *testing.T) {
	b, c := startForOldClients(t)
	topic := b.NewTopic(t, 2, nil)
	c.MustProduce(topic, 0, bt.BatchOf("a"))
	c.MustProduce(topic, 1, bt.BatchOf(strings.Repeat("b", 900_000)))
	for _, try := range []struct {
		version int16
		limit   int32
	}{{2, 1 << 20}, {2, 1000}, {3, 1 << 20}, {4, 1 << 20}, {12, 1 << 20}} {
		c, got := bt.Dial(t, b.Addr), false
		for i := 0; i < 50 && !got; i++ {
			for _, p := range c.FetchParts(bt.FetchRequest(try.version, 0, topic, bt.FetchFrom{}, bt.FetchFrom{Partition: 1, BytesMax: try.limit})) {
				got = got || p.Partition == 1 && len(p.RecordBatches) > 0
			}
		}
		bt.Want(t, fmt.Sprintf("%+v gets the second partition", try), got, true)
	}
}

func TestE26ListOffsetsV0SkipsNoRecordWithoutATimestamp(t *testing.T) {
	b, c := startForOldClients(t)
	topic, now := b.NewTopic(t, 1, nil), bt.Now()
	f := func(magic byte, timestamp int64, want string) {
		t.Helper()
		c.ProduceParts(2, 1, topic, bt.Part{Records: bt.MessageSet(bt.Messages(magic, now-5000, "a", "b")...)})
		req := bt.ListOffsetsRequest(topic, 0, timestamp)
		req.Topics[0].Partitions[0].MaxNumOffsets = 5
		bt.Want(t, "offsets", fmt.Sprint(c.Request(req, 0).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].OldStyleOffsets), want)
	}
	f(0, now-1000, "[0]")
	f(1, now-4999, "[3 0]")
	f(0, now-1000, "[4 0]")
	f(0, now+3600_000, "[8 0]")
}
