package session_test

import (
	"fmt"
	"slices"

	"millrace/mqtt/packet"
	. "millrace/mqtt/session"
)

// device is a client that follows the specification, and checks what the broker promises it.
type device struct {
	sim     *simulation
	connect packet.Connect
	expiry  uint32 // seconds, like delay
	delay   uint32
	window  int
	qos     byte // of its subscription

	conn      *conn // nil: it has none, or has given up on it
	connected bool
	away      int     // How many of its turns it stays offline.
	served    []*conn // in the order of their CONNACKs
	unacked   map[uint16]bool

	deviceSession
}

// deviceSession is what a device keeps for as long as the broker keeps its session.
type deviceSession struct {
	number   uint64
	lastID   uint16
	outgoing []*outgoing
	held     map[uint16]bool // identifiers of QoS 2 deliveries until PUBREL
	from     int             // where its subscription begins; -1: it has none for sure
	checked  int             // The offset up to which checkDelivered has looked.
	got      map[int]bool    // by offset
	newest   map[string]int  // the highest offset of each name, and under "" of all with QoS 1 or 2
}

type outgoing struct {
	packet.Publish
	released bool
}

func newDevice(s *simulation, id string) *device {
	rng := s.rng
	d := &device{sim: s, window: int(s.limits.InflightMax), qos: byte(1 + rng.IntN(2)), connect: packet.Connect{
		Version: packet.V311 + packet.Version(rng.IntN(2)), ClientID: []byte(id),
		CleanStart: rng.IntN(4) == 0, KeepAlive: uint16(20 * rng.IntN(2)),
	}}
	if d.connect.Version == packet.V5 {
		d.expiry, d.delay, d.window = []uint32{0, 30, 3600, 3600}[rng.IntN(4)], uint32(15*rng.IntN(2)), 1+rng.IntN(4)
		d.connect.Properties = d.connect.Properties.WithNumber(packet.SessionExpiry, d.expiry)
		d.connect.Properties = d.connect.Properties.WithNumber(packet.ReceiveMaximum, uint32(d.window))
	} else if !d.connect.CleanStart {
		d.expiry = NeverExpires
	}
	return d
}

func (d *device) String() string { return string(d.connect.ClientID) }

// dial gives up the present connection without closing it, as a device does that has lost its network.
func (d *device) dial() {
	s, p := d.sim, d.connect
	node := int32(0)
	if s.clustered {
		node = s.rng.Int32N(2)
	}
	c := s.dial(fmt.Sprintf("%s/%d", d, s.tokens+1), node)
	s.note("%s connects to node %d", c.name, node)
	d.conn, d.connected, d.unacked = c, false, map[uint16]bool{}
	if s.rng.IntN(4) > 0 {
		p.Will = &packet.Publish{Name: []byte("will"), Payload: []byte(c.name)}
		p.Will.Properties = p.Will.Properties.WithNumber(packet.WillDelay, d.delay)
	}
	s.attempts[c.name] = &attempt{device: d, conn: c, hasWill: p.Will != nil}
	c.receive = func(p wire) {
		if d.conn == c {
			d.receive(p)
		}
	}
	c.input(func() packet.Reason { return c.onConnect(p) })
}

// hangUp closes the socket. The last packets may be lost.
func (d *device) hangUp(lose bool) {
	c, losing := d.conn, false
	d.sim.note("%s hangs up", c.name)
	d.sim.remove(func(s step) bool {
		mine := s.conn == c && s.lane == laneInput
		losing = losing || mine && lose && d.sim.rng.IntN(3) == 0
		return mine && losing
	})
	d.conn, d.connected = nil, false
	c.input(func() packet.Reason {
		c.end(packet.Success)
		return packet.Success
	})
}

func (d *device) disconnect() {
	c, a := d.conn, d.sim.attempts[d.conn.name]
	d.sim.note("%s -> DISCONNECT", c.name)
	d.conn, d.connected = nil, false
	c.input(func() packet.Reason {
		a.disconnected = true
		return c.onDisconnect(nil)
	})
}

func (d *device) ping() {
	c := d.conn
	c.input(func() packet.Reason {
		c.Ping()
		return packet.Success
	})
}

// publish uses few identifiers, so that they come round.
func (d *device) publish() {
	s := d.sim
	p := packet.Publish{Name: fmt.Appendf(nil, "t/%d", s.rng.IntN(3)), QoS: byte(s.rng.IntN(3))}
	if p.QoS > 0 {
		p.ID = d.lastID%4 + 1
		if d.find(p.ID) >= 0 {
			return
		}
		d.lastID = p.ID
	}
	p.Payload = fmt.Appendf(nil, "m%d", len(s.sent))
	s.sent[string(p.Payload)] = &sentMessage{serial: len(s.sent), session: d.number}
	m := &outgoing{Publish: p}
	if p.QoS > 0 {
		d.outgoing = append(d.outgoing, m)
	}
	d.transmit(m)
}

func (d *device) find(id uint16) int {
	return slices.IndexFunc(d.outgoing, func(m *outgoing) bool { return m.ID == id })
}

func (d *device) transmit(m *outgoing) {
	if c := d.conn; m.released {
		d.ack(packet.TypePubrel, m.ID)
	} else {
		d.sim.note("%s -> PUBLISH %s %s qos=%d id=%d", c.name, m.Name, m.Payload, m.QoS, m.ID)
		c.input(func() packet.Reason { return c.onPublish(&m.Publish) })
	}
}

func (d *device) ack(kind byte, id uint16) {
	c := d.conn
	d.sim.note("%s -> %v", c.name, wire{kind: kind, id: id})
	c.input(func() packet.Reason { return c.onAck(kind, id, packet.Success) })
}

func (d *device) receive(p wire) {
	s := d.sim
	s.require(p.reason != packet.ProtocolError && p.reason != packet.ReceiveMaxExceeded, "a correct client is not blamed: %s", d)
	switch p.kind {
	case 0:
		d.conn, d.connected = nil, false
	case packet.TypeConnack:
		if p.reason == packet.Success {
			d.onConnack(p)
		}
	case packet.TypeSuback:
		d.from = p.offset
	case packet.TypePublish:
		d.onPublish(p)
	case packet.TypePubrel:
		delete(d.held, p.id)
		delete(d.unacked, p.id)
		d.ack(packet.TypePubcomp, p.id)
	case packet.TypePuback, packet.TypePubrec, packet.TypePubcomp:
		i := d.find(p.id)
		s.require(i >= 0, "only what was sent is answered: %s", d)
		m := d.outgoing[i]
		s.require(s.sent[string(m.Payload)].stored > 0, "an acknowledged message is in the log: %s", m.Payload)
		if p.kind == packet.TypePubrec {
			m.released = true
			d.transmit(m)
		} else {
			d.outgoing = slices.Delete(d.outgoing, i, i+1)
		}
	}
}

func (d *device) onConnack(p wire) {
	s, c := d.sim, d.conn
	keeps := !d.connect.CleanStart && d.expiry > 0
	s.require(keeps || !p.present, "a clean session is not resumed: %s", d)
	if p.number == d.number {
		s.require(p.present, "a resumed session is reported: %s", d)
	} else {
		if i := slices.IndexFunc(d.served, func(c *conn) bool { return c.number == d.number }); i >= 0 && keeps && !s.abandoned[d.number] {
			for _, earlier := range d.served[i:] {
				expired := s.now-earlier.heard >= 1000*int64(d.expiry)
				s.require(earlier.number != d.number || expired, "a session lasts for its expiry: %s", d)
			}
		}
		d.deviceSession = deviceSession{number: p.number, from: -1, held: map[uint16]bool{}, got: map[int]bool{}, newest: map[string]int{}}
	}
	d.connected = true
	for _, m := range d.outgoing {
		d.transmit(m)
	}
	if d.from < 0 {
		c.input(func() packet.Reason { return c.onSubscribe("t/#", d.qos) })
	}
}

func (d *device) onPublish(p wire) {
	s := d.sim
	if p.qos > 0 {
		s.require(!d.unacked[p.id], "an identifier in flight is not reused: %s, %d", d, p.id)
		d.ack([]byte{1: packet.TypePuback, packet.TypePubrec}[p.qos], p.id)
	}
	if p.qos == 2 {
		d.unacked[p.id] = true
		if d.held[p.id] {
			s.require(d.got[p.offset], "a held identifier is not given to another message: %s, %d", d, p.id)
			return
		}
		d.held[p.id] = true
	}
	if d.got[p.offset] {
		s.require(p.qos == 1, "only QoS 1 is delivered twice: %s, %s", d, p.payload)
		return
	}
	s.require(p.offset >= d.newest[p.name], "the messages of a name keep their order: %s, %s", d, p.payload)
	d.got[p.offset], d.newest[p.name] = true, p.offset
	if p.qos > 0 {
		s.require(p.offset >= d.newest[""], "QoS 1 and 2 keep their order: %s, %s", d, p.payload)
		d.newest[""] = p.offset
		s.checkDelivered(d, p.offset)
	}
}
