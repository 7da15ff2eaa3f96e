package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/sample"
	"millrace/bench/wire"
	"millrace/internal/sleep"
)

// produced is a hook that counts what producers send.
type produced struct{ requestBytes, batchBytes atomic.Int64 }

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (p *produced) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	if key == kmsg.Produce.Int16() {
		p.requestBytes.Add(int64(bytes))
	}
}

// OnProduceBatchWritten implements kgo.HookProduceBatchWritten.
func (p *produced) OnProduceBatchWritten(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.ProduceBatchMetrics) {
	p.batchBytes.Add(int64(wire.HeaderBytes + m.CompressedBytes))
}

// produce has a franz-go producer for each partition send so many records, in the file's order and at its part of the rate.
func (c *sampleCheck) produce(ctx context.Context, s *site, records int, sent *produced) error {
	var failures [nodeCount]error
	var running sync.WaitGroup
	for partition := range nodeCount {
		running.Go(func() { failures[partition] = c.produceTo(ctx, s, partition, records, sent) })
	}
	running.Wait()
	return errors.Join(failures[:]...)
}

// produceTo lingers for so long that its batches fill.
func (c *sampleCheck) produceTo(ctx context.Context, s *site, partition, records int, sent *produced) error {
	codecs := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}
	client, err := kgo.NewClient(s.seed(), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(codecs[c.codec]), kgo.ProducerBatchMaxBytes(int32(c.batchBytes)), kgo.ProducerLinger(10*time.Second),
		kgo.MaxBufferedRecords(1_000_000), kgo.WithHooks(sent))
	if err != nil {
		return err
	}
	defer client.Close()

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	answered := func(_ *kgo.Record, err error) {
		if err != nil {
			fail(err)
		}
	}
	all := c.corpus.Records
	began := time.Now()
	for i := 0; i < records && ctx.Err() == nil; i++ {
		due := began.Add(time.Duration(float64(i*nodeCount) / c.rate * float64(time.Second)))
		if early := time.Until(due); early > time.Millisecond {
			sleep.For(ctx, early)
		}
		r := all[(partition*len(all)/nodeCount+i)%len(all)]
		client.Produce(ctx, &kgo.Record{Partition: int32(partition), Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: due}, answered)
	}
	return errors.Join(client.Flush(ctx), context.Cause(ctx))
}

// consume has a franz-go consumer read so many records, and returns the bytes that it got.
func (s *site) consume(ctx context.Context, records int, options ...kgo.Opt) (float64, error) {
	var received sample.ReceivedBytes
	client, err := kgo.NewClient(append(options, s.seed(), kgo.ConsumeTopics(topic), kgo.WithHooks(&received))...)
	if err != nil {
		return 0, err
	}
	defer client.Close()

	for records > 0 {
		fetches, err := sample.Poll(ctx, client)
		if err != nil {
			return 0, err
		}
		records -= fetches.NumRecords()
	}
	return float64(received.Load()), nil
}
