package bench

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestWarmPages(t *testing.T) {
	w := NewWarmPages()
	defer w.Close()
	stopped := errors.New("stopped")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(stopped)
	if err := w.Hold(ctx, 2*warmChunk); !errors.Is(err, stopped) || w.held != 0 {
		t.Fatalf("a cancelled Hold returned %v and holds %d bytes, want %v and 0", err, w.held, stopped)
	}

	s := Settings{Rate: 1000, Batch: 1, Size: 8000, Duration: 500 * time.Millisecond, Warmup: 500 * time.Millisecond}
	const want = besideLog*8_000_000 + aheadBytes/2 // Released memory goes cold within two seconds.
	if bytes := warmBytes(s); bytes != want {
		t.Fatalf("%d bytes for a second at 8 MB/s, want %.0f", bytes, want)
	}
	s.Warmup = 0
	if warmBytes(s) != 0 {
		t.Fatalf("%d bytes for a part below shortPart, want 0", warmBytes(s))
	}

	if err := w.Hold(t.Context(), aheadBytes+2*warmChunk); err != nil {
		t.Fatal(err)
	}
	w.releasing.Wait() // It returns once everything is released.
	if w.held != 0 {
		t.Fatalf("%d bytes are held after the release has ended, want 0", w.held)
	}
}
