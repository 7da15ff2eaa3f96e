package brokertest

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"millrace/mqtt/packet"
)

// MQTTAddr waits for the broker to log a listener with a scheme, and returns the address of the last one.
func (b *Broker) MQTTAddr(t testing.TB, scheme string) (addr string) {
	t.Helper()
	line := regexp.MustCompile(`serving MQTT.*\b` + scheme + `://([0-9.:]+)`)
	Eventually(t, "an MQTT listener is logged", func() bool {
		log := b.Log()
		for _, m := range line.FindAllStringSubmatch(log[max(strings.LastIndex(log, "broker starting"), 0):], -1) {
			addr = m[1]
		}
		return addr != ""
	})
	return addr
}

// MQTT is a client that sends only the packets that the test asks for. Any error fails the test.
type MQTT struct {
	net.Conn
	Version packet.Version
	t       testing.TB
	in      *bufio.Reader
}

// MQTTPacket is a packet from the broker.
type MQTTPacket struct {
	First byte // the packet's first byte, or 0 if the connection is closed
	Body  []byte
	packet.Publish
}

// String returns "closed", the first byte and the body in hexadecimal, or for a PUBLISH a line such as
// "a/b payload q1 retain dup user=value 0b:7".
func (p MQTTPacket) String() string {
	if p.First == 0 {
		return "closed"
	} else if p.First&0xF0 != packet.TypePublish {
		return strings.TrimSpace(fmt.Sprintf("%02x %x", p.First, p.Body))
	}
	s := fmt.Sprintf("%s %s q%d", p.Name, p.Payload, p.QoS)
	if p.Retain {
		s += " retain"
	}
	if p.Duplicate {
		s += " dup"
	}
	for e := new(packet.Property); p.Properties.Next(e); {
		if e.ID == packet.UserProperty {
			s += fmt.Sprintf(" %s=%s", e.Name, e.Value)
		} else {
			s += fmt.Sprintf(" %02x:%s", e.ID, cmp.Or(string(e.Value), fmt.Sprint(e.Number)))
		}
	}
	return s
}

// DialMQTT opens a connection that is closed when the test ends, and sends nothing.
func DialMQTT(t testing.TB, addr string, v packet.Version) *MQTT {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return NewMQTT(t, c, v)
}

// NewMQTT is DialMQTT on an open connection.
func NewMQTT(t testing.TB, c net.Conn, v packet.Version) *MQTT {
	t.Cleanup(func() { c.Close() })
	return &MQTT{c, v, t, bufio.NewReader(c)}
}

// MQTTFrame puts a fixed header before a body.
func MQTTFrame(first byte, body ...byte) []byte {
	return append(packet.AppendHead(nil, first, len(body)), body...)
}

func appendProperties(dst []byte, v packet.Version, list packet.Properties) []byte {
	if v < packet.V5 {
		return dst
	}
	return append(binary.AppendUvarint(dst, uint64(len(list))), list...)
}

// MQTTConnect encodes a CONNECT.
func MQTTConnect(p packet.Connect) []byte {
	const flags = 7
	b := append([]byte("\x00\x04MQTT"), byte(p.Version), 0, byte(p.KeepAlive>>8), byte(p.KeepAlive))
	b = packet.AppendField(appendProperties(b, p.Version, p.Properties), p.ClientID)
	if p.CleanStart {
		b[flags] |= 2
	}
	if w := p.Will; w != nil {
		b = packet.AppendField(packet.AppendField(appendProperties(b, p.Version, w.Properties), w.Name), w.Payload)
		b[flags] |= 4 | w.QoS<<3
		if w.Retain {
			b[flags] |= 0x20
		}
	}
	for i, credential := range [][]byte{p.Username, p.Password} {
		if credential != nil {
			b = packet.AppendField(b, credential)
			b[flags] |= 0x80 >> i
		}
	}
	return MQTTFrame(packet.TypeConnect, b...)
}

// MQTTSubscribe encodes a SUBSCRIBE with packet identifier 1.
func MQTTSubscribe(v packet.Version, filter string, o packet.Options, properties ...byte) []byte {
	return MQTTFrame(packet.TypeSubscribe, append(packet.AppendField(appendProperties([]byte{0, 1}, v, properties), filter), byte(o))...)
}

// Send writes bytes.
func (c *MQTT) Send(raw []byte) *MQTT {
	c.t.Helper()
	c.SetWriteDeadline(time.Now().Add(Patience))
	if _, err := c.Write(raw); err != nil {
		c.t.Fatal(err)
	}
	return c
}

// Next reads a packet.
func (c *MQTT) Next() MQTTPacket {
	c.SetReadDeadline(time.Now().Add(Patience))
	p, err := ReadMQTT(c.in, c.Version)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Helper()
		c.t.Fatal("no MQTT packet arrived")
	}
	return p
}

// ReadMQTT reads a packet for a client that handles errors itself.
func ReadMQTT(in *bufio.Reader, v packet.Version) (p MQTTPacket, err error) {
	first, err := in.ReadByte()
	if err != nil {
		return p, err
	}
	size, err := binary.ReadUvarint(in)
	if err != nil {
		return p, err
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(in, b); err != nil {
		return p, err
	}
	p.First, p.Body = first, b
	if first&0xF0 != packet.TypePublish {
		return p, nil
	}
	end := 2 + int(binary.BigEndian.Uint16(b))
	p.Name, b, p.QoS, p.Retain, p.Duplicate = b[2:end], b[end:], first>>1&3, first&1 != 0, first&8 != 0
	if p.QoS > 0 {
		p.ID, b = binary.BigEndian.Uint16(b), b[2:]
	}
	if v == packet.V5 {
		size, n := binary.Uvarint(b)
		p.Properties, b = b[n:][:size], b[n:][size:]
	}
	p.Payload = b
	return p, nil
}

// Expect reads packets that must have these strings, and returns the last. A trailing * matches anything.
func (c *MQTT) Expect(wanted ...string) (p MQTTPacket) {
	c.t.Helper()
	for _, want := range wanted {
		p = c.Next()
		if prefix, open := strings.CutSuffix(want, "*"); p.String() != want && !(open && strings.HasPrefix(p.String(), prefix)) {
			c.t.Fatalf("got %.300q, want %.300q", p, want)
		}
	}
	return p
}

// Ack sends a PUBACK, PUBREC, PUBREL or PUBCOMP.
func (c *MQTT) Ack(kind byte, id uint16) *MQTT {
	return c.Send(packet.AppendAck(nil, c.Version, kind, id, packet.Success))
}

// Ping expects PINGRESP as the next packet.
func (c *MQTT) Ping() {
	c.t.Helper()
	c.Send(MQTTFrame(packet.TypePingreq)).Expect("d0")
}

// Disconnect sends a DISCONNECT with a body and waits for the close.
func (c *MQTT) Disconnect(body ...byte) {
	c.t.Helper()
	c.Send(MQTTFrame(packet.TypeDisconnect, body...)).Expect("closed")
}

// Subscribe expects the subscription to be granted.
func (c *MQTT) Subscribe(filter string, o packet.Options, properties ...byte) *MQTT {
	c.t.Helper()
	if p := c.Send(MQTTSubscribe(c.Version, filter, o, properties...)).Expect("90 0001*"); p.Body[len(p.Body)-1] != o.QoS() {
		c.t.Fatalf("subscribe to %.100s: %s", filter, p)
	}
	return c
}

// Publish sends messages one by one and waits until each is stored. No other packet may arrive meanwhile.
func (c *MQTT) Publish(messages ...packet.Publish) *MQTT {
	c.t.Helper()
	for _, m := range messages {
		c.Send(m.Append(nil, c.Version))
		if m.QoS == 0 {
			c.Ping()
		} else if p := c.Expect(fmt.Sprintf("%d0 %04x*", 3+m.QoS, m.ID)); len(p.Body) > 2 && p.Body[2] >= 0x80 {
			c.t.Fatalf("publish to %.100s: %s", m.Name, p)
		} else if m.QoS == 2 {
			c.Ack(packet.TypePubrel, m.ID).Expect("70*")
		}
	}
	return c
}
