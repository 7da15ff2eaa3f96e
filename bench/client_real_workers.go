package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/omb"
	"millrace/internal/sleep"
)

// This file has the producers and consumers of a clientLoad, each a franz-go client that the measurement runs in a goroutine. The
// load's gate says when the warm-up is over and when to stop. A time in an int64 is in nanoseconds on the run's clock.

const (
	// burstMax is how many records a producer is given before it looks at the clock again.
	burstMax = 256
	// distinctKeys is the number of keys that the OpenMessaging Benchmark has. Each has ten characters.
	distinctKeys = 10_000
	// A consumer that commits after each poll takes pollRecordsMax at a time, as Java's does.
	pollRecordsMax = 500
	feedSleepMax   = 200 * time.Millisecond
)

// clientWorker is what a producer and a consumer have in common.
type clientWorker struct {
	tally
	client *kgo.Client
	waited atomic.Int64 // The sum of all latencies, in microseconds.
}

// count adds a record that was acknowledged or received, and returns its latency. That counts from the record's timestamp, which is when it
// was due. waited includes the warm-up, in which the search for the highest rate already needs it.
func (w *clientWorker) count(l *clientLoad, r *kgo.Record, now int64) time.Duration {
	due := r.Timestamp.UnixNano() - l.runner.clock.began.UnixNano()
	w.records.Add(1)
	w.payloadBytes.Add(int64(payloadBytes(r)))
	w.waited.Add((now - due) / 1000)
	w.lastAt.Store(now)
	if l.gate.measures(due) {
		w.latency.record(now-due, 1)
	}
	return time.Duration(now - due)
}

// traffic is a client's hook that counts its requests of one API, and their batches and bytes.
type traffic struct {
	tally *tally
	api   kmsg.Key
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (t traffic) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key == t.api.Int16() {
		t.tally.sentBytes.Add(int64(e.BytesWritten))
		t.tally.recvBytes.Add(int64(e.BytesRead))
		if key == kmsg.Produce.Int16() || e.BytesRead > emptyFetchBytes { // An empty long poll is no work.
			t.tally.requests.Add(1)
		}
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (t traffic) OnBrokerThrottle(_ kgo.BrokerMetadata, pause time.Duration, _ bool) {
	t.tally.throttledMs.Add(pause.Milliseconds())
}

// emptyFetchBytes is more than a Fetch response without partitions has.
const emptyFetchBytes = 32

// OnProduceBatchWritten implements kgo.HookProduceBatchWritten.
func (t traffic) OnProduceBatchWritten(kgo.BrokerMetadata, string, int32, kgo.ProduceBatchMetrics) {
	t.tally.batches.Add(1)
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (t traffic) OnFetchBatchRead(kgo.BrokerMetadata, string, int32, kgo.FetchBatchMetrics) {
	t.tally.batches.Add(1)
}

// clientProducer produces at a steady rate. Records are due on whole milliseconds, so their timestamps say exactly when, and a
// consumer in any process can measure their latency without an extra byte in them.
type clientProducer struct {
	clientWorker
	load  *clientLoad
	topic *topic
	index int // among the producers of all topics and processes
}

// run produces until the gate closes, and then waits for all acknowledgements. The first record that fails ends it with that error.
func (p *clientProducer) run(parent context.Context) error {
	ctx, fail := context.WithCancelCause(parent)
	defer fail(nil)

	l := p.load
	acknowledged := func(r *kgo.Record, err error) {
		if errors.Is(err, kerr.InvalidRecord) && r.Key == nil {
			err = fmt.Errorf("%w (a topic with cleanup.policy=compact needs keys: set keyDistributor in the file)", err)
		}
		if err != nil {
			fail(fmt.Errorf("produce to %s partition %d: %w", r.Topic, r.Partition, err))
			return
		}
		latency := p.count(l, r, l.runner.clock.now())
		if observe := l.runner.options.Acknowledged; observe != nil {
			observe(latency)
		}
	}

	if err := p.feed(ctx, acknowledged); err != nil {
		return err
	}
	if err := p.client.Flush(ctx); err != nil && ctx.Err() == nil {
		return err
	}
	return context.Cause(ctx)
}

// feed gives the client each record when it is due, until the gate closes. It skips overdue records that were due in the warm-up, or
// before the search for the highest rate last lowered the rate. Produce blocks while the client's buffer is full, which shows as send
// delay.
func (p *clientProducer) feed(ctx context.Context, acknowledged func(*kgo.Record, error)) error {
	l := p.load
	pace, err := newPacer(l.runner.clock)
	if err != nil {
		return err
	}
	defer pace.release()

	began := l.runner.clock.began.UnixNano()
	producers := len(l.topics) * l.settings.Connections
	// The producers start evenly spread over one gap, so that they do not all send at once.
	next := float64(l.start) + math.Float64frombits(l.gap.Load())*float64(p.index)/float64(producers)
	for number := p.index; ctx.Err() == nil && !l.gate.stopped.Load(); {
		next = max(next, float64(max(l.notBefore.Load(), l.gate.measuredFrom.Load())))
		stamp := time.Unix(0, began+int64(next)).Truncate(time.Millisecond).Add(time.Millisecond)
		due := stamp.UnixNano() - began
		late := l.runner.clock.now() - due
		if late < 0 {
			if err := pace.sleep(min(time.Duration(-late), feedSleepMax)); err != nil {
				return err
			}
			continue
		}

		gap := math.Float64frombits(l.gap.Load())
		var n int64
		for ; int64(next) < due && n < burstMax && !l.gate.stopped.Load(); n++ {
			p.client.Produce(ctx, l.record(number, stamp), acknowledged)
			next += gap
			number += producers // The producers take the numbers in turn.
		}
		if l.gate.measures(due) {
			p.sendDelay.record(late, n)
		}
	}
	return nil
}

// value returns the value of the record with a given number. WholePool draws it at random, as the OpenMessaging Benchmark does; otherwise a
// producer may see only a part of the pool, which compresses better.
func (l *clientLoad) value(number int) []byte {
	if l.settings.WholePool {
		number = rand.IntN(len(l.values))
	}
	return l.values[number%len(l.values)]
}

// key returns the key of the record with a given number. The producers take the numbers in turn, so for RoundRobin the number is
// divided by their count to make each go through all keys. R1 and R2 name no distribution, and use the number itself.
func (l *clientLoad) key(number int) []byte {
	const tenDigits = 1_000_000_000
	switch l.settings.Keys {
	case omb.NoKey:
		return nil
	case omb.RoundRobin:
		return strconv.AppendInt(nil, int64(tenDigits+number/(len(l.topics)*l.settings.Connections)%distinctKeys), 10)
	case omb.RandomKey:
		return strconv.AppendInt(nil, tenDigits+rand.Int64N(distinctKeys), 10)
	}
	return binary.BigEndian.AppendUint64(nil, uint64(number))
}

// clientConsumer is a member of a group, which must get every record.
type clientConsumer struct {
	clientWorker
	load       *clientLoad
	group      *clientGroup
	committing atomic.Bool // A commit of poll is under way.
}

// run polls and verifies records until l.reading ends, which is after the gate has closed and everything is read, or with ctx. It does
// not poll while a backlog is being built.
func (c *clientConsumer) run(ctx context.Context) error {
	l := c.load
	defer context.AfterFunc(ctx, l.stopReading)()
	for l.reading.Err() == nil {
		if l.gate.paused.Load() {
			sleep.For(l.reading, sampleEvery)
			continue
		}

		fetches := c.poll()
		for _, e := range fetches.Errors() { // The client rejoins its group and finds new leaders by itself.
			if l.reading.Err() == nil && !isTransient(e.Err) && !errors.As(e.Err, new(*kgo.ErrGroupSession)) {
				return fmt.Errorf("fetch from %s: %w", c.group.topic.name, e.Err)
			}
		}

		now := l.runner.clock.now()
		for r := range fetches.RecordsAll() {
			if err := c.handleRecord(r, now); err != nil {
				return fmt.Errorf("%s partition %d: %w", r.Topic, r.Partition, err)
			}
		}
	}
	return nil
}

// poll returns the next records. If the settings ask for it, it first commits the previous ones without waiting for the answer.
// franz-go sends a group's commits one after the other, so they would queue without bound: while one is under way, a later poll or
// the periodic commit covers these records.
func (c *clientConsumer) poll() kgo.Fetches {
	l := c.load
	if !l.settings.Client.CommitEachPoll {
		return c.client.PollFetches(l.reading)
	}

	if c.committing.CompareAndSwap(false, true) {
		c.client.CommitOffsets(l.reading, c.client.UncommittedOffsets(),
			func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, answer *kmsg.OffsetCommitResponse, err error) {
				if err == nil && len(answer.Topics) > 0 {
					l.commits.Add(1)
				}
				c.committing.Store(false)
			})
	}
	return c.client.PollRecords(l.reading, pollRecordsMax)
}

// handleRecord verifies a record's offset and value, and counts it unless it was received before. A value must have the hash of one that
// the producers send. For the report, it notes the codec of the record's batch, and whether the broker has replaced the timestamp from
// which latency counts.
func (c *clientConsumer) handleRecord(r *kgo.Record, now int64) error {
	l := c.load
	if int(r.Partition) >= len(c.group.next) {
		return errors.New("the partition was added during the run")
	}

	next := &c.group.next[r.Partition]
	switch want := next.Load(); {
	case r.Offset < want:
		return nil // The group has rebalanced, and goes on from its committed offset.
	case r.Offset > want && l.runner.options.Processes <= 1: // With several, another may have had the partition.
		return fmt.Errorf("got offset %d, expected %d: records are missing, unless retention or compaction has deleted them", r.Offset, want)
	case !l.hashes[maphash.Bytes(l.seed, r.Value)]:
		return fmt.Errorf("the record at offset %d is not what was produced: %d bytes %.40q", r.Offset, len(r.Value), r.Value)
	case r.Attrs.TimestampType() == 1: // LogAppendTime
		l.appendTime.Store(true)
	}

	if codec := uint32(1) << r.Attrs.CompressionType(); l.codecs.Load()&codec == 0 {
		l.codecs.Or(codec)
	}
	next.Store(r.Offset + 1)
	c.count(l, r, now)
	return nil
}
