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

// tail measures producers with readers that follow them at the log end, and then verifies the topic. Each reader reads everything that
// is produced, and learns where to stop once the producers are done.
func (r *runner) tail(ctx context.Context, l *rawLoad) (*Figures, error) {
	s := l.settings
	m := r.newMeasurement(s)
	if err := r.connectProducers(ctx, l, m.gate); err != nil {
		return nil, err
	}
	m.producers = workers(l.producers)
	// With Options.Producers, every producer writes to all partitions. prime first writes a batch to each, so that the cost of a new
	// partition is not measured; the readers start after those batches, and keep fetch sessions as applications do.
	shared := r.options.Producers > 0
	if shared {
		primers, err := r.prime(ctx, l)
		if err != nil {
			return nil, err
		}
		l.producers = append(l.producers, primers...) // Their records count toward the end offsets, but are not measured.
	}

	var known atomic.Pointer[[]int64]
	var all []*reader
	for range s.Readers {
		readers, err := r.openReaders(ctx, l, l.acknowledged(), &known)
		if err != nil {
			return nil, err
		}
		for _, reader := range readers {
			reader.sessions = shared
		}
		// For the end-to-end latency, a reader must know when a batch was due. The offset tells that if a partition has one producer,
		// and the producer ID and sequence do if it has several.
		if s.Role == roleEndToEnd {
			m.readLatencyName = DueToReceived
			for _, reader := range readers {
				reader.gate = m.gate
				reader.schedule = l.schedule
				reader.producers = l.schedulePlaces()
			}
		} else if shared && s.Idempotent && l.schedule != nil {
			m.readLatencyName = DueToReceived
			for _, reader := range readers {
				reader.gate = m.gate
				reader.schedule = l.schedule
				reader.senders = l.producersByID()
			}
		}
		all = append(all, readers...)
	}

	m.readers = workers(all)
	m.afterProducing = func(ctx context.Context) error {
		ends, err := r.awaitEndOffsets(ctx, l)
		known.Store(&ends)
		return err
	}
	if l.schedule != nil { // The requests that became due while the topic was primed would queue before the measured ones.
		l.schedule.start = r.clock.now() + scheduleStartDelay
	}

	f, err := m.run(ctx)
	if err != nil {
		return nil, err
	}
	r.noteMissingSessions(all)
	f.describe(r.part, l.settings)
	f.Verified, err = r.verify(ctx, l)
	return f, err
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
