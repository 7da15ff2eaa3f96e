package client

import (
	"time"

	"millrace/internal/fifo"
	"millrace/meta/cluster"
	"millrace/mqtt/fanout"
	"millrace/mqtt/metrics"
	"millrace/mqtt/packet"
	"millrace/mqtt/rights"
	"millrace/mqtt/session"
	"millrace/mqtt/sys"
	"millrace/netio"
	"millrace/node/auth"
)

// Conn joins a socket to a session.Client: packets go in as events, and its decisions become output, appends and calls to
// the coordinator. It outlives the socket until the session is released. An idle client costs little more than this
// struct, whose size a test pins.
type Conn struct {
	reader   fanout.Reader
	queue    fifo.Queue[delivery] // The deliveries that wait to be sent.
	session  session.Client[delivery]
	hub      *Hub
	net      *netio.Conn
	out      output
	token    uint64 // It identifies the connection to the coordinator.
	clientID string
	user     *auth.Session          // nil without security
	rights   *rights.Rights         // nil if no ACLs apply
	meter    *meter                 // nil until there is a quota
	deferred *deferral              // nil until a message waits for a save or for admission
	index    *subscriptionIndex     // nil until there are many subscriptions
	shares   []*fanout.Subscription // The shared subscriptions.
	settled  func()                 // It runs once all earlier packets are answered.

	heard netio.Instant // The time of the last packet, or of the close.
	saved checkpoint

	closed      bool
	busy        bool // A packet is being served, and the next must wait.
	checking    bool // Its password waits to be checked, which does not count against its timeout.
	loading     bool // The record of the first queued delivery is being fetched.
	fetching    bool // Retained messages are being fetched.
	foreign     bool // A web page of another origin has opened it; see OnUpgrade.
	interactive bool // The client has sent a PUBLISH or PUBREC; see coalesceAcks.

	// awaitedBytes is the room for which the first queued delivery waits, so that its record is not read again at each attempt.
	awaitedBytes uint16

	fetchSweeps uint8 // The sweeps that have found fetching set since nothing was owed; see pausesForRetained.

	// These tell the hot paths whether any subscription has No Local, or an identifier. They may stay true after the last
	// such subscription is gone.
	noLocal, hasIDs bool
}

// Info describes a connection for listings.
type Info struct {
	ClientID, User, Remote string
	Connected              bool
	Version                packet.Version
	LastSeen               time.Time // The time of the last packet, or of the close.
	Expiry                 uint32    // in seconds
}

// Info describes the connection.
func (c *Conn) Info() Info {
	return Info{
		ClientID: c.clientID, User: c.user.User(), Remote: c.net.RemoteAddress(), Connected: !c.closed,
		Version: c.session.Version, LastSeen: c.heard.Time(c.hub.loop.Now), Expiry: c.session.Expiry,
	}
}

// Wake makes the connection run at the end of this turn.
func (c *Conn) Wake() { c.reader.Wake() }

// OnPacket serves a packet that was received at now. first is its first byte, and body is only valid during the call.
func (c *Conn) OnPacket(first byte, body []byte, now time.Time) {
	if c.closed {
		return
	}
	c.coalesceAcks(first, c.heard.Age(now))
	c.heard, c.hub.loop.Now = netio.InstantOf(now), now
	if fault := c.dispatch(packet.Type(c.session.Version, first), body); fault != packet.Success {
		c.End(fault)
	}
	c.pace()
	c.Wake()
}

func (c *Conn) dispatch(first byte, body []byte) packet.Reason {
	limits := &c.hub.catalog.Limits
	switch isNew := c.session.Phase() == session.New; {
	case packet.Size(len(body)) > limits.PacketBytesMax:
		return packet.TooLarge
	case (first&0xF0 == packet.TypeConnect) != isNew:
		return packet.ProtocolError
	case isNew:
		return c.onConnect(first, body)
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
			c.whenSettled(func() { c.End(packet.Success) })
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

// whenSettled stops reading packets, and runs f once all earlier ones are answered. f must lead to proceed or End.
func (c *Conn) whenSettled(f func()) { c.busy, c.settled = true, f }

// proceed resumes reading packets.
func (c *Conn) proceed() {
	c.busy = false
	c.Wake()
}

// waitsForServer reports whether the server has stopped reading the client's packets for reasons of its own.
func (c *Conn) waitsForServer() bool {
	return c.busy || c.session.Throttled() || c.meter.exceeds(cluster.ProducerByteRate) || c.pausesForRetained()
}

// pace pauses or resumes reading from the socket.
func (c *Conn) pace() { c.net.Pause(c.waitsForServer() || c.outputFull()) }

func (c *Conn) outputFull() bool { return bufferLen(c.out.pending) > 4*outputBytesMax }

// transfers reports whether a client that cannot be heard has made progress since the last sweep: it is in the middle of a large
// packet, behind which its pings wait, or it takes output while its packets are not read.
func (c *Conn) transfers() bool {
	progress := int64(c.net.PartialBytes())
	if c.outputFull() {
		progress += c.net.TakenBytes()
	}
	if progress == 0 {
		delete(c.hub.transfers, c.token)
		return false
	}
	before := c.hub.transfers[c.token]
	c.hub.transfers[c.token] = progress
	return progress != before
}

// Run implements fanout.Sink.
func (c *Conn) Run() {
	c.answer(false)
	if c.session.Phase() == session.Serving && !c.closed {
		c.drain()
		c.reader.CatchUp()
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
	// Pass on one buffer at a time. Otherwise a stalled socket would collect many buffers that are nearly empty.
	if c.out.pending != nil && !c.session.Withholds() && c.net.OutboundBytes() == 0 {
		c.push(&c.out.pending)
	}
	if f := c.settled; f != nil && c.session.Settled() && !c.session.Withholds() {
		c.settled = nil
		c.hub.loop.Later(func() {
			if !c.closed {
				f()
			}
		})
	}
	c.pace()
}

// write queues a packet, unless it is too large for the client.
func (c *Conn) write(b []byte) {
	if !c.closed && len(b) > 0 && c.session.Fits(b) {
		out := c.reserve(len(b))
		out.B = append(out.B, b...)
		c.hub.statistics.counted[sys.PacketsSent]++
	}
}

// End closes the connection. It tells the client the reason, unless that is packet.Success.
func (c *Conn) End(reason packet.Reason) {
	if c.closed {
		return
	}
	l := c.hub.loop
	if awaitsConnect := c.session.Phase() == session.New && !c.busy; awaitsConnect {
		c.warnOfConnect(connectRules[reason])
	}
	if c.session.Withholds() {
		c.discardOutput()
	}
	if c.session.Phase() == session.Serving {
		l.Metrics.Clients.Add(-1)
		if reason == packet.TooLarge {
			c.explain(reason, nil)
		}
	}
	if reason == packet.KeepAliveTimeout || c.net.Broken() { // A host that has rebooted resets the connection at our next packet.
		c.session.Vanished(c.heard.Age(time.Now()))
	}
	if reason != packet.Success {
		l.Metrics.Disconnects[reason].Add(1)
		l.Logger.Debug("MQTT client disconnected",
			"client_id", c.clientID, "remote", c.net.RemoteAddress(), "reason", metrics.ReasonName(reason))
	}
	c.write(c.session.Farewell(reason))
	c.push(&c.out.pending)
	l.Now = time.Now()
	c.closed, c.heard = true, l.Instant()
	c.hub.releasing++
	c.net.Close("")
	c.Wake()
}

func (c *Conn) sweep() {
	l, serving := c.hub.loop, c.session.Phase() == session.Serving
	switch silent := c.heard.Age(l.Now); {
	case c.closed:
		c.Wake()
		return
	case serving && c.net.WaitsForMemory():
		c.heard = l.Instant()
		l.Warn("large MQTT packets wait for memory that half-received ones hold; " +
			"slow senders take turns, and those that stall are disconnected")
	case serving && (c.waitsForServer() || c.transfers()), c.checking, c.net.WaitsForTurn():
		c.heard = l.Instant()
	case c.session.Timeout(silent) != packet.Success:
		c.End(c.session.Timeout(silent))
	case silent > time.Second:
		c.session.Trim()
		c.queue.Trim(0)
	}
	if !serving {
		return
	}
	if c.pausesForRetained() {
		c.fetchSweeps++
		c.pace()
	}
	for range c.session.OverduePings() {
		c.write([]byte{packet.TypePingresp, 0})
	}
	c.session.Age(c.saved.at.Age(l.Now), func() bool { return c.reader.Progress() != c.saved.progress })
	if c.session.SaveIsDue() || c.queue.Len() > 0 { // The queue may be waiting for other connections' output to drain.
		c.Wake()
	}
}
