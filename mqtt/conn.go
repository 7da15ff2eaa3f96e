package mqtt

import (
	"math/rand/v2"
	"time"

	"millrace/meta/cluster"
	"millrace/mqtt/packet"
	"millrace/netio"
	"millrace/node/auth"
	"millrace/perf"
)

const (
	connectTimeout = 10 * time.Second // from the TCP connection to CONNECT, and again to CONNACK
	releaseTimeout = 10 * time.Second // how long a closed connection keeps its session for publishes in flight
	saveInterval   = time.Second      // of a session that has had deliveries
	idleInterval   = 5 * time.Minute  // of one whose positions only have moved

	// outputBytesMax is the unsent output of a connection at which deliveries wait. At four times as much, its
	// requests wait too.
	outputBytesMax = 256 << 10
	// allOutputBytesMax is the unsent output of all connections at which only small deliveries to idle sockets go on.
	allOutputBytesMax = 256 << 20
	smallBytes        = 1 << 10
)

type phase uint8

const (
	phaseNew       phase = iota // before CONNECT
	phaseAcquiring              // before CONNACK
	phaseServing
	phaseReleasing
)

// conn is a client's connection, and its session while it holds it. It outlives the socket until the session is released.
// Small fields stand together, since an idle client costs little more than this struct.
type conn struct {
	reader
	net      *netio.Conn
	token    uint64 // identifies the connection to the coordinator
	clientID string
	heard    netio.Instant // of the last packet, or of the close

	user   *auth.Session // nil without security
	rights *rights
	metering

	phase  phase
	closed bool
	fenced bool // its session may have moved on; see fencing

	// From CONNECT.
	version        packet.Version
	packetBytesMax uint32
	expiry         uint32 // seconds; 0: the session ends with the connection
	willDelay      uint32
	keepAlive      uint16
	window         uint16
	aliasesOutMax  uint16
	hasWill        bool
	bridge         bool

	// Inbound.
	settled   func() // runs once all earlier packets are answered
	answers   fifo[answer]
	aliasesIn map[uint16][]byte
	inbound
	ticket      uint32 // of the first answer
	swept       uint32 // the next ticket at the last sweep
	busy        bool   // a packet is being served, and the next must wait
	throttled   bool   // too many publishes are in flight
	interactive bool   // it has sent a PUBLISH or PUBREC; see coalesceAcks

	// Outbound.
	lastID     uint16
	idsWrapped bool // the next packet identifier may be in use
	loading    bool // the first delivery of the queue
	out        *perf.Buffer
	inflight   fifo[delivery]
	aliasesOut map[string]uint16
	strict     int // queued deliveries that QoS 0 messages may not overtake
	features

	// Saving. Output that rests on a change of the session waits until that is committed.
	calling       bool // an acquire or save is in flight
	gated         bool // out waits for the next save
	committing    bool // the save in flight was gated, so all output waits for it
	saveDue       bool
	changed       bool
	withheld      *perf.Buffer // waits for the save in flight
	savedAt       netio.Instant
	savedProgress int64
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
	if fault := c.dispatch(packet.Type(c.version, first), body); fault != packet.Success {
		c.end(fault)
	}
	c.pace()
	c.wake()
}

func (c *conn) dispatch(first byte, body []byte) packet.Reason {
	switch {
	case packet.Size(len(body)) > c.loop.server.config.PacketBytesMax:
		return packet.TooLarge
	case (first&0xF0 == packet.TypeConnect) != (c.phase == phaseNew):
		return packet.ProtocolError
	case c.phase == phaseNew:
		return c.onConnect(first, body)
	case first&0xF0 == packet.TypePublish:
		c.charge(cluster.ProducerByteRate, len(body), &c.overProducing)
		return c.onPublish(first, body)
	}
	switch first {
	case packet.TypePuback, packet.TypePubrec, packet.TypePubrel, packet.TypePubcomp:
		return c.onAck(first, body)
	case packet.TypeSubscribe, packet.TypeUnsubscribe:
		return c.onSubscribe(first, body)
	case packet.TypeDisconnect:
		return c.onDisconnect(body)
	case packet.TypePingreq:
		if len(body) == 0 {
			c.expect(answer{kind: packet.TypePingresp, ready: true})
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
func (c *conn) waitsForServer() bool { return c.busy || c.throttled || c.overProducing || c.fetching }

func (c *conn) pace() { c.net.Pause(c.waitsForServer() || size(c.out) > 4*outputBytesMax) }

func (c *conn) run() {
	c.answer(false)
	if c.phase == phaseServing && !c.closed {
		c.drain()
		c.catchUp()
		c.fetchRetained()
	}
	c.settleShares()
	if c.phase == phaseServing && !c.calling && (c.gated || c.saveDue) {
		c.save()
	}
	if c.closed {
		c.release()
		return
	}
	// One buffer at a time: otherwise a stalled socket would collect many that are nearly empty.
	if c.out != nil && !c.withholds() && c.net.OutboundBytes() == 0 {
		c.push(&c.out)
	}
	if f := c.settled; f != nil && c.answers.len() == 0 && !c.withholds() {
		c.settled = nil
		c.loop.later(func() {
			if !c.closed {
				f()
			}
		})
	}
	c.pace()
}

func size(b *perf.Buffer) int {
	if b == nil {
		return 0
	}
	return len(b.B)
}

// reserve returns the output with room for n more bytes. The caller appends to it and stores the result in c.out.B.
func (c *conn) reserve(n int) []byte {
	if old := c.out; old == nil || cap(old.B)-len(old.B) < n {
		c.out = c.loop.server.options.Pool.Get(max(size(old)+n, 2*size(old), min(8*size(old), 32<<10)))
		c.loop.bufferedBytes += cap(c.out.B)
		if old != nil {
			c.out.B = append(c.out.B, old.B...)
			c.detach(&old).Release()
		}
		c.wake()
	}
	return c.out.B
}

// fits reports whether a packet is within the client's Maximum Packet Size, if that is known yet.
func (c *conn) fits(b []byte) bool { return c.packetBytesMax == 0 || len(b) <= int(c.packetBytesMax) }

func (c *conn) write(b []byte) {
	if !c.closed && len(b) > 0 && c.fits(b) {
		out := c.reserve(len(b))
		c.out.B = append(out, b...)
	}
}

func (c *conn) writeAck(kind byte, id uint16, reason packet.Reason) {
	c.write(packet.AppendAck(make([]byte, 0, 5), c.version, kind, id, reason))
}

func (c *conn) detach(field **perf.Buffer) (b *perf.Buffer) {
	if b, *field = *field, nil; b != nil {
		c.loop.bufferedBytes -= cap(b.B)
	}
	return b
}

func (c *conn) push(field **perf.Buffer) {
	if b := c.detach(field); b != nil {
		c.net.Push(b)
	}
}

// hasRoom reports whether a delivery of about n bytes may be written.
func (c *conn) hasRoom(n int) bool {
	unsent := size(c.out) + size(c.withheld) + int(c.net.OutboundBytes())
	all := int64(c.loop.bufferedBytes*len(c.loop.server.loops)) + c.net.ServerOutboundBytes()
	return !c.overReading && unsent < outputBytesMax && (all < allOutputBytesMax || unsent+n <= smallBytes)
}

// gate holds the output back until the session, as it is now, is stored.
func (c *conn) gate() {
	c.gated = c.gated || c.expiry > 0
	c.wake()
}

func (c *conn) withholds() bool { return c.gated || c.committing }

// end closes the connection, telling the client the reason unless that is Success.
func (c *conn) end(reason packet.Reason) {
	if c.closed {
		return
	}
	if c.withholds() {
		c.detach(&c.withheld).Release()
		c.detach(&c.out).Release()
	}
	metrics := &c.loop.server.metrics
	if c.phase == phaseServing {
		metrics.clients.Add(-1)
	}
	if reason == packet.TooLarge && c.phase == phaseServing {
		c.explain(reason, nil)
	}
	if reason != packet.Success {
		metrics.disconnects[reason].Add(1)
		c.loop.server.options.Logger.Debug("MQTT client disconnected", "client_id", c.clientID, "remote", c.net.RemoteAddress(), "reason", reasonName(reason))
		if c.phase == phaseServing {
			c.write(packet.AppendDisconnect(nil, c.version, reason))
		} else if reason == packet.ShuttingDown || reason == packet.TakenOver {
			c.refuse(packet.Unavailable)
		} else {
			c.refuse(reason)
		}
	}
	c.push(&c.out)
	c.loop.now = time.Now()
	c.closed, c.heard = true, c.loop.instant()
	c.loop.releasing++
	c.net.Close("")
	c.wake()
}

func (c *conn) refuse(reason packet.Reason) {
	if c.version != 0 {
		c.write(packet.AppendConnack(nil, c.version, false, reason, nil))
	}
}

func (c *conn) sweep() {
	now := c.loop.now
	switch silent := c.heard.Age(now); {
	case c.closed:
		c.wake()
		return
	case c.phase < phaseServing:
		if silent > connectTimeout {
			c.end(packet.Unavailable)
		}
		return
	case c.net.WaitsForMemory():
		c.heard = c.loop.instant()
		c.loop.server.warn("large MQTT packets wait for memory that half-received ones hold; senders that stall are disconnected")
	case c.waitsForServer():
		c.heard = c.loop.instant()
	case c.keepAlive > 0 && silent > time.Duration(c.keepAlive)*1500*time.Millisecond:
		c.end(packet.KeepAliveTimeout)
	case silent > time.Second:
		c.answers.trim(16)
		c.inflight.trim(2)
		c.queue.trim(0)
	}
	c.answerPings()
	if age := c.savedAt.Age(now); c.expiry > 0 && (c.changed && age >= saveInterval || age >= idleInterval && c.progress() != c.savedProgress) {
		c.saveDue = true
	}
	if c.saveDue || c.queue.len() > 0 { // the queue may be waiting for other connections' output
		c.wake()
	}
}
