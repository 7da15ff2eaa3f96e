//go:build sim

package scenario

import (
	"strings"
	"testing"
	"time"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

func retainedState(name, state string) *packet.Publish {
	return &packet.Publish{Name: []byte(name), Payload: []byte(state), QoS: 1, ID: 1, Retain: true}
}

// goOnline connects a client whose retained will says that it is offline, and has it publish that it is online.
func (s *simulation) goOnline(n *bt.Node, name string, keepAlive uint16) *bt.MQTT {
	p := packet.Connect{Version: packet.V5, CleanStart: true, KeepAlive: keepAlive, Will: retainedState(name, "offline")}
	c := bt.DialMQTT(s.T, checker.MQTTAddr(n), packet.V5)
	c.Send(bt.MQTTConnect(p)).Expect("20 0000*")
	return c.Publish(*retainedState(name, "online"))
}

func (s *simulation) wantOnlyAwayOffline(n *bt.Node) {
	time.Sleep(2 * time.Minute) // The wills are due after one and a half times the keep-alive.
	s.connectMQTT(n).Subscribe("away", 0).Expect("away offline q0 retain")
	s.connectMQTT(n).Subscribe("back", 0).Expect("back online q0 retain")
}

func TestQ60WillOfADeadNodeSparesANewerRetainedMessage(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.startWithRetained()
		dead := bt.Pick(s.Nodes...)
		s.goOnline(dead, "back", 60)
		s.goOnline(dead, "away", 60)
		dead.Kill(s.T)
		s.goOnline(s.Others(dead)[0], "back", 0)
		s.wantOnlyAwayOffline(s.Others(dead)[1])
	})
}

func TestQ60WillAfterARestartSparesANewerRetainedMessage(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		checker.ServeMQTT(s.Lab)
		s.StartAlone()
		n := s.Nodes[0]
		s.goOnline(n, "back", 60)
		s.goOnline(n, "away", 60)
		n.Kill(s.T)
		n.Restart(s.T)
		s.goOnline(n, "back", 0)
		s.wantOnlyAwayOffline(n)
	})
}

func TestQ60WillOfASilentClientSparesANewerRetainedMessage(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.startWithRetained()
		s.goOnline(s.Nodes[0], "back", 60)
		s.goOnline(s.Nodes[1], "away", 60)
		time.Sleep(20 * time.Second) // The device reboots.
		s.goOnline(s.Nodes[2], "back", 0)
		s.wantOnlyAwayOffline(s.Nodes[0])
	})
}

func TestQ63PacketThatTakesLongerThanTheKeepAlive(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		checker.ServeMQTT(s.Lab)
		s.StartAlone()
		c := bt.DialMQTT(s.T, checker.MQTTAddr(s.Nodes[0]), packet.V5)
		c.Send(bt.MQTTConnect(packet.Connect{Version: packet.V5, CleanStart: true, KeepAlive: 10})).Expect("20 0000*")
		raw := retainedState("image", strings.Repeat("x", 60_000)).Append(nil, packet.V5)
		for ; len(raw) > 1000; raw = raw[1000:] {
			c.Send(raw[:1000])
			time.Sleep(time.Second) // The link is slow.
		}
		c.Send(raw).Expect("40 0001*")
		s.wantWithin(17*time.Second, "the timeout within a packet", func() { c.Send([]byte{packet.TypePublish, 100, 0}).Expect("e0 8d") })
	})
}
