package limits

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

const (
	oversizeBytes   = 3_000_000
	streamedBatches = "millrace_kafka_fetch_streamed_batches_total"
)

// startCramped starts a broker whose budget for responses has no room for a record of oversizeBytes.
func startCramped(t *testing.T) *bt.Broker {
	return bt.Start(t, map[string]string{
		"queued.max.request.bytes": "5500000", "socket.request.max.bytes": "4000000", "message.max.bytes": "3900000",
		"millrace.produce.decoded.bytes.max": "4000000",
	})
}

func noise(size int) []byte {
	b := make([]byte, size)
	rand.Read(b)
	return b
}

// oversizeRecords returns a large record between two small ones.
func oversizeRecords() []bt.Record {
	records := bt.Values(bt.Now(), "before", "", "after")
	records[1].Key = noise(200_000)
	records[1].Value = noise(oversizeBytes)
	records[1].Headers = []bt.Header{{Key: "h", Value: noise(100_000)}}
	return records
}

// stall sends a request, and returns a function that reads the response, which the broker has built by then.
func stall(t *testing.T, b *bt.Broker, q kmsg.Request) func() (kmsg.Response, error) {
	const unsent = "millrace_net_outbound_bytes"
	before := b.Metric(t, unsent)
	c := bt.Dial(t, b.Addr)
	correlation := c.Send(q, q.GetVersion())
	bt.Eventually(t, "the response waits", func() bool { return b.Metric(t, unsent) > before+oversizeBytes/8 })
	return func() (kmsg.Response, error) { return c.TryReceive(q, correlation, bt.Patience) }
}

func TestE34OversizeBatchIsStreamedInEveryForm(t *testing.T) {
	b := startCramped(t)
	c, sent := bt.Dial(t, b.Addr), oversizeRecords()
	streams := func(what string, read func()) {
		t.Helper()
		before := b.Metric(t, streamedBatches)
		read()
		bt.Want(t, what+": streamed batches", b.Metric(t, streamedBatches)-before, 1)
	}

	for form, configs := range map[string]map[string]string{
		"decoded":          bt.Decoded(),
		"packed":           nil,
		"in another codec": {"compression.type": "lz4"},
	} {
		topic := b.NewTopic(t, 3, configs)
		c.MustProduce(topic, 1, bt.NewBatch(sent...).Compressed(bt.Zstd))
		fetch := func(version int16) kmsg.FetchResponseTopicPartition {
			from := []bt.FetchFrom{{Partition: 0}, {Partition: 1, Offset: 1}, {Partition: 2}}
			return c.FetchParts(bt.FetchRequest(version, 0, topic, from...))[1]
		}

		for _, version := range []int16{4, 12} { // The first has no zstd.
			streams(form, func() {
				got, _, err := bt.Delivered(fetch(version), 1)
				bt.Want(t, form, err, nil)
				bt.WantRecords(t, form, got[:1], sent[1:2], 1)
			})
		}
		for _, version := range []int16{0, 3} {
			streams(form+" as a message", func() {
				got, _, err := bt.DecodeMessages(fetch(version).RecordBatches)
				if err != nil || len(got) != 1 || !bytes.Equal(got[0].Key, sent[1].Key) || !bytes.Equal(got[0].Value, sent[1].Value) {
					t.Errorf("%s: version %d returns other messages: %v", form, version, err)
				}
			})
		}
		streams(form+" in a share group", func() {
			group, _ := b.NewQueue(t, topic)
			member := b.NewShareConsumer(t, group, topic)
			member.Partitions = []int32{0, 1, 2}
			for i := range sent {
				member.Take(bt.Limit(1))
				bt.WantRecords(t, form, member.Records, sent[i:i+1], int64(i))
			}
		})
	}
}

func TestE42RecordWithoutRoomEvenInItsCodecIsStreamedPlain(t *testing.T) {
	b := startCramped(t)
	c := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 1, map[string]string{"compression.type": "uncompressed", "max.message.bytes": fmt.Sprint(oversizeBytes + 100_000)})
	sent := bt.Values(bt.Now(), string(noise(oversizeBytes))+string(make([]byte, 500_000)))
	c.MustProduce(topic, 0, bt.NewBatch(sent...).Compressed(bt.Zstd))
	bt.Want(t, "the change", c.AlterTopic(topic.Name, bt.Change("compression.type", 0, new("producer"))), bt.ErrNone)

	bt.WantRecords(t, "Fetch", c.Records(topic, 0, 0), sent, 0)
	group, _ := b.NewQueue(t, topic)
	member := b.NewShareConsumer(t, group, topic)
	member.Take(bt.Limit(1))
	bt.WantRecords(t, "ShareFetch", member.Records, sent, 0)
	bt.Want(t, "streamed batches", b.Metric(t, streamedBatches), 2)
}

func TestE34StalledConsumersHoldLittleAndHoldUpNobody(t *testing.T) {
	const consumers = 16
	b := startCramped(t)
	c, topic, sent := bt.Dial(t, b.Addr), b.NewTopic(t, 1, nil), oversizeRecords()[1:2]
	c.MustProduce(topic, 0, bt.NewBatch(sent...))
	before := b.MemStat(t, "HeapAlloc")

	var stalled []func() (kmsg.Response, error)
	for range consumers {
		stalled = append(stalled, stall(t, b, bt.FetchRequest(12, 0, topic, bt.FetchFrom{})))
	}
	if grown := b.MemStat(t, "HeapAlloc") - before; grown > consumers*oversizeBytes/2 {
		t.Errorf("%d stalled consumers take %.0f MB", consumers, grown/1e6)
	}
	bt.WantRecords(t, "beside them", c.Records(topic, 0, 0), sent, 0)

	for _, resume := range stalled {
		response, err := resume()
		if err != nil {
			t.Fatal(err)
		}
		got, _, err := bt.Delivered(response.(*kmsg.FetchResponse).Topics[0].Partitions[0], 0)
		bt.Want(t, "decoding", err, nil)
		bt.WantRecords(t, "after the stall", got, sent, 0)
	}
}

func TestE35RecordThatChangesWhileItIsStreamedEndsTheConnection(t *testing.T) {
	b := startCramped(t)
	c := bt.Dial(t, b.Addr)
	f := func(what string, code int16, change func(topic bt.Topic, value []byte)) {
		t.Helper()
		topic, value := b.NewTopic(t, 1, nil), noise(oversizeBytes)
		c.MustProduce(topic, 0, bt.BatchOf(string(value)))
		resume := stall(t, b, bt.FetchRequest(12, 0, topic, bt.FetchFrom{}))
		change(topic, value)
		if _, err := resume(); err == nil || os.IsTimeout(err) {
			t.Errorf("%s: the connection stays open: %v", what, err)
		}
		bt.Want(t, what+": the next fetch", c.Fetch(topic, 0, 0).ErrorCode, code)
	}

	f("deleted", bt.ErrOffsetOutOfRange, func(topic bt.Topic, _ []byte) { c.Request(bt.DeleteRecordsRequest(topic, 0, 1), 1) })
	f("damaged", bt.ErrCorruptMessage, func(_ bt.Topic, value []byte) { overwrite(t, b.DataDir, value[len(value)-32:]) })
}

// overwrite zeroes some bytes in each file below dir that has them.
func overwrite(t *testing.T, dir string, unique []byte) {
	err := filepath.WalkDir(dir, func(path string, _ os.DirEntry, _ error) error {
		content, _ := os.ReadFile(path) // Directories have none, and files come and go.
		at := bytes.Index(content, unique)
		if at < 0 {
			return nil
		}
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		defer file.Close()
		_, err = file.WriteAt(make([]byte, len(unique)), int64(at))
		return err
	})
	bt.Want(t, "overwriting", err, nil)
}
