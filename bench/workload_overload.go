package bench

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"
)

// The workloads O1 and O2 show who waits when a broker has more work than it can do.

// These name the extras of O1 and O2.
const (
	SlowestReaderShare = "the slowest reader had"
	LeastProducerShare = "the slowest producer against the mean"
	MostProducerShare  = "the fastest producer against the mean"
	RateReached        = "the producers reached of their rate"
)

// LightProduce names the latency until a record of O1's light producer is acknowledged.
const LightProduce = "light produce"

func overloadWorkloads() []Workload {
	// These are Java's producers at their defaults: batches of 16 KB, requests of half their limit, and five in flight to each leader.
	flood := Settings{Producers: 8, Partitions: 96, Connections: 1, PerRequest: 32, Window: idempotentWindow, Batch: 16, Size: kilobyte,
		Bytes: 2 * gb, Warmup: time.Second, Acks: -1, Codec: "none", Idempotent: true, Readers: 3}
	flags := []string{"partitions", "per-request", "batch", "size", "bytes", "duration", "warmup", "readers"}

	return []Workload{
		{ID: "O1", Summary: "overload: 3 readers at the log end and a light producer and reader, beside 8 saturating producers",
			parts: []Settings{flood}, accepts: flags, run: runFlood},
		{ID: "O2", Summary: "overload: 8 producers at 50 MB/s beside 10 readers that catch up from the page cache",
			accepts: append(slices.Clone(flags), "rate"), run: runBackfill, parts: []Settings{
				with(flood, func(s *Settings) {
					s.Rate = 95
					s.Bytes = 0
					s.Duration = 10 * time.Second
					s.Readers = 10
				})}},
	}
}

// lightTail is the quiet application of O1: 50 records a second, and a reader that measures how long they take. The records are spread
// over many connections. Kafka answers one request of a connection at a time, so they would otherwise wait for each other, where a
// real producer would batch them.
func lightTail() Settings {
	return with(endToEnd(1), func(s *Settings) {
		s.Partitions = 60
		s.Connections = 60
		s.Batch = 1
		s.Rate = 50
	})
}

// runFlood runs O1. The end-to-end latency in its figures is that of the light application.
func runFlood(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	m := r.newMeasurement(s)
	var loads []*tailLoad
	for _, settings := range []Settings{s, lightTail()} {
		l, err := r.prepare(ctx, settings)
		if err != nil {
			return nil, err
		}
		t, err := r.connectTail(ctx, l, m)
		if err != nil {
			return nil, err
		}
		loads = append(loads, t)
	}
	flood, light := loads[0], loads[1]

	var extras []Extra
	m.producers = workers(flood.producers)
	m.neighbours = workers(light.producers)
	m.readers = workers(slices.Concat(flood.readers, light.readers))
	m.afterProducing = func(ctx context.Context) error {
		extras = flood.shares()
		return errors.Join(flood.endReaders(ctx), light.endReaders(ctx))
	}
	light.load.beginSchedule(r.clock)
	f, err := m.run(ctx)
	if err != nil {
		return nil, err
	}

	acknowledged := newHistogram()
	for _, p := range light.producers {
		p.latency.moveTo(acknowledged)
	}
	f.Latencies = append(f.Latencies, newLatency(LightProduce, acknowledged))
	f.Extras = extras
	f.describe(r.part, flood.load.settings)
	for _, t := range loads {
		records, err := r.verify(ctx, t.load)
		if err != nil {
			return nil, err
		}
		f.Verified += records
	}
	return []*Figures{f}, nil
}

// shares returns how the bytes so far are divided among the producers, and how many of them the readers have.
func (t *tailLoad) shares() []Extra {
	s := t.load.settings
	all := float64(sum(workers(t.producers)).payloadBytes)
	leastRead, _ := payloadRange(workers(t.readers), s.Readers)
	least, most := payloadRange(workers(t.producers), s.Producers)
	mean := all / float64(s.Producers)
	return []Extra{
		{SlowestReaderShare, 100 * ratio(leastRead, all), "%"},
		{LeastProducerShare, 100 * ratio(least, mean), "%"},
		{MostProducerShare, 100 * ratio(most, mean), "%"},
	}
}

// payloadRange returns the fewest and the most bytes that one of some clients has moved. Each has as many consecutive workers.
func payloadRange(all []worker, clients int) (least, most float64) {
	least = math.MaxFloat64
	for client := range slices.Chunk(all, len(all)/clients) {
		bytes := float64(sum(client).payloadBytes)
		least = min(least, bytes)
		most = max(most, bytes)
	}
	return least, most
}

// runBackfill runs O2. Its readers read another topic from the beginning, again and again.
func runBackfill(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	if s.Rate == 0 {
		return nil, &UsageError{errors.New("--rate 0: the producers of O2 have a fixed rate; those of O1 saturate")}
	}
	old, err := r.prepare(ctx, with(s, func(s *Settings) { s.Producers = 0 }))
	if err != nil {
		return nil, err
	}
	ends, err := r.fill(ctx, old, r.fillBytes(s))
	if err != nil {
		return nil, err
	}
	var known atomic.Pointer[[]int64]
	known.Store(&ends)

	m := r.newMeasurement(s)
	for range s.Readers {
		readers, err := r.openReaders(ctx, old, nil, &known)
		if err != nil {
			return nil, err
		}
		for _, reader := range readers {
			reader.gate = m.gate
			reader.repeat = true
		}
		m.readers = append(m.readers, workers(readers)...)
	}

	l, err := r.prepare(ctx, with(s, func(s *Settings) { s.Readers = 0 }))
	if err != nil {
		return nil, err
	}
	steady, err := r.connectTail(ctx, l, m)
	if err != nil {
		return nil, err
	}
	m.producers = workers(steady.producers)
	l.beginSchedule(r.clock)
	r.phase = "measuring"
	f, err := m.run(ctx)
	if err != nil {
		return nil, err
	}

	// The rate of the figures would count the time in which the readers finish their last fetches.
	due := s.Rate * time.Duration(m.stop.at-m.timeline.begin).Seconds()
	f.Extras = []Extra{{RateReached, 100 * ratio(float64(f.Produced.Requests), due), "%"}}
	f.describe(r.part, s)
	f.Verified, err = r.verify(ctx, l)
	return []*Figures{f}, err
}
