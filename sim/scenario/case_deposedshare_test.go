//go:build sim

package scenario

import (
	"strings"
	"testing"
	"time"

	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestW60DeposedLeaderOfAQueueConfirmsNothingAndSoonDeliversNothing(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		controller := s.Controller(s.T, s.Nodes[0])
		old := s.Others(controller)[0]
		p := s.NewPartition(old)
		p.Write(old, "second")
		p.Write(old, "third")
		group, _ := controller.NewQueue(s.T, p.Topic)
		take := func(c *bt.ShareConsumer, records int32) (got string) {
			s.Await("records are delivered", func() bool { got = c.Poll(bt.Limit(records)); return strings.Contains(got, "#") })
			return got
		}
		early, late := old.NewShareConsumer(s.T, group, p.Topic), old.NewShareConsumer(s.T, group, p.Topic)
		bt.Require(s.T, "the delivery before the firewall", take(early, 1), "0-0#1")
		bt.Require(s.T, "the acknowledgement before the firewall", early.Ack("0-0a"), "ok")

		_, in := routes(old, s.Others(old)...)
		block(kernel.Reject, in...)
		fresh := p.AwaitSuccessor(old).NewShareConsumer(s.T, group, p.Topic)
		bt.Require(s.T, "the delivery at the successor", take(fresh, 2), "1-2#1")
		bt.Require(s.T, "the acknowledgement at the successor", fresh.Ack("1-2a"), "ok")

		got := early.Poll(bt.Limit(1))
		s.T.Logf("the deposed leader answers %q", got)
		if strings.Contains(got, "#") && early.Ack("1-1a") == "ok" {
			s.T.Error("the deposed leader has confirmed an acknowledgement")
		}
		time.Sleep(lab.BeyondSession) // Its lease ends.
		if got := late.Poll(); strings.Contains(got, "#") {
			s.T.Errorf("the deposed leader delivers %s after its lease", got)
		}
	})
}
