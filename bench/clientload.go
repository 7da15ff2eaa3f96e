package bench

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/sleep"
)

const (
	distinctLines = 50_000           // So many that no batch holds a line twice.
	feedEvery     = time.Millisecond // A producer is given the records that are due at this interval.
	bufferedMax   = 100_000          // Records in each producer.
)

// clientLoad is a load of franz-go clients, which batch, keep fetch sessions and commit offsets as applications do. A record's
// key is its turn in the schedule, from which its due time and its value follow.
type clientLoad struct {
	runner    *runner
	topic     *topic
	settings  Settings
	gate      *gate
	lines     [][]byte
	schedule  schedule
	clients   []*kgo.Client
	producers []*clientProducer
	groups    []*clientGroup
	total     atomic.Int64 // All acknowledged records, or -1 while the producers run.
}

func newClientLoad(r *runner, t *topic, s Settings, g *gate) *clientLoad {
	l := &clientLoad{runner: r, topic: t, settings: s, gate: g, lines: logLines(distinctLines)}
	l.total.Store(-1)
	return l
}

func (l *clientLoad) newClient(options ...kgo.Opt) (*kgo.Client, error) {
	client, err := kgo.NewClient(slices.Concat(l.runner.clientOptions(), options)...)
	if err == nil {
		l.clients = append(l.clients, client)
	}
	return client, err
}

// connect creates the clients, and waits until the groups have their partitions.
func (l *clientLoad) connect(ctx context.Context) (err error) {
	s, assigned := l.settings, make(chan struct{}, l.settings.Readers)
	for i := range s.Readers {
		g := &clientGroup{load: l, next: make([]int64, s.Partitions)}
		g.fetched, g.latency = true, newRecorder()
		signal := sync.OnceFunc(func() { assigned <- struct{}{} })
		g.client, err = l.newClient(kgo.ConsumerGroup(l.groupName(i)), kgo.ConsumeTopics(l.topic.name),
			kgo.FetchMaxWait(500*time.Millisecond), kgo.WithHooks(traffic{&g.tally, kmsg.Fetch}),
			kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { signal() }))
		if err != nil {
			return err
		}
		l.groups = append(l.groups, g)
	}
	for i := range s.Connections {
		p := &clientProducer{load: l, index: i}
		p.latency, p.lag = newRecorder(), newRecorder()
		p.client, err = l.newClient(kgo.DefaultProduceTopic(l.topic.name), kgo.ProducerLinger(s.Linger),
			kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.MaxBufferedRecords(bufferedMax),
			kgo.WithHooks(traffic{&p.tally, kmsg.Produce}))
		if err != nil {
			return err
		}
		l.producers = append(l.producers, p)
	}
	for range s.Readers {
		select {
		case <-assigned:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(adminTimeout):
			return fmt.Errorf("a consumer group got no partitions within %v", adminTimeout)
		}
	}
	l.schedule = schedule{start: l.runner.clock.now() + scheduleLead, rate: s.Rate, connections: 1}
	return nil
}

func (l *clientLoad) groupName(i int) string { return l.topic.name + "-" + strconv.Itoa(i) }

// close ends the clients and deletes their groups. Errors are ignored, since they do not affect the figures.
func (l *clientLoad) close(ctx context.Context) {
	for _, client := range l.clients {
		client.Close()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deleteTimeout)
	defer cancel()
	for i := range l.groups {
		_, _ = l.runner.adm.DeleteGroups(ctx, l.groupName(i))
	}
}

// produced tells the groups how many records there are.
func (l *clientLoad) produced(context.Context) error {
	l.total.Store(sum(workers(l.producers)).records)
	return nil
}

func (l *clientLoad) line(turn int64) []byte { return l.lines[turn%distinctLines] }

// count adds a record that was acknowledged or received to t, and returns its latency.
func (l *clientLoad) count(t *tally, r *kgo.Record, now int64) time.Duration {
	t.records.Add(1)
	t.payloadBytes.Add(int64(len(r.Key) + len(r.Value)))
	t.last.Store(now)
	due := l.schedule.at(0, int64(binary.BigEndian.Uint64(r.Key)))
	if l.gate.measures(due) {
		t.latency.record(now-due, 1)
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
		if key == kmsg.Produce.Int16() || e.BytesRead > emptyFetchBytes { // Empty long polls would hide a stall.
			t.tally.requests.Add(1)
		}
	}
}

// emptyFetchBytes is more than a Fetch response without partitions has.
const emptyFetchBytes = 32

// OnProduceBatchWritten implements kgo.HookProduceBatchWritten.
func (t traffic) OnProduceBatchWritten(kgo.BrokerMetadata, string, int32, kgo.ProduceBatchMetrics) {
	t.tally.batches.Add(1)
}

// clientProducer produces its share of the schedule's turns.
type clientProducer struct {
	tally
	load   *clientLoad
	client *kgo.Client
	index  int
}

func (p *clientProducer) run(parent context.Context) error {
	ctx, fail := context.WithCancelCause(parent)
	defer fail(nil)
	l := p.load
	acknowledged := func(r *kgo.Record, err error) { // The client calls it from one goroutine at a time.
		if err != nil {
			fail(fmt.Errorf("produce to partition %d: %w", r.Partition, err))
			return
		}
		if latency, observe := l.count(&p.tally, r, l.runner.clock.now()), l.runner.options.Acknowledged; observe != nil {
			observe(latency)
		}
	}
	for turn := int64(p.index); !l.gate.stopped.Load() && sleep.For(ctx, feedEvery); {
		for now := l.runner.clock.now(); l.schedule.at(0, turn) <= now && ctx.Err() == nil; turn += int64(len(l.producers)) {
			if due := l.schedule.at(0, turn); l.gate.measures(due) {
				p.lag.record(now-due, 1)
			}
			p.client.Produce(ctx, &kgo.Record{Key: binary.BigEndian.AppendUint64(nil, uint64(turn)), Value: l.line(turn)}, acknowledged)
		}
	}
	if err := p.client.Flush(ctx); err != nil && ctx.Err() == nil {
		return err
	}
	return context.Cause(ctx)
}

// clientGroup is a consumer group of one member, which must get every record once.
type clientGroup struct {
	tally
	load   *clientLoad
	client *kgo.Client
	next   []int64 // by partition
}

func (g *clientGroup) run(ctx context.Context) error {
	l := g.load
	for l.total.Load() < 0 || g.records.Load() < l.total.Load() {
		poll, cancel := context.WithTimeout(ctx, sampleEvery)
		fetches := g.client.PollFetches(poll)
		cancel()
		if err := fetches.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return fmt.Errorf("fetch: %w", errors.Join(err, context.Cause(ctx)))
		}
		now := l.runner.clock.now()
		for r := range fetches.RecordsAll() {
			if r.Offset != g.next[r.Partition] || len(r.Key) != 8 || r.Key[0] != 0 ||
				!bytes.Equal(r.Value, l.line(int64(binary.BigEndian.Uint64(r.Key)))) {
				return fmt.Errorf("partition %d: got another record at offset %d than was produced at %d", r.Partition, r.Offset, g.next[r.Partition])
			}
			g.next[r.Partition]++
			l.count(&g.tally, r, now)
		}
	}
	if got, want := g.records.Load(), l.total.Load(); got != want {
		return fmt.Errorf("a group got %d records, and %d were acknowledged", got, want)
	}
	return nil
}
