//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestN96EndTxnIsAnsweredWhileADiskHangs(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader, coordinator := bt.Pick(s.Nodes...), s.Controller(s.T, s.Nodes[0])
		x := bt.Dial(s.T, coordinator.Addr).NewTransactor(s.NewPartition(leader).Topic)
		x.Conn = bt.Dial(s.T, leader.Addr)
		bt.RequireCode(s.T, "the Produce", x.Produce(12, "v"), bt.ErrNone)
		end := &kmsg.EndTxnRequest{TransactionalID: x.ID, ProducerID: x.ProducerID, ProducerEpoch: x.Epoch, Commit: true}
		defer hang(bt.Pick(leader, coordinator), "")()
		s.wantWithin(lab.PauseMax, "EndTxn", func() { coordinator.Request(s.T, end, 5) })
	})
}

func TestN96ShareAcknowledgeIsAnsweredWhileADiskHangs(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader := bt.Pick(s.Nodes...)
		p := s.NewPartition(leader)
		group, _ := s.Controller(s.T, leader).NewQueue(s.T, p.Topic)
		member := leader.NewShareConsumer(s.T, group, p.Topic)
		member.Take()
		defer hang(bt.Pick(s.Nodes...), "")()
		s.wantWithin(lab.PauseMax, "ShareAcknowledge", func() { member.AckAll("a") })
	})
}

func TestN97SearchOnAHungDiskEnds(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader := bt.Pick(s.Nodes...)
		p := s.NewPartition(leader)
		for _, path := range segmentsOf(leader) {
			s.Check(leader.Disk().Evict(path))
		}
		leader.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k == disktest.KindRead && strings.HasSuffix(path, ".msg") && strings.Contains(path, fmt.Sprintf("%x", p.Topic.ID)) {
				select {}
			}
		}
		conn := bt.Dial(s.T, leader.Addr)
		conn.Send(bt.ListOffsetsRequest(p.Topic, 0, 1), 7)
		s.wantWithin(7*time.Second, "the close", func() { conn.MustClose() })
	})
}
