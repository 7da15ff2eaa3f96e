package mqtt

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestQ39OfflineQueueAndRedelivery(t *testing.T) {
	f := shared(t)
	p := persistent(v3, "q39")
	f.connect(p, newSession).Subscribe("q39", 1).Disconnect()
	f.publishRange(f.client(v3).Publish(message("q39", "not kept", 0)), "q39", 0, 3)
	s := f.connect(p, oldSession, "q39 0 q1", "q39 1 q1", "q39 2 q1")
	s.Ack(packet.TypePuback, 1).Ping()
	s.Close()
	s = f.connect(p, oldSession)
	f.equal([]uint16{s.Expect("q39 1 q1 dup").ID, s.Expect("q39 2 q1 dup").ID}, "[2 3]")
}

func TestQ40RepeatedQoS2IsStoredOnce(t *testing.T) {
	f := shared(t)
	s, p, m := f.client(v3).Subscribe("q40", 0), persistent(v3, "q40"), message("q40", "x", 2)
	c := send(send(f.connect(p, newSession), m), m)
	c.Expect("50 0001", "50 0001")
	c.Close()
	f.connect(p, oldSession).Publish(m)
	s.Expect("q40 x q0")
	f.nothingMore(s, "q40")
}

func TestQ41ReusedIdentifierWithAnotherPayload(t *testing.T) {
	f := shared(t)
	s := f.client(v3).Subscribe("q41", 0)
	send(send(f.client(v3), message("q41", "a", 2)), message("q41", "b", 2)).Expect("50 0001", "50 0001")
	s.Expect("q41 a q0", "q41 b q0")
}

func TestQ42PubrelOfAnUnknownIdentifier(t *testing.T) {
	shared(t).client(v5).Ack(packet.TypePubrel, 9).Expect("70 0009")
}

func TestQ43QoS2DeliveryResumes(t *testing.T) {
	f := shared(t)
	p := persistent(v5, "q43")
	s := f.connect(p, newSession).Subscribe("q43", 2)
	f.client(v3).Publish(message("q43", "x", 2))
	id := s.Expect("q43 x q2").ID
	s.Close()
	s = f.connect(p, oldSession)
	f.equal(s.Expect("q43 x q2 dup").ID, id)
	s.Ack(packet.TypePubrec, id).Expect("62 0001")
	s.Close()
	f.nothingMore(f.connect(p, oldSession, "62 0001").Ack(packet.TypePubcomp, id), "q43")
}

func TestQoS2IsExactlyOnceAcrossKills(t *testing.T) {
	f := own(t)
	in, out, m := persistent(v3, "in"), persistent(v3, "out"), message("a", "x", 2)
	s := f.connect(out, newSession).Subscribe("a", 2)
	send(f.connect(in, newSession), m).Expect("50 0001")
	s.Expect("a x q2")
	f.restart(f.broker.Kill)
	f.connect(in, oldSession).Publish(m)
	f.connect(out, oldSession, "a x q2 dup").Ack(packet.TypePubrec, 1).Expect("62 0001")
	f.restart(f.broker.Kill)
	f.equal(f.stored("mqtt", "a"), "x")
	f.nothingMore(f.connect(out, oldSession, "62 0001"), "a")
	f.connect(in, oldSession).Publish(m)
	f.equal(f.stored("mqtt", "a"), "x; end; x")
}

// losePowerAfter restarts the broker with only the first record of mqtt, whose payload ends in the given text.
func (f *fixture) losePowerAfter(text string) {
	_, topic := f.kafka("mqtt")
	f.restart(func(t testing.TB) {
		f.broker.Kill(t)
		files, _ := filepath.Glob(fmt.Sprintf("%s/%x-0/*", f.broker.DataDir, topic.ID))
		for _, file := range files {
			content, _ := os.ReadFile(file)
			if i := bytes.Index(content, []byte(text)); i > 0 {
				f.equal(os.Truncate(file, int64(i+len(text))), nil)
			}
		}
	})
	if k, _ := f.kafka("mqtt"); k.ListOffset(topic, 0, -1).Offset != 1 {
		f.Skip("a checkpoint came before the kill, so the cut counts as damage")
	}
}

// A power failure can lose records that a session has already read, and later messages then reuse their offsets.
func TestSessionAheadOfATruncatedLogMissesNothingNew(t *testing.T) {
	f := own(t, noQueues) // a copy would outlive the truncation
	s, c := f.connect(persistent(v3, "s"), newSession).Subscribe("a", 1), f.client(v3)
	c.Publish(message("b", "last to survive", 1), message("a", "lost", 1), message("a", "lost", 1))
	s.Expect("a lost q1", "a lost q1")
	s.Disconnect()
	f.connect(persistent(v3, "s"), oldSession)
	f.losePowerAfter("survive")
	f.publishRange(f.client(v3).Publish(message("b", "not subscribed", 1)), "a", 0, 5)
	f.expectRange(f.connect(persistent(v3, "s"), oldSession), "a", 0, 5)
}

func TestQ44ReceiveMaximum(t *testing.T) {
	f := shared(t)
	s, c := f.client(v5, none.WithNumber(packet.ReceiveMaximum, 2)...).Subscribe("q44/#", 1), f.client(v3)
	f.publishRange(c, "q44", 0, 5)
	c.Publish(message("q44/other", "x", 0), message("q44", "last", 0))
	s.Expect("q44 0 q1", "q44 1 q1", "q44/other x q0")
	for id := uint16(1); id <= 3; id++ {
		s.Ping()
		s.Ack(packet.TypePuback, id).Expect(fmt.Sprintf("q44 %d q1", id+1))
	}
	s.Expect("q44 last q0")
}

func TestQ45TopicAliases(t *testing.T) {
	f := shared(t)
	aliased := func(name string, alias byte) packet.Publish {
		return message(name, "x", 0, packet.TopicAlias, 0, alias)
	}
	f.disconnected(send(f.client(v5), aliased("q45", 0)), "94")
	f.disconnected(send(f.client(v5), aliased("q45", 11)), "94")
	f.disconnected(send(f.client(v5), aliased("", 1)), "82")
	s := f.client(v5, packet.TopicAliasMaximum, 0, 1).Subscribe("q45/#", 0)
	f.client(v5).Publish(aliased("q45", 10), aliased("", 10), aliased("q45/b", 10), aliased("", 10))
	s.Expect("q45 x q0 23:1", " x q0 23:1", "q45/b x q0", "q45/b x q0")
}

func TestQ46MessageAboveTheClientsMaximumIsSkipped(t *testing.T) {
	f := shared(t)
	s := f.client(v5, none.WithNumber(packet.MaximumPacketSize, 60).WithNumber(packet.ReceiveMaximum, 1)...).Subscribe("q46", 1)
	f.client(v3).Publish(message("q46", "0", 1), message("q46", strings.Repeat("x", 100), 1), message("q46", "1", 1))
	f.expectRange(s, "q46", 0, 2)
}

func TestQ47PacketAboveTheBrokersMaximum(t *testing.T) {
	f := shared(t)
	for _, v := range versions {
		f.disconnected(f.client(v).Send(packet.AppendField(packet.AppendHead(nil, packet.TypePublish, 2<<20), "q47")), "95")
		f.disconnected(send(f.client(v), message("q47", strings.Repeat("x", 1<<20-8), 1)), "95")
		f.disconnected(f.client(v).Send([]byte("\x30\xff\xff\xff\xff\x01")), "81")
	}
	f.equal(f.stored("mqtt", "q47"), "")
}

func TestQ48IllegalPublish(t *testing.T) {
	f := shared(t)
	for _, v := range versions {
		for _, name := range []string{"q48/+", "q48\x00", "q48\xff"} {
			f.disconnected(send(f.client(v), message(name, "x", 1)), "81")
		}
		f.disconnected(send(f.client(v), packet.Publish{Name: []byte("q48"), QoS: 1}), "82")
	}
	send(f.client(v5), message("$SYS/x", "x", 1)).Expect("40 000187")
	f.equal(f.stored("mqtt", "$SYS/x"), "")
}

func TestDamagedPacketsCostOnlyTheirSender(t *testing.T) {
	f := own(t)
	valid := slices.Concat(
		bt.MQTTConnect(withWill(persistent(v5, "c"), "a")),
		bt.MQTTSubscribe(v5, "$share/g/+", 1),
		bt.MQTTSubscribe(v5, "$kafka/mqtt/#", 2),
		new(retained("a", "x", user("kafka.null.a", "")...)).Append(nil, v5),
		new(message("a", "x", 2)).Append(nil, v5),
		[]byte("\x62\x02\x00\x01\x40\x02\x00\x01"),
	)
	for i := range valid {
		changed := slices.Clone(valid)
		changed[i] ^= 1 << (i % 8)
		for _, raw := range [][]byte{valid[:i], changed} {
			c := bt.DialMQTT(t, f.addr, v5).Send(raw)
			c.Conn.(*net.TCPConn).CloseWrite()
			for c.Next().First != 0 {
			}
			c.Close()
		}
	}
	f.nothingMore(f.client(v3).Subscribe("after", 1), "after")
}

// Later sessions skip blocks by the summaries that the first one's scan has left.
func TestSessionsFindTheirFewMessagesInALongLog(t *testing.T) {
	f := own(t, "millrace.net.loops=1", noQueues)
	filters := []string{"d/0/x", "d/1/#", "d/2/+", "+/3/x"}
	for _, filter := range filters {
		f.connect(persistent(v3, filter), newSession).Subscribe(filter, 1).Disconnect()
	}
	c, noise := f.client(v3), bytes.Repeat(new(message("d/noise", "", 0)).Append(nil, v3), 4095)
	for i := range 12 {
		c.Send(noise).Publish(message(fmt.Sprintf("d/%d/x", i%4), strconv.Itoa(i/4), 1))
	}
	for i, filter := range filters {
		s, name := f.connect(persistent(v3, filter), oldSession), fmt.Sprintf("d/%d/x", i)
		f.expectRange(s, name, 0, 3)
		f.nothingMore(s, name)
	}
}

func TestQ61SharedSubscriberGetsItsReceiveMaximum(t *testing.T) {
	f := shared(t)
	stated := f.client(v5, none.WithNumber(packet.ReceiveMaximum, 1000)...).Subscribe("$share/stated/q61", 1)
	silent := f.client(v3).Subscribe("$share/silent/q61", 1)
	f.publishRange(f.client(v3), "q61", 0, 1001)
	for c, window := range map[*bt.MQTT]int{stated: 1000, silent: 128} {
		var last bt.MQTTPacket
		for range window {
			last = c.Expect("q61 *")
		}
		c.Ping()
		c.Ack(packet.TypePuback, last.ID).Expect("q61 *")
	}
}
