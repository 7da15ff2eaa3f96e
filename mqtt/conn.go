package mqtt

import (
	"math/rand/v2"
	"time"

	"millrace/meta/cluster"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/mqtt/sys"
	"millrace/netio"
	"millrace/node/auth"
)

// conn joins a socket to a session.Client: packets go in as events, and its decisions become output, appends and calls to
// the coordinator. It outlives the socket until the session is released. An idle client costs little more than this struct.
type conn struct {
	reader
	features
	session  session.Client[delivery]
	net      *netio.Conn
	out      output
	token    uint64 // identifies the connection to the coordinator
	clientID string
	user     *auth.Session // nil without security
	rights   *rights
	meter    *meter             // nil until there is a quota
	deferred *deferral          // nil until a QoS 2 message waits for a save
	index    *subscriptionIndex // nil until there are many
	settled  func()             // runs once all earlier packets are answered

	heard netio.Instant // of the last packet, or of the close
	saved checkpoint

	closed      bool
	busy        bool // a packet is being served, and the next must wait
	loading     bool // the first delivery of the queue
	interactive bool // it has sent a PUBLISH or PUBREC; see coalesceAcks
}

func newConn(l *loop, n *netio.Conn) *conn {
	c := &conn{net: n, token: rand.Uint64() | 1, heard: netio.InstantOf(time.Now())}
	c.loop, c.sink, l.conns[c.token] = l, c, c
	return c
}

func (c *conn) onPacket(first byte, body []byte, now time.Time) {
	if c.closed {
		return
	}
	c.coalesceAcks(first, c.heard.Age(now))
	c.heard, c.loop.now = netio.InstantOf(now), now
	if fault := c.dispatch(packet.Type(c.session.Version, first), body); fault != packet.Success {
		c.end(fault)
	}
	c.pace()
	c.wake()
}

func (c *conn) dispatch(first byte, body []byte) packet.Reason {
	limits := &c.loop.limits
	switch isNew := c.session.Phase() == session.New; {
	case packet.Size(len(body)) > limits.PacketBytesMax:
		return packet.TooLarge
	case (first&0xF0 == packet.TypeConnect) != isNew:
		return packet.ProtocolError
	case isNew:
		return shakeHands(c, first, body)
	case first&0xF0 == packet.TypePublish:
		c.charge(cluster.ProducerByteRate, len(body))
		return c.onPublish(first, body)
	}
	switch first {
	case packet.TypePuback, packet.TypePubrec, packet.TypePubrel, packet.TypePubcomp:
		return c.onAck(first, body)
	case packet.TypeSubscribe, packet.TypeUnsubscribe:
		return c.onSubscribe(first, body)
	case packet.TypeDisconnect:
		fault := c.session.Disconnect(body, limits)
		if fault == packet.Success {
			c.whenSettled(func() { c.end(packet.Success) })
		}
		return fault
	case packet.TypePingreq:
		if len(body) == 0 {
			c.session.Ping()
			return packet.Success
		}
	case 0, packet.TypeConnack, packet.TypeSuback, packet.TypeUnsuback, packet.TypePingresp, packet.TypeAuth:
		return packet.ProtocolError
	}
	return packet.Malformed
}

// whenSettled stops reading, and runs f once all earlier packets are answered. f must lead to proceed or end.
func (c *conn) whenSettled(f func()) { c.busy, c.settled = true, f }

func (c *conn) proceed() {
	c.busy = false
	c.wake()
}

// waitsForServer reports whether the client's packets are unread through no fault of its own.
func (c *conn) waitsForServer() bool {
	return c.busy || c.session.Throttled() || c.meter.exceeds(cluster.ProducerByteRate) || c.fetching
}

func (c *conn) pace() { c.net.Pause(c.waitsForServer() || size(c.out.pending) > 4*outputBytesMax) }

func (c *conn) run() {
	c.answer(false)
	if c.session.Phase() == session.Serving && !c.closed {
		c.drain()
		c.catchUp()
		c.fetchRetained()
	}
	c.settleShares()
	if c.session.SaveIsDue() {
		c.save()
	}
	if c.closed {
		c.release()
		return
	}
	// One buffer at a time: otherwise a stalled socket would collect many that are nearly empty.
	if c.out.pending != nil && !c.session.Withholds() && c.net.OutboundBytes() == 0 {
		c.loop.push(c.net, &c.out.pending)
	}
	if f := c.settled; f != nil && c.session.Settled() && !c.session.Withholds() {
		c.settled = nil
		c.loop.later(func() {
			if !c.closed {
				f()
			}
		})
	}
	c.pace()
}

// write queues a packet, unless it is too large for the client.
func (c *conn) write(b []byte) {
	if !c.closed && len(b) > 0 && c.session.Fits(b) {
		out := c.out.reserve(&c.reader, len(b))
		out.B = append(out.B, b...)
		c.loop.statistics.counted[sys.PacketsSent]++
	}
}

// end closes the connection, telling the client the reason unless that is Success.
func (c *conn) end(reason packet.Reason) {
	if c.closed {
		return
	}
	l := c.loop
	if c.session.Withholds() {
		c.out.discard(l)
	}
	if c.session.Phase() == session.Serving {
		l.server.metrics.clients.Add(-1)
		if reason == packet.TooLarge {
			l.server.explain(c, reason, nil)
		}
	}
	if reason != packet.Success {
		l.server.metrics.disconnects[reason].Add(1)
		l.server.options.Logger.Debug("MQTT client disconnected", "client_id", c.clientID, "remote", c.net.RemoteAddress(), "reason", reasonName(reason))
	}
	c.write(c.session.Farewell(reason))
	l.push(c.net, &c.out.pending)
	l.now = time.Now()
	c.closed, c.heard = true, l.instant()
	l.releasing++
	c.net.Close("")
	c.wake()
}

func (c *conn) sweep() {
	l, serving := c.loop, c.session.Phase() == session.Serving
	switch silent := c.heard.Age(l.now); {
	case c.closed:
		c.wake()
		return
	case serving && c.net.WaitsForMemory():
		c.heard = l.instant()
		l.server.warn("large MQTT packets wait for memory that half-received ones hold; slow senders take turns, and those that stall are disconnected")
	case serving && c.waitsForServer():
		c.heard = l.instant()
	case c.session.Timeout(silent) != packet.Success:
		c.end(c.session.Timeout(silent))
	case silent > time.Second:
		c.session.Trim()
		c.queue.Trim(0)
	}
	if !serving {
		return
	}
	for range c.session.OverduePings() {
		c.write([]byte{packet.TypePingresp, 0})
	}
	c.session.Age(c.saved.at.Age(l.now), func() bool { return c.progress() != c.saved.progress })
	if c.session.SaveIsDue() || c.queue.Len() > 0 { // the queue may be waiting for other connections' output
		c.wake()
	}
}
