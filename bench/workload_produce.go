package bench

import "context"

// runProduce measures one part of a workload that only produces, on a new topic.
func runProduce(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	l, err := r.prepare(ctx, s)
	if err != nil {
		return nil, err
	}
	f, err := r.produce(ctx, l)
	if err != nil {
		return nil, err
	}
	return []*Figures{f}, nil
}

// produce measures producers without readers, and then verifies the topic.
func (r *runner) produce(ctx context.Context, l *rawLoad) (*Figures, error) {
	m := r.newMeasurement(l.settings)
	if err := r.connectProducers(ctx, l, m.gate); err != nil {
		return nil, err
	}
	m.producers = workers(l.producers)
	// With acks=0 or 1 the brokers may still be storing records, and that work belongs to the measurement.
	m.afterProducing = func(ctx context.Context) error {
		_, err := r.awaitEndOffsets(ctx, l)
		return err
	}

	f, err := m.run(ctx)
	if err != nil {
		return nil, err
	}
	f.describe(r.part, l.settings)
	f.Verified, err = r.verify(ctx, l)
	return f, err
}
