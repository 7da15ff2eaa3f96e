package checker

import (
	"bufio"
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/mqtt/packet"
	"millrace/test/brokertest"
	"millrace/test/lab"
)

// mqttSession is a client with a persistent session that reconnects to a random node.
type mqttSession struct {
	load    *MQTTLoad
	name    string
	version packet.Version
	qos     byte
	// A roaming client drops its connection at random, sleeps, and gives up on a silent node. The others stay until they
	// are disconnected, so that a reconnect cannot hide a stall.
	roams bool

	established bool
	out         []byte
}

// run passes each packet, beginning with a successful CONNACK, to handle, and sends whatever handle appends to s.out.
func (s *mqttSession) run(ctx context.Context, handle func(brokertest.MQTTPacket)) {
	failures := 0
	lab.RepeatUntilDone(ctx, &s.load.running, 50*time.Millisecond, func() {
		c, err := net.Dial("tcp", MQTTAddr(s.load.Lab.Nodes[rand.IntN(len(s.load.Lab.Nodes))]))
		if err != nil {
			return
		}
		defer context.AfterFunc(ctx, func() { c.Close() })()
		failures++
		if s.serve(c, time.Duration(failures)*time.Second/2, handle) > 1 {
			failures = 0
		}
		c.Close()
		if s.roams && rand.IntN(4) == 0 {
			time.Sleep(rand.N(time.Second / 2))
		}
	})
}

func (s *mqttSession) serve(c net.Conn, patience time.Duration, handle func(brokertest.MQTTPacket)) (packets int) {
	s.out = brokertest.MQTTConnect(packet.Connect{Version: s.version, ClientID: []byte(s.name),
		Properties: packet.Properties{}.WithNumber(packet.SessionExpiry, 86400).WithNumber(packet.ReceiveMaximum, 100+rand.Uint32N(400))})
	for in, leave := bufio.NewReader(c), time.Now().Add(rand.N(4*patience)); !s.roams || time.Now().Before(leave); packets++ {
		if s.roams {
			c.SetDeadline(time.Now().Add(patience))
		}
		if in.Buffered() == 0 && len(s.out) > 0 {
			c.Write(s.out) // an error shows in the next read
			s.out = s.out[:0]
		}
		p, err := brokertest.ReadMQTT(in, s.version)
		switch {
		case err != nil, p.First == packet.TypeConnack && p.Body[1] != 0:
			return packets
		case p.First == packet.TypeDisconnect:
			if r := packet.Reason(p.Body[0]); r != packet.ShuttingDown && r != packet.TakenOver && r != packet.Unavailable {
				s.load.Report("disconnected", "%s got %s", s.name, p)
			}
			return packets
		case p.First == packet.TypeConnack:
			if s.established && p.Body[0] == 0 {
				s.load.Report("session lost", "%s at %s", s.name, c.RemoteAddr())
			}
			s.established = true
		case p.First >= packet.TypePuback && p.First <= packet.TypePubcomp:
			var reason packet.Reason
			p.ID, reason, _ = packet.ParseAck(s.version, p.First, p.Body)
			if reason >= packet.Unspecified && p.First < packet.TypePubrel {
				s.load.Report("refused", "%s got %s", s.name, p)
			}
		}
		handle(p)
	}
	return packets
}

func (s *mqttSession) ack(kind byte, id uint16) {
	s.out = packet.AppendAck(s.out, s.version, kind, id, packet.Success)
}

// mqttWindow is how many messages a publisher has in flight.
const mqttWindow = 8

// mqttPublisher repeats each message until it is acknowledged. It reuses packet identifiers as early as it may.
type mqttPublisher struct {
	mqttSession
	*MQTTSource
	inflight []mqttFlight
}

type mqttFlight struct {
	packet.Publish
	released bool
}

func (s *mqttPublisher) find(id uint16) int {
	return slices.IndexFunc(s.inflight, func(f mqttFlight) bool { return f.ID == id })
}

func (s *mqttPublisher) handle(p brokertest.MQTTPacket) {
	switch i := s.find(p.ID); {
	case p.First == packet.TypeConnack:
		for _, f := range s.inflight {
			f.Duplicate = true
			if f.released {
				s.ack(packet.TypePubrel, f.ID)
			} else {
				s.out = f.Append(s.out, s.version)
			}
		}
	case i < 0 || s.inflight[i].released != (p.First == packet.TypePubcomp):
		s.load.Report("stray packet", "%s got %s", s.name, p)
	case p.First == packet.TypePubrec:
		s.inflight[i].released = true
		s.ack(packet.TypePubrel, p.ID)
	default:
		s.inflight = slices.Delete(s.inflight, i, i+1)
		s.acked.Add(1)
	}
	for id := uint16(1); id <= mqttWindow; id++ {
		if s.find(id) < 0 {
			if m, ok := s.next(); ok {
				m.QoS, m.ID = s.qos, id
				s.inflight, s.out = append(s.inflight, mqttFlight{Publish: m}), m.Append(s.out, s.version)
			}
		}
	}
}

type mqttSubscriber struct {
	mqttSession
	filter     string
	inbox      *mqttInbox
	subscribed atomic.Bool
	unreleased map[uint16]bool
}

func (s *mqttSubscriber) handle(p brokertest.MQTTPacket) {
	switch {
	case p.First == packet.TypeConnack && !s.subscribed.Load():
		s.out = append(s.out, brokertest.MQTTSubscribe(s.version, s.filter, packet.Options(s.qos))...)
	case p.First == packet.TypeSuback:
		s.subscribed.Store(true)
	case p.First == packet.TypePubrel:
		delete(s.unreleased, p.ID)
		s.ack(packet.TypePubcomp, p.ID)
	case p.QoS == 1:
		s.inbox.add(s.load.decode(p.Payload))
		s.ack(packet.TypePuback, p.ID)
	case p.QoS == 2:
		if !s.unreleased[p.ID] {
			s.inbox.add(s.load.decode(p.Payload))
		}
		s.unreleased[p.ID] = true
		s.ack(packet.TypePubrec, p.ID)
	}
}

// mqttInbox is what a subscriber, a shared group or a Kafka consumer has received.
type mqttInbox struct {
	name          string
	ordered, once bool // the guarantees to check

	mu     sync.Mutex
	firsts []RecordID // in order of first arrival
	counts map[RecordID]int
}

func (in *mqttInbox) add(id RecordID) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.counts[id]++
	if in.counts[id] == 1 {
		in.firsts = append(in.firsts, id)
	}
}

func (in *mqttInbox) distinct() int {
	in.mu.Lock()
	defer in.mu.Unlock()
	return len(in.firsts)
}
