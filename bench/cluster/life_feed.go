package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/bench/sample"
	"millrace/bench/wire"
	"millrace/internal/sleep"
)

// The clients in this file share the CPUs with the nodes, so they neither compress nor decompress. Producers stamp batches that were
// encoded ahead, and the consumer checks each batch's offsets and checksum.

// feed is a topic whose leaders are spread over a site's nodes. On three nodes it has acks=all and a consumer, on one acks=1 and none.
type feed struct {
	*cluster
	stream *sample.Stream
	topic  string
	led    map[int32][]int32 // The partitions, by leader.
	ends   []atomic.Int64    // The log ends, once all that was sent is acknowledged.
}

// pace describes one run of producers. Each has a connection to every leader, and sends a batch for each of its partitions in a request.
type pace struct {
	producers int
	lasts     time.Duration // Each connection sends one request in any case.
	// rate, if not 0, is the records a second of the only producer. It then sends all that is due within lasts, however long that takes.
	rate int
}

// traffic is what a run has moved.
type traffic struct {
	first *sample.History // That of the first producer. It is the topic's if there was no other.
	// passages is nil unless the load has a rate.
	passages *passages

	mu            sync.Mutex
	records       int64
	began, ended  time.Time // The latter is that of the last acknowledgement or record.
	clientBytes   int64     // sent and received by all clients
	consumerBytes int64     // received
}

func (t *traffic) perSecond() float64 { return float64(t.records) / t.ended.Sub(t.began).Seconds() }

// count adds a connection that has done its last work at some time.
func (t *traffic) count(conn *wire.Conn, consumer bool, last time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clientBytes += conn.Sent + conn.Received
	if consumer {
		t.consumerBytes += conn.Received
	}
	if last.After(t.ended) {
		t.ended = last
	}
}

func (l *life) newFeed(ctx context.Context, at *site, s *sample.Stream, configs map[string]string) (f *feed, err error) {
	replicas := slices.Repeat([][]int32{{1}}, l.partitions)
	if len(at.nodes) > 1 {
		for i := range replicas {
			replicas[i] = ledBy(next(int32(i)))
		}
	}

	f = &feed{cluster: at.cluster, stream: s, ends: make([]atomic.Int64, l.partitions)}
	if f.topic, err = at.createTopicWith(ctx, configs, replicas); err != nil {
		return nil, err
	}
	f.led, err = at.leaders(ctx, 1, f.topic)
	return f, err
}

// run returns once all records are acknowledged, and the consumer has them.
func (f *feed) run(ctx context.Context, load pace) (*traffic, error) {
	var histories []*sample.History
	for i := range load.producers {
		h, err := f.openHistory(ctx, f.stream, f.topic, len(f.ends))
		if err != nil {
			return nil, err
		}
		h.Shift = i * h.Batches() / load.producers
		if len(f.nodes) == 1 {
			h.Acks = 1
		}
		histories = append(histories, h)
	}
	from := make([]int64, len(f.ends))
	for p := range from {
		from[p] = f.ends[p].Load()
	}

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	t := &traffic{first: histories[0], began: time.Now()}
	if load.rate > 0 {
		t.passages = newPassages(len(f.ends))
	}
	connect := func(leader int32, consumer bool, work func(*wire.Conn) (last time.Time, err error)) {
		conn, err := wire.Dial(ctx, f.node(leader).Address)
		if err != nil {
			fail(err)
			return
		}
		last, err := work(conn)
		if err != nil {
			fail(fmt.Errorf("%s on node %d: %w", f.topic, leader, err))
		}
		t.count(conn, consumer, last)
	}

	var producing, consuming sync.WaitGroup
	var produced atomic.Bool
	for leader, partitions := range f.led {
		if len(f.nodes) > 1 {
			consuming.Go(func() {
				connect(leader, true, func(conn *wire.Conn) (time.Time, error) { return f.consume(conn, partitions, from, &produced, t) })
			})
		}
		for _, h := range histories {
			producing.Go(func() {
				connect(leader, false, func(conn *wire.Conn) (time.Time, error) { return f.produce(ctx, conn, h, partitions, load, t) })
			})
		}
	}
	producing.Wait()
	produced.Store(true)
	consuming.Wait()

	for _, h := range histories {
		t.records += h.Total()
	}
	return t, context.Cause(ctx)
}

// produce keeps up to requestsInFlight under way, and returns the time of the last acknowledgement.
func (f *feed) produce(ctx context.Context, conn *wire.Conn, h *sample.History, partitions []int32, load pace,
	t *traffic) (time.Time, error) {
	var request []byte
	var err error
	underWay := 0
	for round := 0; err == nil; round++ {
		due := time.Since(t.began)
		if load.rate > 0 {
			due = time.Duration(float64(round*h.Batching.Records*len(f.ends)) / float64(load.rate) * float64(time.Second))
		}
		if round > 0 && due >= load.lasts {
			break
		}
		if early := due - time.Since(t.began); early > 0 {
			sleep.For(ctx, early)     // If ctx ends, the write fails.
			due = time.Since(t.began) // A late timer is no latency of the broker.
		}

		request = h.AppendNext(request[:0], partitions...)
		if t.passages != nil {
			for _, p := range partitions {
				t.passages.send(p, f.ends[p].Load()+h.Ends[p], t.began.Add(due))
			}
		}
		err = conn.Write(request)
		underWay++
		if err == nil && underWay == requestsInFlight {
			err = conn.AwaitAcks()
			underWay--
		}
	}
	for ; err == nil && underWay > 0; underWay-- {
		err = conn.AwaitAcks()
	}

	for _, p := range partitions {
		f.ends[p].Add(h.Ends[p])
	}
	return time.Now(), err
}

// consume follows some partitions until it has all that was produced. It returns the time of the last record.
func (f *feed) consume(conn *wire.Conn, partitions []int32, from []int64, produced *atomic.Bool, t *traffic) (time.Time, error) {
	var positions []wire.Position
	for _, p := range partitions {
		positions = append(positions, wire.Position{Partition: p, Offset: from[p]})
	}
	behind := func(p wire.Position) bool { return p.Offset < f.ends[p.Partition].Load() }
	return conn.Follow(f.topic, positions, func(at []wire.Position) bool {
		if t.passages != nil {
			t.passages.receive(at, time.Now())
		}
		return produced.Load() && !slices.ContainsFunc(at, behind)
	})
}
