//go:build sim

package scenario

import (
	"math/rand/v2"
	"time"

	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// route is one direction between two hosts.
type route [2]*kernel.Host

// block applies kernel.Drop or kernel.Reject to routes.
func block(how func(from, to *kernel.Host) func(), routes ...route) (heal func()) {
	var heals []func()
	for _, r := range routes {
		heals = append(heals, how(r[0], r[1]))
	}
	return func() {
		for _, heal := range heals {
			heal()
		}
	}
}

// routes returns those from a node to others, and those back.
func routes(n *bt.Node, others ...*bt.Node) (out, in []route) {
	for _, other := range others {
		out, in = append(out, route{n.Host(), other.Host()}), append(in, route{other.Host(), n.Host()})
	}
	return out, in
}

// isolate separates a node from others in both directions. Clients still reach it.
func isolate(n *bt.Node, others ...*bt.Node) (heal func()) {
	out, in := routes(n, others...)
	return block(kernel.Drop, append(out, in...)...)
}

func (s *simulation) networkFaults() []fault {
	return []fault{
		{"cut off", needsPeers, func(n *bt.Node) func() { return isolate(n, s.Others(n)...) }},
		{"cut one link", needsPeers, func(n *bt.Node) func() { return isolate(n, bt.Pick(s.Others(n)...)) }},
		{"cut one way", needsPeers, func(n *bt.Node) func() { return block(kernel.Drop, bt.Pick(routes(n, s.Others(n)...))...) }},
		{"cut from clients", 0, func(n *bt.Node) func() {
			return block(kernel.Drop, bt.Pick(route{n.Host(), s.run.Clients}, route{s.run.Clients, n.Host()}))
		}},
		{"reject", needsPeers, func(n *bt.Node) func() {
			s.Unaware.Store(n, true)
			_, in := routes(n, bt.Pick(s.Others(n), []*bt.Node{bt.Pick(s.Others(n)...)})...)
			return block(kernel.Reject, in...)
		}},
		{"resets", 0, func(n *bt.Node) func() {
			n.Host().ResetConnections(bt.Pick(1, 2, 10))
			return func() {}
		}},
		{"late frames", 0, func(n *bt.Node) func() {
			delay := rand.N(2 * lab.BeyondSession)
			n.Host().StallConnections(bt.Pick(2, 4, 10), delay)
			s.framesDue = max(s.framesDue, kernel.Now()+delay)
			return func() {}
		}},
		{"lossy link", 0, func(n *bt.Node) func() {
			n.Host().Loss = 0.05 + 0.3*rand.Float64()
			return func() { n.Host().Loss = 0 }
		}},
		{"slow link", 0, func(n *bt.Node) func() {
			h := n.Host()
			h.Delay, h.BytesPerSecond = bt.Pick[time.Duration](0, 10, 50, 200)*time.Millisecond, 16<<10<<rand.IntN(5)
			return func() { h.Delay, h.BytesPerSecond = 0, 0 }
		}},
	}
}
