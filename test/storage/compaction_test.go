package storage

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
)

// compacted is a compacted topic under test, with its expected content.
type compacted struct {
	t      *testing.T
	ctx    context.Context
	broker *bt.Broker
	topic  bt.Topic
	client *kgo.Client
	last   map[string]*kgo.Record // the last acknowledged record of each key
	count  int
}

// put writes records, of which the last for each key wins, and waits for the acknowledgements.
func (c *compacted) put(records ...*kgo.Record) {
	c.t.Helper()
	for _, r := range records {
		r.Topic = c.topic.Name
	}
	if err := c.client.ProduceSync(c.ctx, records...).FirstErr(); err != nil {
		c.t.Fatal(err)
	}
	for _, r := range records {
		c.last[string(r.Key)] = r
	}
	c.count += len(records)
}

// read reads the whole partition. It checks that offsets rise, and that each key that is present ends with its last record,
// intact.
func (c *compacted) read() (records int, tombstones int) {
	c.t.Helper()
	conn := bt.Dial(c.t, c.broker.Addr)
	end := conn.LogEnd(c.topic, 0)
	conn.NetConn.Close() // a test reads many times, so do not wait for its cleanup
	client, err := kgo.NewClient(kgo.SeedBrokers(c.broker.Addr), kgo.FetchMaxWait(50*time.Millisecond),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{c.topic.Name: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		c.t.Fatal(err)
	}
	defer client.Close()
	found := map[string]*kgo.Record{}
	next := int64(0)
	for next < end {
		fetches := client.PollFetches(c.ctx)
		if err := fetches.Err(); err != nil {
			c.t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset < next {
				c.t.Fatalf("offset %d after %d", r.Offset, next-1)
			}
			next = r.Offset + 1
			records++
			found[string(r.Key)] = r
			if r.Value == nil {
				tombstones++
			}
		})
	}
	for key, want := range c.last {
		got := found[key]
		if got == nil && want.Value == nil {
			continue
		}
		if got == nil || got.Offset != want.Offset || string(got.Value) != string(want.Value) ||
			(got.Value == nil) != (want.Value == nil) ||
			got.Timestamp.UnixMilli() != want.Timestamp.UnixMilli() || fmt.Sprint(got.Headers) != fmt.Sprint(want.Headers) {
			c.t.Fatalf("key %s: %+v, want %+v", key, got, want)
		}
	}
	return records, tombstones
}

// settled waits until only the last record of each key is left. The exception is the key that is written to roll segments, of
// which the active segment may hold more records.
func (c *compacted) settled(what string, keys int) {
	c.t.Helper()
	bt.Eventually(c.t, what, func() bool {
		c.put(&kgo.Record{Key: []byte("tick"), Value: []byte(what)})
		records, tombstones := c.read()
		return records <= keys+20 && tombstones == 0
	})
}

// TestCompaction writes keys over many segments, across a restart and a kill during compaction. It reads until each key has
// only its last record and the deleted keys are gone.
func TestCompaction(t *testing.T) {
	bt.Long(t)
	const keys, rounds = 60, 40
	b := bt.Start(t, map[string]string{"log.cleaner.backoff.ms": "20", "log.segment.delete.delay.ms": "100"})
	topic := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact", "segment.ms": "50",
		"segment.bytes": "1048576", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "200"})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 1))
	c := &compacted{t: t, ctx: ctx, broker: b, topic: topic, client: client, last: map[string]*kgo.Record{}}
	for round := range rounds {
		var records []*kgo.Record
		for range 100 {
			n := random.IntN(keys)
			r := &kgo.Record{Key: fmt.Appendf(nil, "key-%d", n), Value: fmt.Appendf(nil, "%d of %d", c.count+len(records), n)}
			if random.IntN(40) == 0 {
				r.Value = append(r.Value, make([]byte, 40_000)...) // a batch of several blocks
			}
			if random.IntN(3) == 0 {
				r.Headers = []kgo.RecordHeader{{Key: "round", Value: fmt.Append(nil, round)}, {Key: "", Value: nil}}
			}
			records = append(records, r)
		}
		c.put(records...)
		switch round {
		case rounds / 3:
			b.Kill(t)
			b.Restart(t)
		case rounds / 2:
			c.read()
			b.Stop(t)
			b.Restart(t)
		}
	}
	var gone []*kgo.Record
	for n := range keys / 3 {
		gone = append(gone, &kgo.Record{Key: fmt.Appendf(nil, "key-%d", n)})
	}
	c.put(gone...)
	c.settled("deleted keys are gone", keys-len(gone)+1)
	b.Kill(t)
	b.Restart(t)
	c.settled("after a kill", keys-len(gone)+1)
	if metrics := b.Metrics(t); metrics != "" && !strings.Contains(metrics, "millrace_engine_clean_errors_total 0\n") {
		t.Errorf("compactions failed:\n%s", metrics)
	}
	t.Logf("%d records written", c.count)
	described, err := kadm.NewClient(client).DescribeTopicConfigs(ctx, topic.Name)
	if err != nil {
		t.Fatal(err)
	}
	shown := map[string]string{}
	for _, e := range described[0].Configs {
		shown[e.Key] = e.MaybeValue()
	}
	for name, value := range map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "200",
		"min.cleanable.dirty.ratio": "0.01", "min.compaction.lag.ms": "0", "max.compaction.lag.ms": "9223372036854775807"} {
		bt.Want(t, name, shown[name], value)
	}
}

// TestCompactionByRequest turns compaction on for a topic that has records, some without a key.
func TestCompactionByRequest(t *testing.T) {
	b := bt.Start(t, map[string]string{"log.cleaner.backoff.ms": "20"})
	topic := b.NewTopic(t, 1, map[string]string{"segment.ms": "50"})
	c := bt.Dial(t, b.Addr)
	for i := range 20 {
		batch := bt.BatchOf(fmt.Sprint(i), "without a key")
		batch.Records[0].Key = []byte("k")
		c.MustProduce(topic, 0, batch)
	}
	value := "compact,delete"
	ratio := "0"
	bt.Want(t, "alter", c.AlterTopic(topic.Name, bt.Change("cleanup.policy", 0, &value),
		bt.Change("min.cleanable.dirty.ratio", 0, &ratio)), bt.ErrNone)
	bt.Eventually(t, "compacted", func() bool {
		batch := bt.BatchOf("tick")
		batch.Records[0].Key = []byte("tick")
		c.MustProduce(topic, 0, batch)
		first := c.Records(topic, 0, 0)
		return len(first) > 0 && string(first[0].Key) == "k" && string(first[0].Value) == "19"
	})
	bt.Want(t, "earliest offset", c.ListOffset(topic, 0, -2).Offset, 0)
	refused := bt.BatchOf("without a key")
	bt.Want(t, "a record without a key", c.Produce(topic, 0, refused.Encode()).ErrorCode, bt.ErrInvalidRecord)
}
