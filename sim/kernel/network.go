package kernel

import (
	"math/rand/v2"
	"net/netip"
	"time"
)

// retransmitAfter is the least retransmission timeout of Linux.
const retransmitAfter = 200 * time.Millisecond

type network struct {
	latency           time.Duration // the mean one-way delay between healthy hosts
	listeners         map[netip.AddrPort]*file
	names, wrongNames map[string]*Host
	cuts              map[route]*cut
	blocked           []func() // deliveries that wait for a route to open
}

// route is one direction between two hosts.
type route struct{ from, to netip.Addr }

// cut counts the faults that block a route. Faults may overlap.
type cut struct {
	since           time.Duration
	faults, rejects int
}

// Drop loses all packets from one host to another, until heal is called.
func Drop(from, to *Host) (heal func()) { return block(route{from.Addr, to.Addr}, 0) }

// Reject is like Drop, but the sender gets a reset for each packet, as from a firewall.
func Reject(from, to *Host) (heal func()) { return block(route{from.Addr, to.Addr}, 1) }

func block(r route, rejects int) (heal func()) {
	c := world.cuts[r]
	if c == nil {
		c = &cut{since: Now()}
		world.cuts[r] = c
	}
	c.faults++
	c.rejects += rejects
	return func() {
		c.faults--
		c.rejects -= rejects
		if c.faults == 0 {
			delete(world.cuts, r)
			retransmit()
		}
	}
}

func reaches(from, to *Host) bool { return !to.off && world.cuts[route{from.Addr, to.Addr}] == nil }

func rejects(from, to *Host) bool {
	c := world.cuts[route{from.Addr, to.Addr}]
	return c != nil && c.rejects > 0
}

// silence returns how long no packet has made the round trip from one host to another.
func silence(from, to *Host) (longest time.Duration) {
	if to.off {
		longest = Now() - to.offSince
	}
	for _, r := range []route{{from.Addr, to.Addr}, {to.Addr, from.Addr}} {
		if c := world.cuts[r]; c != nil {
			longest = max(longest, Now()-c.since)
		}
	}
	return longest
}

// retransmit tries all blocked deliveries again, each at its next timeout.
func retransmit() {
	for _, deliver := range world.blocked {
		schedule(Now()+rand.N(2*retransmitAfter), deliver)
	}
	world.blocked = nil
}

// arrival returns when a segment that is sent now arrives, if its route is open.
func arrival(from, to *Host, bytes int) time.Duration {
	at := Now()
	for _, h := range []*Host{from, to} {
		if h.Spared == from || h.Spared == to {
			continue
		}
		if h.BytesPerSecond > 0 {
			h.busyUntil = max(h.busyUntil, Now()) + time.Duration(bytes)*time.Second/time.Duration(h.BytesPerSecond)
			at = max(at, h.busyUntil)
		}
		at += h.Delay
		for timeout := retransmitAfter; h.Loss > 0 && rand.Float64() < h.Loss && timeout < 5*time.Second; timeout *= 2 {
			at += timeout
		}
	}
	if calm {
		return at + CalmDelayMax/5 + rand.N(CalmDelayMax*4/5)
	}
	return at + time.Duration((1+rand.ExpFloat64())*float64(world.latency/2))
}

// ResetConnections breaks one in so many of the host's connections.
func (h *Host) ResetConnections(oneIn int) {
	for _, s := range h.someSockets(oneIn) {
		s.receiveReset()
		s.send(segment{reset: true})
	}
}

// StallConnections holds back the input of one in so many of the host's connections for a while. A sender that gives up and
// connects again overtakes its own frames.
func (h *Host) StallConnections(oneIn int, d time.Duration) {
	for _, s := range h.someSockets(oneIn) {
		s.peer.stalledUntil = Now() + d
	}
}

// LoseConnections makes the connections to a port of the host go silent for good, as when its address has changed.
func (h *Host) LoseConnections(port uint16) {
	for _, s := range h.someSockets(1) {
		if s.local.Port() == port && s.lostAt == 0 {
			s.lostAt, s.peer.lostAt = Now(), Now()
		}
	}
}

// Connections counts the host's connections that have a port at either end.
func (h *Host) Connections(port uint16) (count int) {
	for _, s := range h.someSockets(1) {
		if s.local.Port() == port || s.remote.Port() == port {
			count++
		}
	}
	return count
}

func (h *Host) someSockets(oneIn int) (chosen []*socket) {
	for _, f := range world.files {
		if f != nil && f.socket != nil && f.owner.Host == h && rand.IntN(oneIn) == 0 {
			chosen = append(chosen, f.socket)
		}
	}
	return chosen
}
