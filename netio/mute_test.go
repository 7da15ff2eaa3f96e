package netio

import (
	"net/netip"
	"testing"
	"time"
)

// onLoop runs f on the loop of the server, which has one.
func onLoop(s *Server, f func()) {
	done := make(chan struct{})
	s.loops[0].Post(taskFunc(func(*Loop) { f(); close(done) }))
	<-done
}

// TestMute checks that a muted connection's input stays in the kernel, except for a partial frame, while its replies are sent
// and other connections are served.
func TestMute(t *testing.T) {
	var muted *Conn
	frames := 0
	k := &heldExchanges{}
	s := start(t, Options{Loops: 1, Handler: &handler{onFrame: func(x *Exchange) {
		frames++
		if string(x.Frame) == "mute" {
			muted = x.Conn
			k.keep(x)
			x.Conn.Mute(time.Hour)
			return
		}
		echo(x)
	}}})
	c, other := dial(t, s), dial(t, s)
	begun := make([]byte, 100<<10)
	send(t, c, appendFrame(appendFrame(nil, []byte("mute")), begun)[:50<<10])
	eventually(t, "the frame that mutes", func() bool { return k.n.Load() == 1 })
	send(t, c, appendFrame(appendFrame(nil, []byte("mute")), begun)[50<<10:])
	send(t, c, appendFrame(nil, []byte("later")))
	var count int
	eventually(t, "the frame that had begun", func() bool { onLoop(s, func() { count = frames }); return count == 2 })
	k.finish(echo)
	receive(t, c)
	receive(t, c)
	for range 3 {
		send(t, other, appendFrame(nil, []byte("other")))
		receive(t, other)
	}
	onLoop(s, func() { count = frames })
	if count != 5 || s.metrics.ConnectionsMuted.Load() != 1 {
		t.Errorf("%d frames, %d connections muted", count, s.metrics.ConnectionsMuted.Load())
	}
	balanced(t, s)
	onLoop(s, func() {
		muted.throttledUntil = 0 // the hour is over
		s.loops[0].endThrottles(time.Now())
	})
	if b := receive(t, c); string(b) != "later" {
		t.Errorf("%q came", b)
	}
	send(t, c, appendFrame(nil, []byte("mute"))) // and its time is over by the clock
	eventually(t, "the frame that mutes again", func() bool { return k.n.Load() == 1+1 })
	onLoop(s, func() { muted.throttledUntil = InstantOf(time.Now().Add(50 * time.Millisecond)) })
	k.finish(echo)
	receive(t, c)
	send(t, c, appendFrame(nil, []byte("last")))
	receive(t, c)
	eventually(t, "nobody muted", func() bool { return s.metrics.ConnectionsMuted.Load() == 0 })
}

// TestMutedPeersMayLeave checks that a muted connection is closed when its peer closes.
func TestMutedPeersMayLeave(t *testing.T) {
	s := start(t, Options{Loops: 1, Handler: &handler{onOpen: func(c *Conn) { c.Mute(time.Hour) }}})
	c := dial(t, s)
	send(t, c, appendFrame(nil, []byte("hello")))
	eventually(t, "a muted connection", func() bool { return s.metrics.ConnectionsMuted.Load() == 1 })
	must(t, c.CloseWrite())
	if b := receive(t, c); string(b) != "hello" {
		t.Errorf("%q came", b)
	}
	closedByPeer(t, c)
	eventually(t, "nobody muted", func() bool { return s.metrics.ConnectionsMuted.Load() == 0 })
}

// TestRatesOfAddresses checks that connections over an address's rate are delayed and then refused, without delaying other
// addresses.
func TestRatesOfAddresses(t *testing.T) {
	s := start(t, Options{Loops: 1})
	s.LimitAddresses(1000, map[netip.Addr]int{netip.MustParseAddr("127.0.0.1"): 2})
	onLoop(s, func() {})
	began := time.Now()
	for range 3 {
		c := dial(t, s)
		send(t, c, appendFrame(nil, []byte("hello")))
		receive(t, c)
	}
	if took := time.Since(began); took < 400*time.Millisecond {
		t.Errorf("3 connections in %v at 2 a second", took)
	}
	for s.metrics.RefusedRate.Load() == 0 {
		dial(t, s)
	}
	if held := s.metrics.ConnectionsHeld.Load(); held < 10 {
		t.Errorf("%d were held before one was refused", held)
	}
	s.LimitAddresses(0, nil)
	onLoop(s, func() {})
	c := dial(t, s)
	send(t, c, appendFrame(nil, []byte("hello")))
	receive(t, c)
}

func TestAddressRatesAreBounded(t *testing.T) {
	r := addressRates{other: 1, buckets: map[netip.Addr]*bucket{}}
	a := netip.MustParseAddr("10.0.0.0")
	for range ratedAddressesMax + 1 {
		if hold, ok := r.take(a); hold != 0 || !ok {
			t.Fatalf("the first of %v: held %v, %v", a, hold, ok)
		}
		a = a.Next()
	}
	if len(r.buckets) > ratedAddressesMax {
		t.Errorf("%d addresses are remembered", len(r.buckets))
	}
	if hold, ok := r.take(a.Prev()); hold == 0 || !ok {
		t.Errorf("the second of the last: held %v, %v", hold, ok)
	}
}
