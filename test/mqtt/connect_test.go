package mqtt

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestQ17ConnackProperties(t *testing.T) {
	f := shared(t)
	connack := f.connect(packet.Connect{Version: v5}).Next().String()
	f.equal(regexp.MustCompile(`^20 0000..22000a12001f.{62}27001000002103e8$`).MatchString(connack), true)
}

func TestQ18EmptyClientID(t *testing.T) {
	f := shared(t)
	f.connect(packet.Connect{Version: v3, CleanStart: true}, "20 0000")
	f.connect(packet.Connect{Version: v3}, "20 0002", "closed")
	_, assigned := packet.Properties(f.connect(packet.Connect{Version: v5}).Expect(newSession).Body[3:]).Number(packet.AssignedClientID)
	f.equal(assigned, true)
}

func TestQ19UnknownProtocolLevel(t *testing.T) {
	shared(t).connect(packet.Connect{Version: 6}, "20 008400", "closed")
}

func TestQ20ConnectComesFirstAndOnce(t *testing.T) {
	f := shared(t)
	for _, v := range versions {
		bt.DialMQTT(t, f.addr, v).Send(bt.MQTTFrame(packet.TypePingreq)).Expect("closed")
		f.disconnected(f.client(v).Send(bt.MQTTConnect(persistent(v, "q20"))), "82")
	}
}

func TestQ21TakeoverKeepsTheSession(t *testing.T) {
	f := shared(t)
	s := f.client(v3).Subscribe("q21", 0)
	for _, v := range versions {
		p := withWill(persistent(v, fmt.Sprint("q21", v)), "q21")
		old := f.connect(p, newSession)
		f.connect(p, oldSession)
		f.disconnected(old, "8e")
	}
	f.nothingMore(s, "q21")
}

func TestQ22TakeoverThatEndsTheSessionPublishesTheWill(t *testing.T) {
	f := shared(t)
	s, clean := f.client(v3).Subscribe("q22", 0), packet.Connect{Version: v3, ClientID: []byte("q22"), CleanStart: true}
	for _, first := range []packet.Connect{clean, persistent(v3, "q22")} {
		f.connect(withWill(first, "q22"), newSession)
		f.connect(clean, newSession).Publish(message("q22", "back", 0))
		s.Expect("q22 gone q0", "q22 back q0")
	}
}

func TestQ23KeepAliveRunsOut(t *testing.T) {
	f := shared(t)
	s, began := f.client(v3).Subscribe("q23", 0), time.Now()
	f.disconnected(f.connect(withWill(packet.Connect{Version: v5, KeepAlive: 1}, "q23"), newSession), "8d")
	f.equal(time.Since(began) >= 1500*time.Millisecond, true)
	s.Expect("q23 gone q0")
}

func TestQ24DisconnectDecidesOnTheWill(t *testing.T) {
	f := shared(t)
	s := f.client(v5).Subscribe("q24/#", 1)
	f.connect(withWill(packet.Connect{Version: v5}, "q24/no"), newSession).Disconnect()
	f.connect(withWill(packet.Connect{Version: v5}, "q24/yes", user("a", "b")...), newSession).Disconnect(4)
	s.Expect("q24/yes gone q1 a=b")
	f.nothingMore(s, "q24")
}

func TestQ25WillDelay(t *testing.T) {
	f := shared(t)
	s, delay := f.client(v3).Subscribe("q25/#", 0), none.WithNumber(packet.WillDelay, 1000)
	f.connect(withWill(persistent(v5, "q25"), "q25/back", delay...), newSession).Disconnect(4)
	f.connect(persistent(v5, "q25"), oldSession).Disconnect(0, 5, packet.SessionExpiry, 0, 0, 0, 0)
	short := packet.Connect{Version: v5, ClientID: []byte("q25"), Properties: none.WithNumber(packet.SessionExpiry, 1)}
	began := time.Now()
	f.connect(withWill(short, "q25/a", delay...), newSession).Close()
	f.connect(withWill(persistent(v5, "q25b"), "q25/a", none.WithNumber(packet.WillDelay, 1)...), newSession).Close()
	s.Expect("q25/a gone q0")
	f.equal(time.Since(began) > 990*time.Millisecond, true)
	s.Expect("q25/a gone q0")
	f.connect(short, newSession)
}

func TestQ26PipelinedPackets(t *testing.T) {
	f := own(t) // Among other traffic, the client's own message might arrive later.
	for _, v := range versions {
		raw := slices.Concat(bt.MQTTConnect(packet.Connect{Version: v, CleanStart: true}), bt.MQTTSubscribe(v, "q26", 1),
			new(message("q26", "x", 1)).Append(nil, v), bt.MQTTFrame(packet.TypePingreq), bt.MQTTFrame(packet.TypeDisconnect))
		bt.DialMQTT(t, f.addr, v).Send(raw).Expect(newSession, "90*", "q26 x q1", "40 0001", "d0", "closed")
	}
}

func TestQ27ExpiryCannotBeAddedAtDisconnect(t *testing.T) {
	f := shared(t)
	f.disconnected(f.client(v5).Send(bt.MQTTFrame(packet.TypeDisconnect, 0, 5, packet.SessionExpiry, 0, 0, 0, 10)), "82")
}

func TestQ28RefusedConnectProperties(t *testing.T) {
	f := shared(t)
	f.connect(packet.Connect{Version: v5, Properties: none.WithNumber(packet.ReceiveMaximum, 0)}, "20 008200", "closed")
	f.connect(packet.Connect{Version: v5, Properties: none.WithValue(packet.AuthMethod, []byte("x"))}, "20 008c00", "closed")
}

func TestQ29StopTellsClientsAndPublishesWills(t *testing.T) {
	f := own(t)
	c := f.connect(persistent(v5, "c"), newSession).Subscribe("#", 1)
	f.publishRange(f.connect(withWill(persistent(v3, "w"), "will"), newSession), "a", 0, 3)
	f.expectRange(c, "a", 0, 3)
	c.Ping()
	f.restart(f.broker.Stop)
	if p := c.Next(); p.String() != "e0 8b" { // the will, from a loop that stopped first
		c.Expect("e0 8b")
	}
	f.equal(f.stored("mqtt", "will"), "gone")
	f.connect(persistent(v5, "c"), oldSession, "will gone q1*")
}

func TestWillAfterAKillIsForClientsThatStayAway(t *testing.T) {
	f := own(t)
	back := withWill(packet.Connect{Version: v3, CleanStart: true, ClientID: []byte("back"), KeepAlive: 100}, "back")
	f.connect(back, newSession)
	f.connect(withWill(packet.Connect{Version: v5, KeepAlive: 1}, "away"), newSession)
	f.restart(f.broker.Kill)
	f.connect(back, newSession)
	bt.Eventually(t, "the will", func() bool { return f.stored("mqtt", "away") != "" })
	f.equal(f.stored("mqtt", "back"), "")
}

func TestLimitsAreAnnouncedAndEnforced(t *testing.T) {
	f := own(t, "millrace.mqtt.sessions.max=1", "millrace.mqtt.filters.max=1", "millrace.mqtt.receive.max=1", "millrace.mqtt.alias.max=0",
		"millrace.mqtt.keep.alive.max=255", "millrace.mqtt.session.expiry.max=255",
		"millrace.mqtt.retained.index.bytes.max=1", "message.max.bytes=1000")
	c := f.connect(persistent(v5, "a"), "20 0000101300ff11000000ff2700100000210001")
	f.connect(persistent(v5, "b"), "20 009700", "closed")
	send(c.Publish(retained("r/1", "x")), retained("r/2", "x")).Expect("40 000197")
	c.Subscribe("r/#", 0).Expect("r/1*")
	c.Send(bt.MQTTSubscribe(v5, "b", 0)).Expect("90 00010097")
	send(c, message("b", strings.Repeat("x", 1000), 1)).Expect("40 000197")
	p := message("b", "", 2)
	send(c, p).Expect("50 0001")
	p.ID++
	f.disconnected(send(c, p), "93")
}

func TestPahoOverWebSocket(t *testing.T) {
	f := shared(t)
	c := paho.NewClient(paho.NewClientOptions().AddBroker("ws://" + f.broker.MQTTAddr(t, "ws") + "/mqtt"))
	await := func(token paho.Token) {
		if !token.WaitTimeout(bt.Patience) || token.Error() != nil {
			t.Fatalf("no success: %v", token.Error())
		}
	}
	await(c.Connect())
	defer c.Disconnect(0)
	var size atomic.Int64
	await(c.Subscribe("websocket", 2, func(_ paho.Client, m paho.Message) { size.Add(int64(len(m.Payload()))) }))
	await(c.Publish("websocket", 2, false, make([]byte, 200_000)))
	bt.Eventually(t, "the message", func() bool { return size.Load() == 200_000 })
}
