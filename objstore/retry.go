package objstore

import (
	"context"
	"errors"
	"io"
	"iter"
	"math/rand/v2"
	"time"

	"millrace/internal/sleep"
)

const (
	pauseMin, pauseMax = 50 * time.Millisecond, 2 * time.Second
	// outageAttempts is the number of attempts while the store is unavailable. They take about three seconds, after which the
	// user learns of a wrong endpoint.
	outageAttempts = 7
	// retryTimeout is long enough for a request that hangs to be sent twice.
	retryTimeout = stallTimeout * 3 / 2
)

// Retrying returns a store that retries failed requests: for about three seconds if the store is unavailable, and for 45
// seconds if it is throttling. A listing resumes after its last object. It is meant for CLI commands, where a user is waiting.
func Retrying(s Store) Store { return retrying{s} }

type retrying struct{ store Store }

func (s retrying) Put(ctx context.Context, name string, body io.ReaderAt, size int64) (o Object, err error) {
	err = Retry(ctx, func() (err error) {
		o, err = s.store.Put(ctx, name, body, size)
		return err
	})
	return o, err
}

func (s retrying) GetRange(ctx context.Context, name string, position int64, dst []byte) (n int, err error) {
	err = Retry(ctx, func() (err error) {
		n, err = s.store.GetRange(ctx, name, position, dst)
		return err
	})
	return n, err
}

func (s retrying) List(ctx context.Context, prefix, after string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		last, patience := after, newPatience()
		for {
			var failure error
			for o, err := range s.store.List(ctx, prefix, last) {
				if err != nil {
					failure = err
					break
				}
				if !yield(o, nil) {
					return
				}
				last, patience = o.Name, newPatience()
			}
			if failure == nil {
				return
			}
			if !patience.pause(ctx, failure) {
				yield(Object{}, failure)
				return
			}
		}
	}
}

func (s retrying) Delete(ctx context.Context, name string) error {
	return Retry(ctx, func() error { return s.store.Delete(ctx, name) })
}

// Retry retries one request in the same way as Retrying.
func Retry(ctx context.Context, request func() error) error {
	patience := newPatience()
	for {
		if err := request(); !patience.pause(ctx, err) {
			return err
		}
	}
}

// patience is the retry state of one request.
type patience struct {
	began   time.Time
	next    time.Duration // the next backoff
	outages int
}

func newPatience() patience { return patience{began: time.Now(), next: pauseMin} }

// pause waits before the next attempt and returns true, or returns false if err must not be retried.
func (p *patience) pause(ctx context.Context, err error) (again bool) {
	if errors.Is(err, ErrUnavailable) {
		p.outages++
	} else if !errors.Is(err, ErrThrottled) {
		return false
	}
	if p.outages == outageAttempts || time.Since(p.began) > retryTimeout {
		return false
	}
	// The jitter keeps requests that were throttled together from retrying together.
	pause := p.next/2 + rand.N(p.next)
	p.next = min(2*p.next, pauseMax)
	return sleep.For(ctx, pause)
}
