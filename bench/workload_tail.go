package bench

import (
	"context"
	"sync/atomic"
)

// runTail runs the workloads in which readers follow the producers.
func runTail(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	l, err := r.prepare(ctx, s)
	if err != nil {
		return nil, err
	}
	f, err := r.tail(ctx, l)
	if err != nil {
		return nil, err
	}
	return []*Figures{f}, nil
}

// tail measures producers with readers that follow them at the log end, and then verifies the topic.
func (r *runner) tail(ctx context.Context, l *rawLoad) (*Figures, error) {
	m := r.newMeasurement(l.settings)
	t, err := r.connectTail(ctx, l, m)
	if err != nil {
		return nil, err
	}
	m.producers = workers(t.producers)
	m.readers = workers(t.readers)
	m.afterProducing = t.endReaders
	l.beginSchedule(r.clock)

	f, err := m.run(ctx)
	if err != nil {
		return nil, err
	}
	r.noteMissingSessions(t.readers)
	f.describe(r.part, l.settings)
	f.Verified, err = r.verify(ctx, l)
	return f, err
}

// tailLoad is the workers of a load whose readers follow its producers. Each of Settings.Readers reads everything that is produced, with
// a reader for each leader.
type tailLoad struct {
	runner    *runner
	load      *rawLoad
	producers []*producer
	readers   []*reader
	ends      atomic.Pointer[[]int64]
}

// connectTail connects the producers and readers of a load to the gate of m, but does not add them to it.
func (r *runner) connectTail(ctx context.Context, l *rawLoad, m *measurement) (*tailLoad, error) {
	s := l.settings
	if err := r.connectProducers(ctx, l, m.gate); err != nil {
		return nil, err
	}
	t := &tailLoad{runner: r, load: l, producers: l.producers}
	// With Settings.Producers, every producer writes to all partitions. prime first writes a batch to each, so that the cost of a new
	// partition is not measured; the readers start after those batches, and keep fetch sessions as applications do.
	shared := s.Producers > 0
	if shared {
		primers, err := r.prime(ctx, l)
		if err != nil {
			return nil, err
		}
		l.producers = append(l.producers, primers...) // Their records count toward the end offsets, but are not measured.
	}

	for range s.Readers {
		readers, err := r.openReaders(ctx, l, l.acknowledged(), &t.ends)
		if err != nil {
			return nil, err
		}
		t.readers = append(t.readers, readers...)
	}

	for _, reader := range t.readers {
		reader.sessions = shared
		// For the end-to-end latency, a reader must know when a batch was due. The offset tells that if a partition has one producer,
		// and the producer ID and sequence do if it has several.
		switch {
		case s.Role == roleEndToEnd:
			reader.producers = l.schedulePlaces()
		case shared && s.Idempotent && l.schedule != nil:
			reader.senders = l.producersByID()
		default:
			continue
		}
		m.readLatencyName = DueToReceived
		reader.gate = m.gate
		reader.schedule = l.schedule
	}
	return t, nil
}

// endReaders tells the readers where to stop. The producers must be done.
func (t *tailLoad) endReaders(ctx context.Context) error {
	ends, err := t.runner.awaitEndOffsets(ctx, t.load)
	t.ends.Store(&ends)
	return err
}

// schedulePlaces returns, by partition, what a reader needs to tell from an offset when its batch was due. Each partition must have
// only one producer.
func (l *rawLoad) schedulePlaces() []schedulePlace {
	all := make([]schedulePlace, l.topic.partitions)
	for c, p := range l.producers {
		for i, partition := range p.assignment.partitions {
			all[partition] = schedulePlace{connection: c, place: i, partitions: len(p.assignment.partitions), surplus: &p.surplus[partition]}
		}
	}
	return all
}
