package netio

import (
	"context"
	"testing"
	"time"
)

func TestStopDoesNotWaitForPeerThatDoesNotRead(t *testing.T) {
	s := start(t, Options{DrainTimeout: time.Hour, SlowTimeout: time.Hour,
		Handler: &handler{onFrame: func(x *Exchange) { x.Reply(reply(x, make([]byte, 15<<20))) }}})
	send(t, dial(t, s), appendFrame(nil, []byte("x")))
	eventually(t, "paused", func() bool { return s.metrics.PausesOutbound.Load() == 1 })
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := s.Stop(ctx); err == nil || ctx.Err() != nil {
		t.Fatalf("Stop: %v, context: %v; want the peer cut off and reported", err, ctx.Err())
	}
	balanced(t, s)
}
