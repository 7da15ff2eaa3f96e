package bench

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// This file has the parts of F4 and F5 that fetch at the log end. runFetch hands them over. A gate tells workers when to stop, by time
// or after a number of bytes.

// burstBytes is the payload that is produced in each round before the readers fetch it.
const burstBytes = 16 * mb

// bursts alternates between producing and fetching, so that the broker's CPU time can be attributed to one or the other. It is the
// measurement's only worker, and its tally counts only what is fetched.
type bursts struct {
	tally
	measurement          *measurement
	load                 *rawLoad
	readers              []*reader
	ends                 atomic.Pointer[[]int64]
	produced             int64 // Payload bytes.
	produceCPU, fetchCPU time.Duration
}

// runAtEnd measures fetches at the log end, by readers that keep up with the producers. The broker's CPU time in its figures is that
// of the fetches alone; that of producing is an Extra.
func runAtEnd(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	l, err := r.prepare(ctx, s)
	if err != nil {
		return nil, err
	}

	m := r.newMeasurement(s)
	m.warmup = 0 // The first round is the warm-up.
	b := &bursts{measurement: m, load: l}
	// There is one producer for each leader. They need no gate yet, since each round gives them a new one.
	l.settings.Connections = l.topic.leaderCount()
	if err := r.connectProducers(ctx, l, nil); err != nil {
		return nil, err
	}
	for range s.Readers {
		readers, err := r.openReaders(ctx, l, nil, &b.ends)
		if err != nil {
			return nil, err
		}
		b.readers = append(b.readers, readers...)
	}

	if err := b.round(ctx); err != nil {
		return nil, err
	}
	m.readers = []worker{b}
	f, err := m.run(ctx)
	if err != nil {
		return nil, err
	}

	if u := f.Broker; u != nil {
		u.CPUSeconds = b.fetchCPU.Seconds()
		u.setRatios(b.counts())
		f.Extras = append(f.Extras, Extra{"broker CPU to produce it", ratio(b.produceCPU.Seconds(), float64(b.produced)/gb), "s/GB"})
	}
	f.describe(r.part, s)
	return []*Figures{f}, nil
}

// run repeats rounds until the time is up or the readers have fetched the measurement's bytes.
func (b *bursts) run(ctx context.Context) error {
	for gate := b.measurement.gate; ; {
		if err := b.round(ctx); err != nil {
			return err
		}
		if gate.stopped.Load() || (gate.bytesMax > 0 && b.payloadBytes.Load() >= gate.bytesMax) {
			return nil
		}
	}
}

// round produces one burst and then fetches it, with a snapshot before, between and after. Each producer gets a new gate that closes
// after its share of the burst. A round before the measurement is not counted.
func (b *bursts) round(ctx context.Context) error {
	m := b.measurement
	producers := workers(b.load.producers)
	readers := workers(b.readers)
	produced := sum(producers)
	fetched := sum(readers)

	begin, err := m.snapshot()
	for _, p := range b.load.producers {
		p.gate = &gate{bytesMax: burstBytes / int64(len(producers))}
		p.gate.measuredFrom.Store(1) // A gate counts bytes only after the warm-up.
		err = errors.Join(err, p.produce(ctx))
	}
	middle, failed := m.snapshot()
	err = errors.Join(err, failed)
	if err != nil {
		return err
	}

	// The readers return once they have reached these offsets.
	b.ends.Store(new(b.load.acknowledged()))
	for _, reader := range b.readers {
		if err := reader.read(ctx); err != nil {
			return err
		}
	}

	end, err := m.snapshot()
	if m.gate.measures(begin.at) {
		b.produced += sum(producers).minus(produced).payloadBytes
		b.produceCPU += middle.broker.CPU - begin.broker.CPU
		b.fetchCPU += end.broker.CPU - middle.broker.CPU
		b.add(sum(readers).minus(fetched), end.at)
	}
	return err
}
