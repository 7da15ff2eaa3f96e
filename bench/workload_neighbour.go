package bench

import (
	"context"
	"time"
)

// Workload L3 measures the latency of a light producer while a heavy one, its neighbour, writes to another topic. It has two parts,
// which are measured one after the other: beside a saturating producer, and beside one record of 100 MB a second. Neither is without a
// neighbour.

// largeRecordBytes is about the most that fits the 100 MiB which brokers accept in a request by default.
const largeRecordBytes = 100 * mb

// light returns the settings of the measured producer for the part that role names. It sends 500 requests a second, of one record
// each. Bytes also counts the neighbour's writes after the warm-up, and ends the part early to limit disk use.
func light(role string) Settings {
	return with(paced(), func(s *Settings) {
		s.Role = role
		s.Partitions = 1
		s.Connections = 1
		s.Batch = 1
		s.Rate = 500
		s.Bytes = 24 * gb
		s.Duration = 32 * time.Second
		s.Warmup = time.Second
	})
}

// neighbour returns the heavy load that runs beside a part of L3. ok is false if s is not such a part, and heavy then means nothing.
func (s Settings) neighbour() (heavy Settings, ok bool) {
	heavy = with(saturated(), func(h *Settings) {
		h.Bytes = s.Bytes
		h.Duration = s.Duration
		h.Warmup = s.Warmup
	})
	if s.Role == roleBesideLarge {
		heavy.Batch = 1
		heavy.Size = largeRecordBytes
		heavy.Rate = 1
		heavy.Window = 1
	}
	return heavy, s.Role == roleBesideSaturation || s.Role == roleBesideLarge
}

// runNeighbour runs L3: the latency of a light producer while a heavy one writes to another topic.
func runNeighbour(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	settings, _ := s.neighbour()
	heavy, err := r.prepare(ctx, settings)
	if err != nil {
		return nil, err
	}
	l, err := r.prepare(ctx, s)
	if err != nil {
		return nil, err
	}

	m := r.newMeasurement(s)
	for _, each := range []*rawLoad{heavy, l} {
		if err := r.connectProducers(ctx, each, m.gate); err != nil {
			return nil, err
		}
	}
	m.producers = workers(l.producers)
	m.neighbours = workers(heavy.producers) // Their bytes are reported apart, and their latency is left out.

	f, err := m.run(ctx)
	if err != nil {
		return nil, err
	}
	f.describe(r.part, s)

	for _, each := range []*rawLoad{heavy, l} {
		records, err := r.verify(ctx, each)
		if err != nil {
			return nil, err
		}
		f.Verified += records
	}
	return []*Figures{f}, nil
}
