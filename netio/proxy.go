package netio

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/panjf2000/gnet/v2/pkg/netpoll"
)

// proxiedMin is how many connections may always wait for their PROXY header. More do while the server has room for them; after that,
// new ones stay in the kernel's backlog. None is closed to make room: some balancers send the header only with the client's first
// bytes, and a slow client that is dropped comes back.
const proxiedMin = 256

var (
	errProxyLate       = errors.New("the PROXY header did not arrive in time")
	errProxyUnexpected = errors.New("a PROXY header came from an address that is not listed")
)

// proxied holds the connections from proxies whose header is incomplete. They stay on loop 0 and are admitted only once,
// under the client's address. A partial header is left in the kernel.
type proxied struct {
	byFD map[int]*Conn
	ages ageList // ordered by accept time, linked through Conn.idle
}

func (n *Listener) expectsHeaderFrom(a netip.Addr) bool {
	return slices.ContainsFunc(n.Proxies, func(p netip.Prefix) bool { return p.Contains(a) })
}

// hasRoomForProxied reports whether another connection may wait for its header. Beyond proxiedMin, those that wait count as open
// connections, and take at most about half of the free ones. Like the functions below, it runs on loop 0.
func (l *Loop) hasRoomForProxied() bool {
	waiting := len(l.proxied.byFD)
	limits := l.server.limits
	return waiting < proxiedMin || waiting < limits.most()-limits.count()
}

// awaitHeader starts waiting for the PROXY header of a new connection.
func (l *Loop) awaitHeader(c *Conn) {
	if err := l.poller.AddRead(&netpoll.PollAttachment{FD: c.socket.fd}, true); err != nil {
		l.server.options.Logger.Warn("connection not registered", "error", err)
		c.socket.close()
		return
	}

	if l.proxied.byFD == nil {
		l.proxied.byFD = map[int]*Conn{}
	}
	l.proxied.byFD[c.socket.fd] = c
	if len(l.proxied.byFD) > proxiedMin {
		// The zero address is never refused, so this only counts the connection as open.
		l.server.limits.enter(netip.Addr{})
	}

	// A loop without connections does not sweep, so a sweep is scheduled for the header's timeout.
	l.proxied.ages.touch(&c.idle, c, l.now())
	l.timer.sweepBy(l.timer.period)
	l.readHeader(c)
}

// readHeader admits c if its header is complete, and closes it if the header is invalid or the peer has left. It leaves the bytes
// after the header unread. If the header names no client, c keeps the proxy's address. An admitted connection is taken off the
// poller, because the loop that gets it registers it anew.
func (l *Loop) readHeader(c *Conn) {
	shut := c.socket.shut() // Check before peeking, so that the peek sees all input of a closed peer.
	start, err := c.socket.peek(l.chunk[:proxyV2BytesMax])
	client, n, fault := parseProxyHeader(start)
	switch {
	case fault != nil:
		l.dropProxied(c, fault)
	case err != nil, n == 0 && shut:
		l.dropProxied(c, nil) // health checks end like this
	case n > 0:
		c.socket.sniffed = true // Otherwise readKernel would refuse the header as unexpected.
		if taken, _ := c.socket.readKernel(l.chunk[:n]); taken != n {
			l.dropProxied(c, nil)
			return
		}
		l.forgetProxied(c)
		_ = l.poller.Delete(c.socket.fd)     // it cannot fail for a descriptor that is registered
		c.socket = (socket{fd: c.socket.fd}) // The client's own first bytes are checked like any others.
		if client.IsValid() {
			c.address = client
		}
		l.server.admit(c)
	}
}

// forgetProxied undoes the bookkeeping of awaitHeader. The limits count how many wait beyond proxiedMin, not which ones.
func (l *Loop) forgetProxied(c *Conn) {
	if len(l.proxied.byFD) > proxiedMin {
		l.server.limits.leave(netip.Addr{})
	}
	delete(l.proxied.byFD, c.socket.fd)
	l.proxied.ages.remove(&c.idle)
}

// dropProxied closes a connection that was never admitted. A fault is counted and logged.
func (l *Loop) dropProxied(c *Conn, fault error) {
	if fault != nil {
		l.server.metrics.closed[CauseProxy].Add(1)
		l.logProxyFault(c, fault)
	}
	l.forgetProxied(c)
	c.socket.close()
}

func (l *Loop) sweepProxied(now time.Time) {
	timeout := l.server.options.HandshakeTimeout
	for c := l.proxied.ages.expired(now, timeout); c != nil; c = l.proxied.ages.expired(now, timeout) {
		l.dropProxied(c, errProxyLate)
	}
}

// refuseHeader closes a connection that sent an unexpected PROXY header. It runs on the connection's own loop.
func (c *Conn) refuseHeader() {
	c.loop.logProxyFault(c, errProxyUnexpected)
	c.loop.close(c, CauseProxy)
}

func (l *Loop) logProxyFault(c *Conn, fault error) {
	if l.server.proxyFailures.isNew(c.listener.Name+fault.Error(), l.now()) {
		l.server.options.Logger.Warn("PROXY protocol: connection closed", "err", fault, "listener", c.listener.Name,
			"remote", c.RemoteAddress(), "setting", c.listener.ProxiesSetting)
	}
}
