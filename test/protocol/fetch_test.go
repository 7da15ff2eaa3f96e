package protocol

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// decoded calls DecodeBatches and fails the test on an error.
func decoded(t *testing.T, what string, raw []byte) []*bt.Batch {
	t.Helper()
	batches, err := bt.DecodeBatches(raw)
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	return batches
}

func TestE01FirstBatchIsLargerThanTheLimits(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	sent := bt.BatchOf(string(bytes.Repeat([]byte("x"), 100_000)))
	c.MustProduce(topic, 0, sent)
	for version := int16(4); version <= c.Versions()[1][1]; version++ {
		req := bt.FetchRequest(version, 0, topic, bt.FetchFrom{BytesMax: 1})
		req.MaxBytes = 1
		rp := c.FetchParts(req)[0]
		bt.Want(t, "error", rp.ErrorCode, bt.ErrNone)
		batches := decoded(t, "records", rp.RecordBatches)
		if len(batches) != 1 {
			t.Fatalf("v%d: %d batches, want one", version, len(batches))
		}
		bt.WantRecords(t, fmt.Sprintf("v%d", version), batches[0].Records, sent.Records, 0)
	}
}

func TestE02OnlyTheFirstPartitionExceeds(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 2, nil)
	for p := range int32(2) {
		c.MustProduce(topic, p, bt.BatchOf(string(bytes.Repeat([]byte("x"), 500<<10))))
	}
	req := bt.FetchRequest(12, 0, topic, bt.FetchFrom{Partition: 0, BytesMax: 1024}, bt.FetchFrom{Partition: 1, BytesMax: 1024})
	parts := c.FetchParts(req)
	if len(parts[0].RecordBatches) < 500<<10 {
		t.Errorf("first partition has %d bytes", len(parts[0].RecordBatches))
	}
	bt.Want(t, "second partition's error", parts[1].ErrorCode, bt.ErrNone)
	bt.Want(t, "second partition's bytes", len(parts[1].RecordBatches), 0)
	bt.Want(t, "second partition's high watermark", parts[1].HighWatermark, 1)
}

func TestE03LongPoll(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	began := time.Now()
	rp := c.FetchParts(bt.FetchRequest(12, 1000, topic, bt.FetchFrom{}))[0]
	if waited := time.Since(began); waited < 950*time.Millisecond || waited > 20*time.Second {
		t.Errorf("idle poll of 1000 ms was answered after %v", waited)
	}
	bt.Want(t, "error", rp.ErrorCode, bt.ErrNone)
	bt.Want(t, "high watermark", rp.HighWatermark, 0)
	if rp.RecordBatches == nil || len(rp.RecordBatches) != 0 {
		t.Errorf("idle records %v, want empty and not null", rp.RecordBatches)
	}

	req := bt.FetchRequest(12, 30_000, topic, bt.FetchFrom{})
	id := c.Send(req, 12)
	if _, err := c.ReadFrame(200 * time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the poll must wait: %v", err)
	}
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.BatchOf("v"))
	began = time.Now()
	resp := c.Receive(req, id).(*kmsg.FetchResponse)
	if waited := time.Since(began); waited > 20*time.Second { // not by its deadline
		t.Errorf("woken %v after the acknowledgement", waited)
	}
	bt.Want(t, "records", len(decoded(t, "records", resp.Topics[0].Partitions[0].RecordBatches)), 1)
}

func TestE04OneBadPartitionIsAnsweredAtOnce(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 2, nil)
	epoch := c.ListOffset(topic, 0, -1).LeaderEpoch
	f := func(what string, code int16, spoil func(p *kmsg.FetchRequestTopicPartition)) {
		t.Helper()
		req := bt.FetchRequest(12, 30_000, topic, bt.FetchFrom{Partition: 0}, bt.FetchFrom{Partition: 1})
		spoil(&req.Topics[0].Partitions[0])
		began := time.Now()
		parts := c.FetchParts(req)
		if waited := time.Since(began); waited > 20*time.Second { // not by its deadline
			t.Errorf("%s: answered after %v", what, waited)
		}
		for _, p := range parts {
			if p.Partition == 1 {
				bt.Want(t, what+": the good partition", p.ErrorCode, bt.ErrNone)
			} else {
				bt.Want(t, what, p.ErrorCode, code)
			}
		}
	}
	f("out of range", bt.ErrOffsetOutOfRange, func(p *kmsg.FetchRequestTopicPartition) { p.FetchOffset = 5 })
	f("newer leader epoch", bt.ErrUnknownLeaderEpoch, func(p *kmsg.FetchRequestTopicPartition) { p.CurrentLeaderEpoch = epoch + 1 })
	t.Run("unknown", func(t *testing.T) {
		b.SkipOnKafka(t, "it holds 3 and 100 until max_wait")
		f("unknown partition", bt.ErrUnknownTopicOrPartition, func(p *kmsg.FetchRequestTopicPartition) { p.Partition = 99 })
	})
}

func TestE05FetchOffsetsAtTheBounds(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	c.MustProduce(topic, 0, bt.BatchOf("a", "b", "c", "d"))
	c.Request(bt.DeleteRecordsRequest(topic, 0, 2), 2)
	f := func(offset int64, code int16, records int) {
		t.Helper()
		rp := c.Fetch(topic, 0, offset)
		what := fmt.Sprint("offset ", offset)
		bt.Want(t, what, rp.ErrorCode, code)
		if code != bt.ErrNone {
			bt.Want(t, what+": high watermark", rp.HighWatermark, -1)
			bt.Want(t, what+": bytes", len(rp.RecordBatches), 0)
			return
		}
		bt.Want(t, what+": high watermark", rp.HighWatermark, 4)
		bt.Want(t, what+": log start", rp.LogStartOffset, 2)
		n := 0
		for _, batch := range decoded(t, what, rp.RecordBatches) {
			for _, r := range batch.Records {
				if r.Offset >= offset {
					n++
				}
			}
		}
		bt.Want(t, what+": records", n, records)
	}
	f(2, bt.ErrNone, 2)
	f(3, bt.ErrNone, 1)
	f(4, bt.ErrNone, 0)
	f(5, bt.ErrOffsetOutOfRange, 0)
	f(1, bt.ErrOffsetOutOfRange, 0)
	f(0, bt.ErrOffsetOutOfRange, 0)
	f(-5, bt.ErrOffsetOutOfRange, 0)
	f(-1, bt.ErrOffsetOutOfRange, 0)
	f(1<<62, bt.ErrOffsetOutOfRange, 0)
}

func TestE06FetchAtEveryOffset(t *testing.T) {
	b, c := start(t)
	for codec := bt.None; codec <= bt.Zstd; codec++ {
		topic := b.NewTopic(t, 1, nil)
		for i := range 3 {
			var values []string
			for j := range 10 {
				values = append(values, fmt.Sprint(10*i+j))
			}
			c.MustProduce(topic, 0, bt.BatchOf(values...).Compressed(codec))
		}
		for offset := range int64(30) {
			records := c.Records(topic, 0, offset)
			bt.Want(t, "records", len(records), int(30-offset))
			for i, r := range records {
				bt.Want(t, "offset", r.Offset, offset+int64(i))
				bt.Want(t, "value", string(r.Value), fmt.Sprint(r.Offset))
			}
		}
	}
}

func TestE12ReadCommittedOfPlainData(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	c.MustProduce(topic, 0, bt.BatchOf("v"))
	for _, version := range []int16{4, 11, 12, 16} {
		for isolation := range int8(2) { // E13 is isolation 0
			req := bt.FetchRequest(version, 0, topic, bt.FetchFrom{})
			req.IsolationLevel = isolation
			rp := c.FetchParts(req)[0]
			bt.Want(t, "error", rp.ErrorCode, bt.ErrNone)
			bt.Want(t, "high watermark", rp.HighWatermark, 1)
			bt.Want(t, "last stable offset", rp.LastStableOffset, 1)
			bt.Want(t, "aborted transactions", len(rp.AbortedTransactions), 0)
			bt.Want(t, "batches", len(decoded(t, "records", rp.RecordBatches)), 1)
		}
	}
}

func TestE13ReadUncommittedHasNoAbortedTransactions(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	for version := int16(4); version <= c.Versions()[1][1]; version++ {
		rp := c.FetchParts(bt.FetchRequest(version, 0, topic, bt.FetchFrom{}))[0]
		bt.Want(t, "aborted transactions", len(rp.AbortedTransactions), 0)
	}
}

func TestE14TopicIsDeletedUnderALongPoll(t *testing.T) {
	b, c := start(t)
	for _, version := range []int16{12, 13} {
		topic := b.NewTopic(t, 1, nil)
		req := bt.FetchRequest(version, 30_000, topic, bt.FetchFrom{})
		id := c.Send(req, version)
		if _, err := c.ReadFrame(200 * time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("the poll must wait: %v", err)
		}
		bt.Dial(t, b.Addr).Request(bt.DeleteTopicsRequest(topic.Name), 5)
		began := time.Now()
		resp := c.Receive(req, id).(*kmsg.FetchResponse)
		if waited := time.Since(began); waited > 20*time.Second { // not by its deadline
			t.Errorf("v%d: answered %v after the deletion", version, waited)
		}
		code := resp.ErrorCode
		if len(resp.Topics) > 0 {
			code = resp.Topics[0].Partitions[0].ErrorCode
		}
		bt.WantOneOf(t, fmt.Sprintf("v%d poll", version), code, bt.ErrUnknownTopicOrPartition, bt.ErrUnknownTopicID)
	}
}

func TestE15TopicIsRecreatedUnderItsName(t *testing.T) {
	b, c := start(t)
	old := b.NewTopic(t, 2, nil)
	c.MustProduce(old, 0, bt.BatchOf("old 0", "old 1"))
	session := bt.FetchRequest(13, 0, old, bt.FetchFrom{Partition: 0, Offset: 2}, bt.FetchFrom{Partition: 1})
	session.SessionEpoch = 0
	opened := c.Request(session, 13).(*kmsg.FetchResponse)
	if opened.SessionID == 0 {
		t.Fatal("no session")
	}
	deleted := c.Request(bt.DeleteTopicsRequest(old.Name), 5).(*kmsg.DeleteTopicsResponse)
	bt.Want(t, "delete", deleted.Topics[0].ErrorCode, bt.ErrNone)
	bt.Eventually(t, "the topic is gone", func() bool {
		return c.Request(bt.MetadataRequest(old.Name), 12).(*kmsg.MetadataResponse).Topics[0].ErrorCode == bt.ErrUnknownTopicOrPartition
	})
	fresh := b.CreateTopic(t, old.Name, 1, nil)
	c.MustProduce(fresh, 0, bt.BatchOf("new 0", "new 1", "new 2"))
	if fresh.ID == old.ID {
		t.Fatal("the new topic has the old id")
	}
	bt.Want(t, "v13 with the old id", c.FetchParts(bt.FetchRequest(13, 0, old, bt.FetchFrom{}))[0].ErrorCode, bt.ErrUnknownTopicID)
	byNewID := c.FetchParts(bt.FetchRequest(13, 0, fresh, bt.FetchFrom{}))[0]
	bt.Want(t, "v13 with the new id", string(decoded(t, "new", byNewID.RecordBatches)[0].Records[0].Value), "new 0")
	bt.Want(t, "v12 by name", string(c.Records(fresh, 0, 0)[0].Value), "new 0")

	next := kmsg.NewPtrFetchRequest()
	next.MaxBytes, next.SessionID, next.SessionEpoch = 1<<20, opened.SessionID, 1
	resp := c.Request(next, 13).(*kmsg.FetchResponse)
	if resp.ErrorCode != bt.ErrNone {
		bt.WantOneOf(t, "running session", resp.ErrorCode, bt.ErrInconsistentTopicID, bt.ErrUnknownTopicID)
	}
	for _, rt := range resp.Topics {
		for _, rp := range rt.Partitions {
			bt.WantOneOf(t, "running session's partition", rp.ErrorCode,
				bt.ErrUnknownTopicOrPartition, bt.ErrUnknownTopicID, bt.ErrInconsistentTopicID)
			bt.Want(t, "its bytes", len(rp.RecordBatches), 0)
		}
	}
}

func TestE16CurrentLeaderEpoch(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	epoch := c.ListOffset(topic, 0, -1).LeaderEpoch
	f := func(current int32, code int16) {
		t.Helper()
		req := bt.FetchRequest(12, 0, topic, bt.FetchFrom{})
		req.Topics[0].Partitions[0].CurrentLeaderEpoch = current
		bt.Want(t, fmt.Sprintf("fetch with %d at %d", current, epoch), c.FetchParts(req)[0].ErrorCode, code)
		list := bt.ListOffsetsRequest(topic, 0, -1)
		list.Topics[0].Partitions[0].CurrentLeaderEpoch = current
		bt.Want(t, "list offsets", c.Request(list, 5).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode, code)
	}
	f(-1, bt.ErrNone)
	f(epoch, bt.ErrNone)
	f(epoch+1, bt.ErrUnknownLeaderEpoch)
	if epoch > 0 {
		f(epoch-1, bt.ErrFencedLeaderEpoch)
	}
}

func TestE16OlderLeaderEpochIsFenced(t *testing.T) {
	b := bt.Start(t, nil)
	topic := b.NewTopic(t, 1, nil)
	c := bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.BatchOf("before the kill"))
	epoch := c.ListOffset(topic, 0, -1).LeaderEpoch
	b.Kill(t)
	b.Restart(t)
	c = bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.BatchOf("v"))
	raised := c.ListOffset(topic, 0, -1).LeaderEpoch
	if raised <= epoch {
		t.Fatalf("leader epoch %d after a kill, was %d", raised, epoch)
	}
	req := bt.FetchRequest(12, 0, topic, bt.FetchFrom{})
	req.Topics[0].Partitions[0].CurrentLeaderEpoch = epoch
	bt.Want(t, "older epoch", c.FetchParts(req)[0].ErrorCode, bt.ErrFencedLeaderEpoch)
}

func TestE18ReplyStaysWithinMaxBytes(t *testing.T) {
	b, c := start(t)
	const partitions = 100
	topic := b.NewTopic(t, partitions, nil)
	const batchBytes = 100_000
	var from []bt.FetchFrom
	for p := range int32(partitions) {
		c.MustProduce(topic, p, bt.BatchOf(string(bytes.Repeat([]byte{byte(p)}, batchBytes))))
		from = append(from, bt.FetchFrom{Partition: p, BytesMax: 1 << 20})
	}
	for range 8 {
		c.FetchParts(bt.FetchRequest(12, 0, topic, from...)) // a connection's replies grow
	}
	for _, limit := range []int32{1 << 20, 5 << 20} {
		req := bt.FetchRequest(12, 0, topic, from...)
		req.MaxBytes = limit
		total := 0
		for _, rp := range c.FetchParts(req) {
			bt.Want(t, "error", rp.ErrorCode, bt.ErrNone)
			bt.Want(t, "high watermark", rp.HighWatermark, 1)
			total += len(rp.RecordBatches)
		}
		if total > int(limit)+batchBytes+200 || total < int(limit)-batchBytes-200 {
			t.Errorf("%d bytes for a limit of %d", total, limit)
		}
	}
}

func TestE22EveryPartitionIsEchoedOnce(t *testing.T) {
	b, c := start(t)
	first, second := b.NewTopic(t, 1, nil), b.NewTopic(t, 1, nil)
	missing := bt.Topic{Name: bt.FreshName("missing"), ID: [16]byte{7}}
	for _, version := range []int16{4, 12, 13} {
		req := bt.FetchRequest(version, 0, first, bt.FetchFrom{Partition: 0}, bt.FetchFrom{Partition: 5}, bt.FetchFrom{Partition: 6})
		req.Topics = append(req.Topics, bt.FetchTopic(missing, bt.FetchFrom{Partition: 1}, bt.FetchFrom{Partition: 2}))
		req.Topics = append(req.Topics, bt.FetchTopic(second, bt.FetchFrom{Partition: 0, Offset: 9}))
		got := map[string]int16{}
		for _, rt := range c.Request(req, version).(*kmsg.FetchResponse).Topics {
			for _, rp := range rt.Partitions {
				key := fmt.Sprintf("%s-%d", rt.Topic, rp.Partition)
				if version >= 13 {
					key = fmt.Sprintf("%x-%d", rt.TopicID, rp.Partition)
				}
				if _, twice := got[key]; twice {
					t.Errorf("v%d: %s is answered twice", version, key)
				}
				got[key] = rp.ErrorCode
			}
		}
		f := func(topic bt.Topic, partition int32, code int16) {
			t.Helper()
			key := fmt.Sprintf("%s-%d", topic.Name, partition)
			if version >= 13 {
				key = fmt.Sprintf("%x-%d", topic.ID, partition)
			}
			have, ok := got[key]
			bt.Want(t, key+" is answered", ok, true)
			bt.Want(t, fmt.Sprintf("v%d %s", version, key), have, code)
		}
		unknown := int16(bt.ErrUnknownTopicOrPartition)
		if version >= 13 {
			unknown = bt.ErrUnknownTopicID
		}
		f(first, 0, bt.ErrNone)
		f(first, 5, bt.ErrUnknownTopicOrPartition)
		f(first, 6, bt.ErrUnknownTopicOrPartition)
		f(missing, 1, unknown)
		f(missing, 2, unknown)
		f(second, 0, bt.ErrOffsetOutOfRange)
		bt.Want(t, "answers", len(got), 6)
	}
}

func TestE23LogStartInsideABatch(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	c.MustProduce(topic, 0, bt.BatchOf("0", "1", "2", "3", "4").Compressed(bt.Gzip))
	c.MustProduce(topic, 0, bt.BatchOf("5", "6"))
	c.Request(bt.DeleteRecordsRequest(topic, 0, 3), 2)
	records := c.Records(topic, 0, 3)
	bt.Want(t, "records", len(records), 4)
	for i, r := range records {
		bt.Want(t, "offset", r.Offset, int64(3+i))
		bt.Want(t, "value", string(r.Value), fmt.Sprint(3+i))
	}
	bt.Want(t, "below the log start", c.Fetch(topic, 0, 2).ErrorCode, bt.ErrOffsetOutOfRange)
}

func TestE24ClosedLongPollsLeaveNothing(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	c.Alive()
	before := b.OpenFiles(t)
	const polls = 500
	conns := make([]*bt.Conn, polls)
	for i := range conns {
		conns[i] = bt.Dial(t, b.Addr)
		conns[i].Send(bt.FetchRequest(12, 30_000, topic, bt.FetchFrom{}), 12)
	}
	for _, one := range conns {
		one.NetConn.Close()
	}
	bt.Eventually(t, "descriptors are given back", func() bool { return b.OpenFiles(t) <= before+10 })
	c.MustProduce(topic, 0, bt.BatchOf("v"))
}

func TestE25ServedHeadersAreTrue(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, map[string]string{"retention.ms": "-1"})
	id, epoch := c.ProducerID()
	records := bt.Values(5000, "a", "b", "c")
	records[1].Timestamp, records[2].Timestamp = 9000, 7000
	for i, codec := range []int16{bt.None, bt.Gzip, bt.Snappy, bt.LZ4, bt.Zstd} {
		c.MustProduce(topic, 0, bt.NewBatch(records...).Compressed(codec).Idempotent(id, epoch, int32(3*i)))
	}
	c.MustProduce(topic, 0, bt.NewBatch(records...))
	n := int64(0)
	for _, batch := range c.Batches(topic, 0, 0) { // the decoder checks the CRC, the count and the deltas
		highest := int64(-1)
		for _, r := range batch.Records {
			highest = max(highest, r.Timestamp)
		}
		bt.Want(t, "largest timestamp", batch.MaxTimestamp, highest)
		bt.Want(t, "last offset delta", batch.LastOffsetDelta, batch.Count-1)
		bt.Want(t, "base offset", batch.BaseOffset, n)
		bt.Want(t, "transactional and control bits", batch.Attributes&(bt.TransactionalBit|bt.ControlBit), 0)
		if batch.BaseOffset < 15 && batch.ProducerID != -1 {
			bt.Want(t, "producer id", batch.ProducerID, id)
			bt.Want(t, "producer epoch", batch.ProducerEpoch, epoch)
			bt.Want(t, "base sequence", int64(batch.BaseSequence), batch.BaseOffset)
		} else if batch.BaseOffset >= 15 {
			bt.Want(t, "no producer id", batch.ProducerID, -1)
			bt.Want(t, "no sequence", batch.BaseSequence, -1)
		}
		n += int64(batch.Count)
	}
	bt.Want(t, "records", n, 18)
}

func TestM08DuplicatesInARequest(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	c.MustProduce(topic, 0, bt.BatchOf("a"))
	c.MustProduce(topic, 0, bt.BatchOf("b"))
	req := bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: 0}, bt.FetchFrom{Offset: 1})
	resp := c.Request(req, 12).(*kmsg.FetchResponse)
	bt.Want(t, "answers", answered(resp), 1)
	batches := decoded(t, "records", resp.Topics[0].Partitions[0].RecordBatches)
	bt.Want(t, "the last wins", batches[len(batches)-1].BaseOffset, 1)
	bt.Want(t, "batches", len(batches), 1)
	meta := c.Request(bt.MetadataRequest(topic.Name, topic.Name), 9).(*kmsg.MetadataResponse)
	bt.Want(t, "topics in metadata", len(meta.Topics), 1)
}

func TestM10LastFetchedEpochNewerThanTheLog(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	c.MustProduce(topic, 0, bt.BatchOf("v"))
	req := bt.FetchRequest(12, 0, topic, bt.FetchFrom{})
	req.Topics[0].Partitions[0].LastFetchedEpoch = 99
	bt.Want(t, "error", c.FetchParts(req)[0].ErrorCode, bt.ErrOffsetOutOfRange)
}

func TestM10OffsetBeyondTheEndOfItsEpoch(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	c.MustProduce(topic, 0, bt.BatchOf("v"))
	req := bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: 99})
	bt.Want(t, "error without an epoch", c.FetchParts(req)[0].ErrorCode, bt.ErrOffsetOutOfRange)
	req.Topics[0].Partitions[0].LastFetchedEpoch = 0
	got := c.FetchParts(req)[0]
	bt.Want(t, "error", got.ErrorCode, bt.ErrNone)
	bt.Want(t, "diverging epoch", got.DivergingEpoch.Epoch, 0)
	bt.Want(t, "its end", got.DivergingEpoch.EndOffset, 1)
}
