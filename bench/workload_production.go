package bench

import (
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"slices"
	"time"
)

// This file has the workloads R1, which runs real clients at fixed rates, and R2, which repeats such a run to find the highest rate
// that holds P99Bound. In their Settings, Connections are producers and Readers are consumer groups.

// RoleProduction marks the load that most deployments have, which real clients generate. Its rate counts records.
const RoleProduction = "production"

// The names of the production load's own figures.
const (
	ExtraCPU         = "CPU per produced record"
	ExtraCalls       = "read and write calls per produced record"
	ExtraBatch       = "records per batch"
	ExtraHighestRate = "highest rate within the bound"
)

const (
	// P99Bound is the acknowledgement latency that R2 must hold.
	P99Bound = 100 * time.Millisecond
	// R2 doubles the rate until the bound breaks, and then bisects.
	bisections = 3

	distinctValues = 50_000
)

func productionWorkloads() []Workload {
	small := Settings{Role: RoleProduction, Partitions: 48, Connections: 4, PerRequest: 1, Window: idempotentWindow, Batch: 1,
		Size: logLineBytes, LogLines: true, Rate: 5000, Linger: 10 * time.Millisecond, Duration: 15 * time.Second, Warmup: 3 * time.Second,
		Acks: -1, Codec: "lz4", Idempotent: true, Readers: 2, Members: 1}
	wide := with(small, func(s *Settings) { s.Partitions = 1000 })
	name := func(s Settings) string {
		return fmt.Sprintf("%s, %.0f records/s%s", plural(s.Partitions, "partition"), s.Rate, map[bool]string{true: ", fsync"}[s.Flush])
	}
	accepts := []string{"partitions", "connections", "rate", "duration", "warmup", "readers", "size", "codec", "acks"}

	return []Workload{
		{ID: "R1", Summary: "production: 4 idempotent lz4 producers of keyed log lines and 2 groups, small batches, with and without fsync",
			name: name, accepts: accepts, run: runProduction, parts: []Settings{
				small,
				with(small, func(s *Settings) {
					s.Partitions = 24
					s.Rate = 40_000
					s.Linger = 50 * time.Millisecond
				}),
				wide,
				with(wide, func(s *Settings) { s.Flush = true })}},
		{ID: "R2", Summary: "production on 48 partitions: the highest rate with an acknowledgement p99 of " + P99Bound.String(),
			accepts: accepts, run: runHighestRate, parts: []Settings{
				with(small, func(s *Settings) {
					s.Rate = 20_000
					s.Duration = 4 * time.Second
					s.Warmup = time.Second
				})}},
	}
}

// productionValues returns the pool of the records' values: log lines, or else values of s.Size bytes that are random or text. The
// pool is large, so that compression gains nothing from a value that is repeated in a batch.
func (s *Settings) productionValues() [][]byte {
	if s.LogLines {
		return logLines(distinctValues)
	}
	if s.RandomBytes { // The pool is far larger than the history of a compressor.
		pool := make([]byte, max(64*mb/s.Size, 1)*s.Size)
		rand.Read(pool)
		return slices.Collect(slices.Chunk(pool, s.Size))
	}
	bytes := min(8*mb/s.Size, distinctValues) * s.Size
	return slices.Collect(slices.Chunk(text(bytes)[:bytes], s.Size))
}

// runProduction runs a part of R1, and adds the figures per produced record.
func runProduction(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	r.phase = "preparing"
	configs := map[string]string{}
	if s.Flush {
		configs["flush.messages"] = "1"
	}

	f, err := r.runClients(ctx, s, configs, s.productionValues())
	if err != nil {
		return nil, err
	}
	f.Verified = f.Count.Acknowledged // runClients fails unless every group has received and checked the stored records.

	records := float64(f.Produced.Records)
	sizes := f.Extras // They come last, so that the others keep their released places.
	f.Extras = nil
	if u := f.Broker; u != nil {
		f.Extras = append(f.Extras, Extra{ExtraCPU, ratio(u.CPUSeconds*1e6, records), "us"})
		if u.HasIO {
			f.Extras = append(f.Extras, Extra{ExtraCalls, ratio(float64(u.ReadWriteCalls), records), "calls"})
		}
	}
	f.Extras = append(f.Extras, Extra{ExtraBatch, ratio(records, float64(f.Produced.Batches)), ""})
	f.Extras = append(f.Extras, sizes...)
	return []*Figures{f}, nil
}

// runHighestRate runs R2. It returns the figures of the fastest run whose produce p99 held P99Bound, or of the slowest run if none
// did.
func runHighestRate(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	var best *Figures
	highest, err := searchRate(s.Rate, func(rate float64) (bool, error) {
		parts, err := runProduction(ctx, r, with(s, func(s *Settings) { s.Rate = rate }))
		if err != nil {
			return false, err
		}
		f := parts[0]
		// The first latency is that of producing.
		held := len(f.Latencies) > 0 && f.Latencies[0].P99 <= float64(P99Bound.Milliseconds())
		if held || best == nil || rate < best.Settings.Rate {
			best = f
		}
		return held, r.deleteTopics(ctx)
	})
	if err != nil {
		return nil, err
	}
	best.Extras = append(best.Extras, Extra{ExtraHighestRate, highest, UnitPerSecond})
	return []*Figures{best}, nil
}

// searchRate tries rates from the given one on: it doubles the rate until one fails, and then bisects between the highest that held
// and the lowest that failed. It returns the highest rate that held, or 0.
func searchRate(rate float64, holds func(rate float64) (bool, error)) (float64, error) {
	low, high := 0.0, math.Inf(1)
	for left := bisections; left >= 0 && low < rateMax && rate >= rateMin; {
		held, err := holds(rate)
		if err != nil {
			return 0, err
		}
		if held {
			low = rate
		} else {
			high = rate
		}

		// While no rate has failed, high is infinite, so the rate doubles and no bisection is used up.
		if !math.IsInf(high, 1) {
			left--
		}
		rate = min(math.Floor((low+high)/2), 2*rate, rateMax)
	}
	return low, nil
}
