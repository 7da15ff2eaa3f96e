// Package sleep provides a sleep that a context can interrupt.
package sleep

import (
	"context"
	"time"
)

// For blocks until d has passed or ctx is done, and reports whether ctx is still live. It never reports true for a context
// that is done, even if d is zero, so a retry loop needs no check of its own.
func For(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
