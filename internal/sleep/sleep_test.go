package sleep

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestFor(t *testing.T) {
	f := func(d, timeout, wantSlept time.Duration, want bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			began := time.Now()
			if got := For(ctx, d); got != want || time.Since(began) != wantSlept {
				t.Errorf("For(%v) with a timeout of %v: got %v after %v, want %v after %v",
					d, timeout, got, time.Since(began), want, wantSlept)
			}
		})
	}
	f(time.Second, time.Hour, time.Second, true)
	f(time.Hour, time.Second, time.Second, false)
	f(-time.Second, time.Hour, 0, true)
	f(0, 0, 0, false)
}
