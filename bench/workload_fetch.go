package bench

import (
	"cmp"
	"context"
	"sync/atomic"
)

// runFetch measures one part of a workload that only fetches. It fills a topic, which each reader then reads from the beginning again
// and again until the part's bytes or time are used up. Parts that read at the log end go to runAtEnd.
func runFetch(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	if s.Role == roleAtEnd {
		return runAtEnd(ctx, r, s)
	}
	l, err := r.prepare(ctx, s)
	if err != nil {
		return nil, err
	}
	ends, err := r.fill(ctx, l, r.fillBytes(s))
	if err != nil {
		return nil, err
	}

	m := r.newMeasurement(s)
	m.readLatencyName = "fetch"
	// A reader begins again when it reaches these end offsets.
	var known atomic.Pointer[[]int64]
	known.Store(&ends)
	limits := catchUpLimits(1) // A response has up to 1 MiB, or with roleWide that much from each of several partitions.
	if s.Role == roleWide {
		limits = catchUpLimits(min(s.Partitions, widePartitions))
	}

	for range s.Readers {
		readers, err := r.openReaders(ctx, l, nil, &known)
		if err != nil {
			return nil, err
		}
		for _, reader := range readers {
			reader.gate = m.gate
			reader.repeat = true
			reader.roundTrips = true // The latency is that of each fetch.
			reader.limits = limits
		}
		m.readers = append(m.readers, workers(readers)...)
	}

	f, err := m.run(ctx)
	if err != nil {
		return nil, err
	}
	f.describe(r.part, s)
	return []*Figures{f}, nil
}

// fillBytes returns the payload to produce before reading: the smallest of fillBytesMax, the part's bytes and Options.FillBytes, of
// which 0 means no limit.
func (r *runner) fillBytes(s Settings) int64 {
	return min(fillBytesMax, cmp.Or(s.Bytes, fillBytesMax), cmp.Or(r.options.FillBytes, fillBytesMax))
}
