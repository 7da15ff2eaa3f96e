package rpc

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

const slowBytesPerSecond = 20_000

// slowDown puts a relay in front of a node. It buffers whatever is sent at once, and forwards it at slowBytesPerSecond.
func slowDown(t *testing.T, n *testNode) {
	listener, target := must(net.Listen("tcp", "127.0.0.1:0")), n.address
	t.Cleanup(func() { listener.Close() })
	n.address = listener.Addr().String()
	relay := func(to, from net.Conn) {
		defer to.Close()
		for {
			if _, err := io.CopyN(to, from, slowBytesPerSecond/20); err != nil {
				return
			}
			time.Sleep(time.Second / 20)
		}
	}
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far := must(net.Dial("tcp", target))
			go relay(far, near)
			go relay(near, far)
		}
	}()
}

func TestQueryOutlastsItsTimeoutsOnASlowLink(t *testing.T) {
	if testing.Short() {
		t.Skip("takes longer than the timeout of a link")
	}
	large := strings.Repeat("x", int(silenceTimeout.Seconds()+2)*slowBytesPerSecond)
	f := func(name, request, response string) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const query Query[string, string] = "text"
			c := newTrio(t)
			c.nodes[0].o.Timeout = 5 * time.Second
			slowDown(t, c.nodes[1])
			query.Answer(c.nodes[1].Endpoint, func(context.Context, string) (string, error) { return response, nil })
			if got, err := query.Ask(t.Context(), c.nodes[0].Endpoint, 1, request); err != nil || got != response {
				t.Errorf("got %d of %d bytes: %v", len(got), len(response), err)
			}
		})
	}
	f("request", large, "")
	f("response", "", large)
}

func TestQueryWithoutProgressTimesOut(t *testing.T) {
	const query Query[string, string] = "text"
	c := newTrio(t)
	c.nodes[0].o.Timeout = 50 * time.Millisecond
	query.Answer(c.nodes[1].Endpoint, func(ctx context.Context, _ string) (string, error) {
		<-ctx.Done()
		return "", nil
	})
	if _, err := query.Ask(t.Context(), c.nodes[0].Endpoint, 1, ""); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}
