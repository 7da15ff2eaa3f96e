package peer

import (
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestDialNodeRefusesAnotherNode(t *testing.T) {
	n := start(t, "", Identity{NodeID: 2})
	if _, err := n.DialNode(t.Context(), 3, n.address, Raft); !errors.Is(err, ErrOtherNode) ||
		!strings.Contains(err.Error(), "node 2 answers") {
		t.Errorf("got %v, want %v that names node 2", err, ErrOtherNode)
	}
	must(n.DialNode(t.Context(), 2, n.address, Raft))
}

func TestSilenceEndsAReceive(t *testing.T) {
	c := selfLink(t, Raft)
	c.SetSilenceTimeout(10 * time.Millisecond)
	if _, err := c.Receive(nil); !os.IsTimeout(err) {
		t.Errorf("got %v, want a timeout", err)
	}
}

// linkEnds returns both ends of a link, for a long test: the kernel's clock cannot be replaced.
func linkEnds(t *testing.T) (near, far *Conn) {
	if testing.Short() {
		t.Skip("waits for timeouts of TCP")
	}
	t.Parallel()

	n := start(t, "", Identity{})
	accepted := make(chan *Conn)
	n.Handle(Raft, func(c *Conn) {
		accepted <- c
		<-t.Context().Done()
	})
	return must(n.Dial(t.Context(), n.address, Raft)), <-accepted
}

func TestLinkOutlivesAPeerThatStopsReading(t *testing.T) {
	near, far := linkEnds(t)
	sent := make(chan error, 1)
	go func() { sent <- near.Send(make([]byte, 64<<20)) }()
	select {
	case err := <-sent:
		t.Fatal("the send has ended:", err)
	case <-time.After(8 * time.Second):
	}
	must(far.Receive(nil))
	must(0, <-sent)
}

func TestLinkToADeadHostEnds(t *testing.T) {
	for name, bytes := range map[string]int{"idle": 0, "sending": 64 << 20} {
		t.Run(name, func(t *testing.T) {
			near, far := linkEnds(t)
			must(0, near.Send()) // acknowledges all, so far has nothing to retransmit
			must(far.Receive(nil))
			far.network.untrack(far) // or its own side would reset the link
			defer far.Close()
			control(far.socket.(*net.TCPConn), func(fd uintptr) {
				dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
				must(0, unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll))
				must(0, unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_KEEPALIVE, 0))
			})
			if bytes > 0 {
				near.Send(make([]byte, bytes))
			}
			if _, err := near.Receive(nil); !errors.Is(err, net.ErrClosed) {
				t.Error("it was left to the kernel's long timeout:", err)
			}
		})
	}
}
