//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

func (s *simulation) connectMQTT(n *bt.Node) *bt.MQTT {
	c := bt.DialMQTT(s.T, checker.MQTTAddr(n), packet.V5)
	c.Send(bt.MQTTConnect(packet.Connect{Version: packet.V5, CleanStart: true})).Expect("20*")
	return c
}

// startWithRetained starts a cluster and publishes a retained message to the name a.
func (s *simulation) startWithRetained() {
	checker.ServeMQTT(s.Lab)
	s.Set("num.partitions", "1")
	s.StartAll()
	s.openAdmin()
	s.connectMQTT(s.Nodes[0]).Publish(packet.Publish{Name: []byte("a"), Payload: []byte("kept"), QoS: 1, ID: 1, Retain: true})
	s.awaitInSync()
}

func TestQ54PublisherOutlastsTheFailedDiskOfALeader(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.startWithRetained()
		leader := s.Node(s.describe("mqtt").Partitions[0].Leader)
		publisher := s.connectMQTT(s.Others(leader)[0])
		leader.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ".msg", Times: -1})
		topic := bt.Topic{Name: "mqtt"}
		bt.Dial(s.T, leader.Addr).Send(bt.ProduceRequest(9, 1, topic, bt.Part{Records: lab.OneRecord().Encode()}), 9)
		time.Sleep(5 * time.Millisecond) // The directory has failed, and the leader has yet to resign.
		publisher.Publish(packet.Publish{Name: []byte("a"), Payload: []byte("next"), QoS: 1, ID: 1})
	})
}

func TestV67FirstPublishToADiskThatRefusesWritesIsNotRefused(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.startWithRetained()
		leader := s.Node(s.describe("mqtt").Partitions[0].Leader)
		publisher := s.connectMQTT(s.Others(leader)[0])
		bt.Pick(readOnly, overQuota).begin(leader)
		publisher.Publish(packet.Publish{Name: []byte("a"), Payload: []byte("next"), QoS: 1, ID: 1})
	})
}

func TestQ55SubscriberGetsWhatOnlyTheLeaderHasDamaged(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.startWithRetained()
		retained := s.describe("mqtt.retained")
		damaged := s.Node(retained.Partitions[0].Replicas[0])
		for _, n := range s.Nodes {
			n.Stop(s.T)
		}
		for _, path := range segmentsOf(damaged) {
			if strings.Contains(path, fmt.Sprintf("%x-0/", retained.TopicID)) {
				size, err := damaged.Disk().Size(path)
				s.Check(err)
				s.flipBitAt(damaged, path, size-10)
			}
		}
		s.StartAll()
		s.Await("the damaged replica leads, or is repaired", func() bool {
			damaged.Request(s.T, kmsg.NewPtrElectLeadersRequest(), 2)
			return s.describe("mqtt.retained").Partitions[0].Leader == damaged.ID || strings.Contains(damaged.Log(), "damaged records are mended")
		})
		s.connectMQTT(bt.Pick(s.Nodes...)).Subscribe("a", 0).Expect("a kept q0 retain")
	})
}
