package netio

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestCoalescedInputArrivesBelowItsThreshold(t *testing.T) {
	var conn *Conn
	expectLowWater := func(want int) {
		if got, err := unix.GetsockoptInt(conn.socket.fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT); got != want {
			t.Errorf("low-water mark %d, want %d: %v", got, want, err)
		}
	}
	s := start(t, Options{Loops: 1, Handler: &handler{onFrame: func(x *Exchange) {
		conn = x.Conn
		conn.Coalesce(1000)
		expectLowWater(1000)
		echo(x)
	}}})
	c := dial(t, s)
	for _, text := range []string{"first", "second", "third"} {
		send(t, c, appendFrame(nil, []byte(text)))
		if got := receive(t, c); string(got) != text {
			t.Fatalf("%q instead of %q", got, text)
		}
	}
	onLoop(s, func() {
		conn.loop.EndCoalescing()
		expectLowWater(1)
	})
	send(t, c, appendFrame(nil, []byte("last")))
	must(t, c.CloseWrite())
	receive(t, c)
	eventually(t, "the close", func() bool { return s.metrics.ConnectionsOpen.Load() == 0 })
}
