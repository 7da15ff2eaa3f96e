package netio

import (
	"bytes"
	"testing"
)

// OnHalfClose leaves waiting exchanges to the test.
func (h *handler) OnHalfClose(c *Conn) {
	if h.onHalfClose != nil {
		h.onHalfClose(c)
	}
}

// If a request closes the connection when its turn comes, the peer's EOF is never read.
func TestHandlerLearnsOfAHalfCloseThatIsNotRead(t *testing.T) {
	overBoth(t, testHandlerLearnsOfAHalfCloseThatIsNotRead)
}

func testHandlerLearnsOfAHalfCloseThatIsNotRead(t *testing.T, w protocol) {
	var first *Exchange
	s := w.start(t, Options{Handler: &handler{
		onFrame: func(x *Exchange) {
			if first != nil {
				x.Close("no more")
				return
			}
			x.Retain()
			first = x
		},
		onHalfClose: func(*Conn) { echo(first) },
	}, Loops: 1})
	c := dial(t, s)
	send(t, c, w.appendFrame(w.appendFrame(nil, []byte("one")), []byte("two")))
	must(t, c.CloseWrite())
	if got := w.receive(t, c); string(got) != "one" {
		t.Fatalf("got %q", got)
	}
	closedByPeer(t, c)
	eventually(t, "connection closed", func() bool { return s.metrics.ConnectionsOpen.Load() == 0 })
}

func TestHandlerLearnsOfAHalfClose(t *testing.T) { overBoth(t, testHandlerLearnsOfAHalfClose) }

func testHandlerLearnsOfAHalfClose(t *testing.T, w protocol) {
	var waiting []*Exchange
	told := 0
	s := w.start(t, Options{Handler: &handler{
		onFrame: func(x *Exchange) { x.Retain(); waiting = append(waiting, x) },
		onHalfClose: func(*Conn) {
			told++
			for _, x := range waiting {
				echo(x)
			}
			waiting = nil
		},
	}, Loops: 1})
	c := dial(t, s)
	send(t, c, w.appendFrame(w.appendFrame(nil, []byte("one")), []byte("two")))
	must(t, c.CloseWrite())
	for _, want := range []string{"one", "two"} {
		if got := w.receive(t, c); !bytes.Equal(got, []byte(want)) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	closedByPeer(t, c)
	eventually(t, "connection closed", func() bool { return s.metrics.ConnectionsOpen.Load() == 0 })
	if told != 1 {
		t.Fatalf("told %d times", told)
	}
}
