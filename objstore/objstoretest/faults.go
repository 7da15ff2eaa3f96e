// Package objstoretest provides object stores for tests, and faults to inject into their requests.
//
// A fault is an objstore.Interceptor. Apply it with objstore.Intercept within a process, or with Bucket.SetFault for brokers.
package objstoretest

import (
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"millrace/internal/sleep"
	"millrace/objstore"
)

// Fail answers with one of objstore's errors, without sending the request.
func Fail(err error) objstore.Interceptor {
	return func(context.Context, objstore.Request, func() error) error { return err }
}

// Answer simulates a gateway in front of a Bucket that sends its own reply. With objstore.Intercept, it acts as an outage.
func Answer(status int, body string) objstore.Interceptor { return Fail(&answer{status, body}) }

type answer struct {
	status int
	body   string
}

func (a *answer) Error() string { return a.body }
func (a *answer) Unwrap() error { return objstore.ErrUnavailable }

// Down simulates an outage.
func Down() objstore.Interceptor { return Fail(objstore.ErrUnavailable) }

// NoBucket answers as a store does that has lost its bucket.
func NoBucket() objstore.Interceptor {
	return Answer(http.StatusNotFound, "<Error><Code>NoSuchBucket</Code></Error>")
}

// Delay delays each request by d.
func Delay(d time.Duration) objstore.Interceptor {
	return func(ctx context.Context, _ objstore.Request, send func() error) error {
		if !sleep.For(ctx, d) {
			return ctx.Err()
		}
		return send()
	}
}

// LoseReply lets the request take effect and reports a failure.
func LoseReply() objstore.Interceptor {
	return func(_ context.Context, _ objstore.Request, send func() error) error {
		_ = send()
		return objstore.ErrUnavailable
	}
}

// When applies a fault to the requests that match.
func When(match func(objstore.Request) bool, fault objstore.Interceptor) objstore.Interceptor {
	return func(ctx context.Context, r objstore.Request, send func() error) error {
		if match(r) {
			return fault(ctx, r, send)
		}
		return send()
	}
}

// Only applies a fault to some kinds of request.
func Only(fault objstore.Interceptor, ops ...objstore.Op) objstore.Interceptor {
	return When(func(r objstore.Request) bool { return slices.Contains(ops, r.Op) }, fault)
}

// Sometimes applies a fault to a random fraction of the requests, between 0 and 1.
func Sometimes(fraction float64, fault objstore.Interceptor) objstore.Interceptor {
	return When(func(objstore.Request) bool { return rand.Float64() < fraction }, fault)
}

// Chain applies several faults, the first outermost.
func Chain(faults ...objstore.Interceptor) objstore.Interceptor {
	return func(ctx context.Context, r objstore.Request, send func() error) error {
		if len(faults) == 0 {
			return send()
		}
		return faults[0](ctx, r, func() error { return Chain(faults[1:]...)(ctx, r, send) })
	}
}
