package rpc

import (
	"net"
	"strings"
	"testing"
)

func TestCallsGoAroundALostLink(t *testing.T) {
	f := func(name string, refuses bool) {
		t.Run(name, func(t *testing.T) {
			c := newTrio(t)
			deadEnd := must(net.Listen("tcp", "127.0.0.1:0"))
			defer deadEnd.Close()
			addresses := []string{c.nodes[0].address, deadEnd.Addr().String(), c.nodes[2].address}
			if refuses {
				addresses[1] = "127.0.0.1:0"
			}
			from := c.nodes[0]
			from.o.Address = func(id int32) string { return addresses[id] }
			c.nodes[1].echo(greet)
			for _, text := range []string{"short", strings.Repeat("long", 100_000)} {
				expect(t, <-from.call(greet, Node(1), text), text+" at 1 false", nil)
			}
			if dials := c.nodes[2].dials.Load(); dials != 1 {
				t.Errorf("the third node has dialed %d times, not once", dials)
			}
		})
	}
	f("silent", false)
	f("refusing", true)
}
