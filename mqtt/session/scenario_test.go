package session_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"millrace/mqtt/packet"
	. "millrace/mqtt/session"
)

// TestScenarios plays the files of testdata/client; -rewrite records their transcripts. A case has one command on each line:
//
//	reset [single] [sessions=N] [bytes=N] [receive=N] [inflight=N] [expiry=S] [keepalive=S]     a new cluster, with limits
//	connect CONN [id=] [v3] [clean] [node=0|1] [expiry=S] [keepalive=S] [window=N] [will=NAME] [delay=S]
//	subscribe CONN FILTER qos=
//	publish CONN NAME PAYLOAD [qos=] [id=] [expiry=S]
//	puback|pubrec|pubrel|pubcomp CONN id= [reason=]
//	ping CONN
//	disconnect CONN [reason=] [expiry=S]
//	close CONN             the client closes its socket
//	produce NAME PAYLOAD [qos=]     another client's message
//	hold [LANE...]         from now on the steps of these lanes wait, and all others go on
//	wait DURATION
//	crash [node=]          the node is killed and starts again
//	failover               another coordinator takes over
//	sessions               lists the coordinator's table
//
// The transcript has the packets that clients get, and what they and their wills add to the log.
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata/client", func(t *testing.T, path string) {
		var s scenario
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			first := d.Cmd
			for _, arg := range d.CmdArgs {
				first += " " + arg.String()
			}
			for line := range strings.Lines(first + "\n" + d.Input) {
				s.play(command{t, strings.Fields(line)})
				s.turn()
				s.settle(s.held...)
			}
			defer s.trace.Reset()
			return s.trace.String()
		})
	})
}

type scenario struct {
	*world
	named map[string]*conn
	held  []string
}

type command struct {
	t     *testing.T
	words []string
}

func (c command) has(flag string) bool { return slices.Contains(c.words[1:], flag) }

func (c command) text(key string) string {
	for _, word := range c.words {
		if value, ok := strings.CutPrefix(word, key+"="); ok {
			return value
		}
	}
	return ""
}

func (c command) number(key string, otherwise uint32) uint32 {
	if c.text(key) == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(c.text(key), 0, 32)
	if err != nil {
		c.t.Fatalf("%s: %v", c.words, err)
	}
	return uint32(n)
}

// property adds the argument key, if there is one.
func (c command) property(list packet.Properties, key string, id byte) packet.Properties {
	if c.text(key) == "" {
		return list
	}
	return list.WithNumber(id, c.number(key, 0))
}

func (s *scenario) play(c command) {
	switch c.words[0] {
	case "reset":
		s.reset(c)
	case "connect":
		s.connect(c)
	case "produce":
		s.produce(message{name: c.words[1], payload: c.words[2], qos: byte(c.number("qos", 2))})
	case "hold":
		s.held = c.words[1:]
	case "wait":
		d, err := time.ParseDuration(c.words[1])
		if err != nil {
			c.t.Fatal(err)
		}
		for ; d > 0; d -= 500 * time.Millisecond {
			s.tick(min(d, 500*time.Millisecond))
			s.settle(s.held...)
		}
	case "crash":
		s.crash(int32(c.number("node", 0)))
	case "failover":
		s.elect()
	case "sessions":
		s.listSessions()
	default:
		conn := s.named[c.words[1]]
		conn.input(func() packet.Reason { return serve(conn, c) })
	}
}

func (s *scenario) reset(c command) {
	*s = scenario{world: newWorld(!c.has("single")), named: map[string]*conn{}}
	l := &s.limits
	l.SessionsMax, s.bytesMax = int(c.number("sessions", 100)), int(c.number("bytes", 1<<20))
	l.ReceiveMax, l.InflightMax = uint16(c.number("receive", 1000)), uint16(c.number("inflight", 1024))
	l.SessionExpiryMax, l.KeepAliveMax = c.number("expiry", NeverExpires), uint16(c.number("keepalive", 65535))
	s.tracing = true
	s.elect()
}

func (s *scenario) connect(c command) {
	name := c.words[1]
	p := packet.Connect{
		Version: packet.V5, ClientID: []byte(cmp.Or(c.text("id"), name)),
		CleanStart: c.has("clean"), KeepAlive: uint16(c.number("keepalive", 0)),
	}
	p.Properties = c.property(c.property(nil, "expiry", packet.SessionExpiry), "window", packet.ReceiveMaximum)
	if c.has("v3") {
		p.Version = packet.V311
	}
	if will := c.text("will"); will != "" {
		p.Will = &packet.Publish{Name: []byte(will), Payload: []byte("will-of-" + name)}
		p.Will.Properties = c.property(nil, "delay", packet.WillDelay)
	}
	conn := s.dial(name, int32(c.number("node", 0)))
	s.named[name] = conn
	conn.input(func() packet.Reason { return conn.onConnect(p) })
}

var ackKinds = map[string]byte{
	"puback": packet.TypePuback, "pubrec": packet.TypePubrec, "pubrel": packet.TypePubrel, "pubcomp": packet.TypePubcomp,
}

// serve plays a command that is a packet.
func serve(conn *conn, c command) packet.Reason {
	id, qos, reason := uint16(c.number("id", 0)), byte(c.number("qos", 0)), byte(c.number("reason", 0))
	switch verb := c.words[0]; verb {
	case "subscribe":
		return conn.onSubscribe(c.words[2], qos)
	case "publish":
		return conn.onPublish(&packet.Publish{Name: []byte(c.words[2]), Payload: []byte(c.words[3]), QoS: qos, ID: id,
			Properties: c.property(nil, "expiry", packet.MessageExpiry)})
	case "ping":
		conn.Ping()
	case "close":
		conn.end(packet.Success)
	case "disconnect":
		if conn.Version < packet.V5 {
			return conn.onDisconnect(nil)
		}
		properties := c.property(nil, "expiry", packet.SessionExpiry)
		return conn.onDisconnect(append([]byte{reason, byte(len(properties))}, properties...))
	default:
		if ackKinds[verb] == 0 {
			c.t.Fatalf("unknown command %q", verb)
		}
		return conn.onAck(ackKinds[verb], id, packet.Reason(reason))
	}
	return packet.Success
}

func (s *scenario) listSessions() {
	lines := map[string]string{}
	s.registry.Each(0, func(id []byte, r Record) {
		line := "offline"
		for name, c := range s.named {
			if c.token == r.Token {
				line = "held by " + name
			}
		}
		if r.EndsAt() != Never {
			line += fmt.Sprintf(", ends in %v", -s.since(r.EndsAt()))
		}
		if r.Token == 0 && len(r.Will) > 0 {
			line += fmt.Sprintf(", will in %v", -s.since(r.DueAt()))
		}
		if _, logged := s.logs.Session(string(id)); !logged {
			line += ", not in the log"
		}
		lines[string(id)] = line
	})
	if len(lines) == 0 {
		s.note("no sessions")
	}
	for _, id := range slices.Sorted(maps.Keys(lines)) {
		s.note("session %s: %s", id, lines[id])
	}
}
