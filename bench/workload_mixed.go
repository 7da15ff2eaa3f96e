package bench

import "context"

const (
	mixedShare  = 0.7  // Fraction of P1's throughput.
	mixedWindow = 1000 // Large enough that a scheduled send never waits for a response.
)

// runMixed runs M1. Unless a rate is given, it first measures the saturated producer of P1 alone. It then produces and fetches
// concurrently, each at half of mixedShare of that throughput, or at the given rate. It returns the figures of each step.
func runMixed(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	// The fixed-rate settings are validated first, so that a bad flag does not fail the run only after P1.
	fixedRate := s
	fixedRate.Rate = max(s.Rate, rateMin)
	if s.Window < mixedWindow && !s.Idempotent { // Idempotence allows no more than five requests in flight.
		fixedRate.Window = mixedWindow
	}
	if err := fixedRate.validate(); err != nil {
		return nil, &UsageError{err}
	}

	var all []*Figures
	if s.Rate == 0 {
		alone := s
		alone.Readers = 0
		r.part = "P1 alone"
		l, err := r.prepare(ctx, alone)
		if err != nil {
			return nil, err
		}
		f, err := r.produce(ctx, l)
		if err != nil {
			return nil, err
		}
		all = append(all, f)
		if err := r.deleteTopics(ctx); err != nil {
			return nil, err
		}
		s.Rate = min(max(f.Produced.RequestsPerSecond*mixedShare/2, rateMin), rateMax)
	}

	s.Window = fixedRate.Window
	if s.Duration > 0 { // The fixed-rate step then ends by time alone.
		s.Bytes = 0
	}

	r.part = "produce and fetch"
	l, err := r.prepare(ctx, s)
	if err != nil {
		return nil, err
	}
	f, err := r.tail(ctx, l)
	if err != nil {
		return nil, err
	}
	return append(all, f), nil
}
