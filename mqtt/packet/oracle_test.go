package packet

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	paho5 "github.com/eclipse/paho.golang/packets"
	paho3 "github.com/eclipse/paho.mqtt.golang/packets"
)

func show(fields ...any) string { return fmt.Sprintf("%q", fields) }

// ours parses a client's packet with this package, and describes the result.
func ours(v Version, first byte, body []byte) (string, Reason) {
	switch {
	case first&0xF0 == TypePublish:
		var p Publish
		fault := p.Parse(v, first, body)
		expiry, _ := p.Properties.Number(MessageExpiry)
		s := show(p.Name, p.Payload, fmt.Sprint(p.ID, p.QoS, p.Retain, expiry))
		for list, e := p.Properties, (Property{}); list.Next(&e); {
			if e.ID == UserProperty {
				s += show(e.Name, e.Value)
			}
		}
		if fault == Success && !bytes.Equal(p.Append(nil, v), append(AppendHead(nil, first, len(body)), body...)) {
			s = "encoded differently"
		}
		return s, fault
	case first == TypeConnect:
		var c Connect
		if fault := c.Parse(first, body); fault != Success || c.Version != v {
			return "", Malformed
		}
		if c.Will == nil {
			c.Will = &Publish{}
		}
		return show(c.ClientID, c.Username, c.Password, c.Will.Name, c.Will.Payload, fmt.Sprint(c.KeepAlive, c.CleanStart)), Success
	case first == TypeSubscribe, first == TypeUnsubscribe:
		var p Subscribe
		fault := p.Parse(v, first, body)
		s := fmt.Sprint(p.ID)
		for filter, o := range p.Filters {
			s += show(filter, o.QoS())
		}
		return s, fault
	case first == TypePuback:
		id, reason, fault := ParseAck(v, first, body)
		return fmt.Sprint(id, reason), fault
	}
	ParseDisconnect(v, body)
	return "", Malformed
}

func theirs3(raw []byte) (s string) {
	read, err := paho3.ReadPacket(bytes.NewReader(raw))
	if err != nil {
		return err.Error()
	}
	s = fmt.Sprint(read.Details().MessageID)
	switch p := read.(type) {
	case *paho3.PublishPacket:
		s = show(p.TopicName, p.Payload, fmt.Sprint(p.MessageID, p.Qos, p.Retain, 0))
	case *paho3.ConnectPacket:
		s = show(p.ClientIdentifier, p.Username, p.Password, p.WillTopic, p.WillMessage, fmt.Sprint(p.Keepalive, p.CleanSession))
	case *paho3.SubscribePacket:
		for i, filter := range p.Topics {
			s += show(filter, p.Qoss[i])
		}
	case *paho3.UnsubscribePacket:
		for _, filter := range p.Topics {
			s += show(filter, 0)
		}
	case *paho3.PubackPacket:
		s += " 0"
	}
	return s
}

func theirs5(raw []byte) (s string) {
	read, err := paho5.ReadPacket(bytes.NewReader(raw))
	if err != nil {
		return err.Error()
	}
	switch p := read.Content.(type) {
	case *paho5.Publish:
		var expiry uint32
		if p.Properties.MessageExpiry != nil {
			expiry = *p.Properties.MessageExpiry
		}
		s = show(p.Topic, p.Payload, fmt.Sprint(p.PacketID, p.QoS, p.Retain, expiry))
		for _, u := range p.Properties.User {
			s += show(u.Key, u.Value)
		}
	case *paho5.Connect:
		s = show(p.ClientID, p.Username, p.Password, p.WillTopic, p.WillMessage, fmt.Sprint(p.KeepAlive, p.CleanStart))
	case *paho5.Subscribe:
		s = fmt.Sprint(p.PacketID)
		for _, o := range p.Subscriptions {
			s += show(o.Topic, o.QoS)
		}
	case *paho5.Unsubscribe:
		s = fmt.Sprint(p.PacketID)
		for _, filter := range p.Topics {
			s += show(filter, 0)
		}
	case *paho5.Puback:
		s = fmt.Sprint(p.PacketID, p.ReasonCode)
	}
	return s
}

func encodedByPaho(name string, payload []byte, n uint32) (all [][]byte) {
	id, user := uint16(n)|1, []paho5.User{{Key: name, Value: name}}
	for _, p := range []io.WriterTo{
		&paho5.Publish{Topic: name, Payload: payload, QoS: 1, PacketID: id,
			Properties: &paho5.Properties{User: user, MessageExpiry: &n, CorrelationData: payload, ResponseTopic: name}},
		&paho5.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: name, KeepAlive: id,
			WillFlag: true, WillTopic: name, WillMessage: payload,
			PasswordFlag: true, Password: payload,
			Properties: &paho5.Properties{ReceiveMaximum: &id}, WillProperties: &paho5.Properties{WillDelayInterval: &n}},
		&paho5.Subscribe{PacketID: id, Subscriptions: []paho5.SubOptions{{Topic: name, QoS: 2}, {Topic: "+/#"}},
			Properties: &paho5.Properties{User: user}},
		&paho5.Unsubscribe{PacketID: id, Topics: []string{name}, Properties: &paho5.Properties{}},
		&paho5.Puback{PacketID: id, ReasonCode: 0x80, Properties: &paho5.Properties{ReasonString: name}},
	} {
		var b bytes.Buffer
		p.WriteTo(&b)
		all = append(all, b.Bytes())
	}
	return all
}

func FuzzPahoReadsWhatIsAccepted(f *testing.F) {
	for _, raw := range encodedByPaho("a/b", []byte{0, 255}, 7) {
		head, _ := Framing(raw)
		f.Add(raw[0], raw[head:])
	}
	f.Add(byte(TypeConnect), []byte("\x00\x04MQTT\x04\x02\x00\x3c\x00\x01c"))
	f.Add(byte(TypeSubscribe), []byte("\x00\x01\x00\x03a/#\x01"))
	f.Fuzz(func(t *testing.T, first byte, body []byte) {
		for v, theirs := range map[Version]func([]byte) string{V311: theirs3, V5: theirs5} {
			if got, fault := ours(v, first, body); fault == Success {
				if want := theirs(append(AppendHead(nil, first, len(body)), body...)); got != want {
					t.Errorf("level %d: got %s, paho has %s", v, got, want)
				}
			}
		}
	})
}

func FuzzWhatPahoWritesIsAccepted(f *testing.F) {
	f.Add("fabrik/müller", make([]byte, 200), uint32(70000))
	f.Fuzz(func(t *testing.T, name string, payload []byte, n uint32) {
		if !IsName([]byte(name)) || strings.HasPrefix(name, SharePrefix) || len(payload) > FieldBytesMax {
			return
		}
		for _, raw := range encodedByPaho(name, payload, n) {
			head, size := Framing(raw)
			if got, fault := ours(V5, raw[0], raw[head:]); fault != Success || Size(size) != len(raw) || got != theirs5(raw) {
				t.Errorf("%x: fault %#x, got %s, paho has %s", raw, fault, got, theirs5(raw))
			}
		}
	})
}
