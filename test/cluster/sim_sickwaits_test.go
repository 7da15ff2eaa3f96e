//go:build sim

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
)

func TestN96EndTxnIsAnsweredWhileADiskHangs(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		leader, coordinator := bt.Pick(s.Nodes...), s.Controller(s.t, s.Nodes[0])
		x := bt.Dial(s.t, coordinator.Addr).NewTransactor(s.newPartition(leader).topic)
		x.Conn = bt.Dial(s.t, leader.Addr)
		sees(s.t, "the Produce", "0", x.Produce(12, "v"))
		end := &kmsg.EndTxnRequest{TransactionalID: x.ID, ProducerID: x.ProducerID, ProducerEpoch: x.Epoch, Commit: true}
		defer hang(bt.Pick(leader, coordinator), "")()
		s.wantWithin(pauseMax, "EndTxn", func() { coordinator.Request(s.t, end, 5) })
	})
}

func TestN96ShareAcknowledgeIsAnsweredWhileADiskHangs(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		leader := bt.Pick(s.Nodes...)
		p := s.newPartition(leader)
		group, _ := s.Controller(s.t, leader).NewQueue(s.t, p.topic)
		member := leader.NewShareConsumer(s.t, group, p.topic)
		member.Take()
		defer hang(bt.Pick(s.Nodes...), "")()
		s.wantWithin(pauseMax, "ShareAcknowledge", func() { member.AckAll("a") })
	})
}

func TestN97SearchOnAHungDiskEnds(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		leader := bt.Pick(s.Nodes...)
		p := s.newPartition(leader)
		for _, path := range segmentsOf(leader) {
			s.check(leader.Disk().Evict(path))
		}
		leader.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k == disktest.KindRead && strings.HasSuffix(path, ".msg") && strings.Contains(path, fmt.Sprintf("%x", p.topic.ID)) {
				select {}
			}
		}
		conn := bt.Dial(s.t, leader.Addr)
		conn.Send(bt.ListOffsetsRequest(p.topic, 0, 1), 7)
		s.wantWithin(7*time.Second, "the close", func() { conn.MustClose() })
	})
}
