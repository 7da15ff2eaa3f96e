//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

func (s *simulation) wantWithin(limit time.Duration, what string, do func()) {
	s.T.Helper()
	began := time.Now()
	do()
	if took := time.Since(began); took > limit {
		s.T.Errorf("%s took %v, more than %v", what, took, limit)
	}
}

func TestN93SickNodeSendsItsMQTTClientsAway(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.startWithRetained()
		sick := s.Node(s.describe("mqtt").Partitions[0].Leader)
		c := s.connectMQTT(sick)
		thaw := hang(sick, "")
		message := packet.Publish{Name: []byte("a"), Payload: []byte("next"), QoS: 1, ID: 1}
		s.wantWithin(8*time.Second, "the DISCONNECT", func() { c.Send(message.Append(nil, packet.V5)).Expect("e0*") })
		for range 20 {
			c = bt.DialMQTT(s.T, checker.MQTTAddr(sick), packet.V5)
			time.Sleep(300 * time.Millisecond) // A distant client's CONNECT arrives some ticks after its connection.
			c.Send(bt.MQTTConnect(packet.Connect{Version: packet.V5, CleanStart: true})).Expect("20 0088*")
		}
		s.connectMQTT(s.Others(sick)[0]).Publish(message)
		thaw()
		s.awaitHealthy()
		s.connectMQTT(sick).Publish(message)
	})
}

func TestN94MQTTSubscriberOutlastsAHungRead(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("millrace.cache.bytes", "0")
		s.startWithRetained()
		retained := s.describe("mqtt.retained")
		sick := s.Node(retained.Partitions[0].Leader)
		c := s.connectMQTT(bt.Pick(s.Nodes...))
		time.Sleep(time.Minute)
		for _, path := range segmentsOf(sick) {
			s.Check(sick.Disk().Evict(path))
		}
		hung := false
		sick.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k == disktest.KindRead && strings.HasSuffix(path, ".msg") && strings.Contains(path, fmt.Sprintf("%x", retained.TopicID)) {
				hung = true
				select {}
			}
		}
		s.wantWithin(lab.PauseMax, "the retained message", func() { c.Subscribe("a", 0).Expect("a kept q0 retain") })
		if !hung {
			s.T.Error("no read has reached the disk")
		}
	})
}

func TestMQTTSubscriberIsServedAroundALostLink(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.startWithRetained()
		others := s.Others(s.Controller(s.T, s.Nodes[0]))
		near, far := others[0], others[1]
		retained := bt.Topic{Name: "mqtt.retained"}
		s.moveTo(retained, far)
		near.AwaitPartition(s.T, retained, 0, func(p bt.Partition) bool { return len(p.Replicas) == 1 })

		isolate(near, far)
		time.Sleep(lab.PauseMax) // The nodes give up their connections.
		s.wantWithin(lab.PauseMax, "the retained message", func() { s.connectMQTT(near).Subscribe("a", 0).Expect("a kept q0 retain") })
	})
}
