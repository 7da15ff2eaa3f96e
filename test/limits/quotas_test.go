package limits

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// throttledSince checks that the response to a request sent after began throttled the connection, and that the next request is
// answered only after the throttle time.
func throttledSince(t *testing.T, began time.Time, c *bt.Conn, milliseconds int32) {
	t.Helper()
	if milliseconds <= 0 || milliseconds > 60_000 {
		t.Fatalf("has to wait for %d ms", milliseconds)
	}
	c.Alive()
	if took := time.Since(began); took < time.Duration(milliseconds-1)*time.Millisecond { // the throttle time is rounded up
		t.Errorf("the next request was answered after %v and should have waited for %d ms", took, milliseconds)
	}
}

// TestQuotas lets clients do more than their quotas allow.
func TestQuotas(t *testing.T) {
	if bt.Outside() != "" {
		t.Skip("needs settings of its own")
	}
	b := bt.Start(t, map[string]string{"quota.window.num": "2", "controller.quota.window.num": "1"})
	topic := b.NewTopic(t, 1, nil)
	dial := func(t *testing.T, key string, value float64) *bt.Conn {
		name := bt.FreshName("client")
		bt.Dial(t, b.Addr).SetQuota(t, "client-id", name, key, value)
		c := bt.Dial(t, b.Addr)
		c.ClientID = &name
		return c
	}
	again := func(t *testing.T, c *bt.Conn) *bt.Conn {
		d := bt.Dial(t, b.Addr)
		d.ClientID = c.ClientID
		return d
	}
	large := bt.NewBatch(bt.Values(time.Now().UnixMilli(), strings.Repeat("x", 300_000))...)
	produce := func(c *bt.Conn, version int16, batch *bt.Batch) (throttled int32) {
		req := bt.ProduceRequest(version, -1, topic, bt.Part{Partition: 0, Records: batch.Encode()})
		return c.Request(req, version).(*kmsg.ProduceResponse).ThrottleMillis
	}
	bt.Want(t, "the wait of a client without a quota", produce(bt.Dial(t, b.Addr), 9, large), 0)
	t.Run("producer_byte_rate", func(t *testing.T) {
		t.Parallel()
		c := dial(t, "producer_byte_rate", 100_000)
		began := time.Now()
		throttled := produce(c, 9, large)
		if wait := produce(again(t, c), 3, bt.BatchOf("small")); wait <= 0 && time.Since(began) < time.Second {
			t.Errorf("another connection of the client has to wait for %d ms", wait)
		}
		throttledSince(t, began, c, throttled)
	})
	// Workers handle these requests, so that later ones queue up on the connection.
	noise := make([]byte, 50_000)
	rand.Read(noise)
	for version, records := range map[int16][]byte{
		2: bt.MessageSet(bt.Messages(1, bt.Now(), string(noise))...),
		9: bt.BatchOf(string(noise), strings.Repeat("x", 500_000)).Compressed(bt.Gzip).Encode(),
	} {
		t.Run(fmt.Sprint("producer_byte_rate with pipelining in v", version), func(t *testing.T) {
			t.Parallel()
			c := dial(t, "producer_byte_rate", 200_000)
			req := bt.ProduceRequest(version, 1, b.NewTopic(t, 1, nil), bt.Part{Records: records})
			frame, correlation := c.Frame(req, version)
			go c.TrySendFrame(bytes.Repeat(frame, 200)) // It ends with the connection.

			// A request is worth 250 ms, and one read takes in up to three. Beyond that, only a window that ends adds to the wait.
			var longest int32
			for range 20 {
				longest = max(longest, c.Receive(req, correlation).(*kmsg.ProduceResponse).ThrottleMillis)
			}
			if longest == 0 || longest > 2000 {
				t.Errorf("the longest throttle time is %d ms", longest)
			}
		})
	}
	t.Run("producer_byte_rate without acknowledgement", func(t *testing.T) {
		t.Parallel()
		c := dial(t, "producer_byte_rate", 100_000)
		own, observer := b.NewTopic(t, 1, nil), bt.Dial(t, b.Addr)
		began := time.Now()
		c.Send(bt.ProduceRequest(9, 0, own, bt.Part{Partition: 0, Records: large.Encode()}), 9)
		// A request that is read together with this one is still served.
		bt.Eventually(t, "the record is written", func() bool { return observer.LogEnd(own, 0) == 1 })
		throttledSince(t, began, c, 1000)
	})
	t.Run("consumer_byte_rate", func(t *testing.T) {
		t.Parallel()
		c := dial(t, "consumer_byte_rate", 100_000)
		fetch := func(c *bt.Conn, version int16) (bytes int, throttled int32) {
			resp := c.Request(bt.FetchRequest(version, 0, topic, bt.FetchFrom{}), version).(*kmsg.FetchResponse)
			if resp.ErrorCode != 0 {
				t.Fatalf("fetch v%d: error %d", version, resp.ErrorCode)
			}
			for _, rt := range resp.Topics {
				bytes += len(rt.Partitions[0].RecordBatches)
			}
			return bytes, resp.ThrottleMillis
		}
		began := time.Now()
		bytes, throttled := fetch(c, 12)
		if bytes < 300_000 {
			t.Errorf("%d bytes of records", bytes)
		}
		for _, version := range []int16{4, 11, 17} {
			if bytes, wait := fetch(again(t, c), version); (bytes != 0 || wait <= 0) && time.Since(began) < time.Second {
				t.Errorf("v%d on another connection: %d bytes, %d ms to wait", version, bytes, wait)
			}
		}
		throttledSince(t, began, c, throttled)
	})
	t.Run("request_percentage", func(t *testing.T) {
		t.Parallel()
		c := dial(t, "request_percentage", 0.0001)
		bt.Eventually(t, "a client that asks for much to be told to wait", func() bool {
			began := time.Now()
			resp := c.Request(bt.MetadataRequest(), 12).(*kmsg.MetadataResponse)
			if resp.ThrottleMillis > 0 {
				throttledSince(t, began, c, resp.ThrottleMillis)
			}
			return resp.ThrottleMillis > 0
		})
	})
	t.Run("controller_mutation_rate", func(t *testing.T) {
		t.Parallel()
		c := dial(t, "controller_mutation_rate", 2)
		create := func(version int16) (code int16, throttled int32) {
			creation := bt.CreateTopicsRequest(false, bt.NewTopicSpec(bt.FreshName("quota"), 3, nil))
			resp := c.Request(creation, version).(*kmsg.CreateTopicsResponse)
			return resp.Topics[0].ErrorCode, resp.ThrottleMillis
		}
		code, _ := create(7)
		bt.Want(t, "the first", code, bt.ErrNone)
		bt.Eventually(t, "a client that makes many partitions to be refused", func() bool {
			began := time.Now()
			code, throttled := create(7)
			if code == bt.ErrThrottlingQuotaExceeded {
				throttledSince(t, began, c, throttled)
			}
			return code == bt.ErrThrottlingQuotaExceeded
		})
		bt.Eventually(t, "an older client that makes many partitions to be told to wait", func() bool {
			began := time.Now()
			code, throttled := create(4)
			bt.Want(t, "code of an older client", code, bt.ErrNone)
			if throttled > 0 {
				throttledSince(t, began, c, throttled)
			}
			return throttled > 0
		})
	})
	t.Run("connection_creation_rate", func(t *testing.T) {
		admin := bt.Dial(t, b.Addr)
		admin.SetQuota(t, "ip", "127.0.0.1", "connection_creation_rate", 1)
		defer admin.SetQuota(t, "ip", "127.0.0.1", "connection_creation_rate", 0)
		began := time.Now()
		for range 3 {
			bt.Dial(t, b.Addr).Alive()
		}
		if took := time.Since(began); took < 1800*time.Millisecond {
			t.Errorf("3 connections in %v at one a second", took)
		}
	})
}

// TestQuotasOfClients sets a quota on a franz-go client through its admin client, and restarts the broker in between.
func TestQuotasOfClients(t *testing.T) {
	bt.Long(t)
	if bt.Outside() != "" {
		t.Skip("needs settings of its own")
	}
	const rate, size, records = 500_000, 50_000, 32
	b := bt.Start(t, map[string]string{"quota.window.num": "2"})
	topic := b.NewTopic(t, 1, nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dial := func(opts ...kgo.Opt) *kgo.Client {
		c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.Addr), kgo.DefaultProduceTopic(topic.Name))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	admin := kadm.NewClient(dial())
	entity := kadm.ClientQuotaEntity{{Type: "user", Name: kadm.StringPtr("ANONYMOUS")}, {Type: "client-id"}}
	altered, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{Entity: entity, Ops: []kadm.AlterClientQuotaOp{
		{Key: "producer_byte_rate", Value: rate}, {Key: "consumer_byte_rate", Value: rate}}}})
	if err != nil || altered[0].Err != nil {
		t.Fatal(err, altered)
	}
	b.Stop(t)
	b.Restart(t)
	admin = kadm.NewClient(dial())
	described, err := admin.DescribeClientQuotas(ctx, true, []kadm.DescribeClientQuotaComponent{
		{Type: "user", MatchType: kmsg.QuotasMatchTypeAny},
		{Type: "client-id", MatchType: kmsg.QuotasMatchTypeDefault},
	})
	const wantQuota = "{{user=ANONYMOUS, client-id=<default>} [producer_byte_rate=500000.000000 consumer_byte_rate=500000.000000]}"
	if err != nil || len(described) != 1 || fmt.Sprint(described[0]) != wantQuota {
		t.Fatal(err, described)
	}
	value := bytes.Repeat([]byte("v"), size)
	began := time.Now()
	producer := dial(kgo.ClientID("producer"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(3*size))
	for i := range records {
		producer.Produce(ctx, &kgo.Record{Key: fmt.Append(nil, i), Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := producer.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	consumer := dial(kgo.ClientID("consumer"), kgo.ConsumeTopics(topic.Name))
	for n := 0; n < records; {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Key) != fmt.Sprint(n) || !bytes.Equal(r.Value, value) {
				t.Errorf("record %d: key %s", n, r.Key)
			}
			n++
		})
	}
	// In each direction, two seconds' worth of bytes are free and the last bytes cause no wait.
	if took := time.Since(began); took < time.Second {
		t.Errorf("%d bytes went there and back in %v, at %d a second", records*size, took, rate)
	}
	if b.Metric(t, `millrace_kafka_throttled_total{quota="producer_byte_rate"}`) < 1 ||
		b.Metric(t, `millrace_kafka_throttled_total{quota="consumer_byte_rate"}`) < 1 {
		t.Error("nobody is counted as throttled")
	}
}
