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
		lab.Sees(s.T, "before the firewall", "0-0#1 ok", take(early, 1), early.Ack("0-0a"))

		_, in := routes(old, s.Others(old)...)
		block(kernel.Reject, in...)
		fresh := p.AwaitSuccessor(old).NewShareConsumer(s.T, group, p.Topic)
		lab.Sees(s.T, "at the successor", "1-2#1 ok", take(fresh, 2), fresh.Ack("1-2a"))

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
