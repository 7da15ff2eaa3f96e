//go:build sim

package scenario

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func TestW64IdleQueueIsUnloadedAndContinuesWhereItWas(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(20 * time.Minute)
		s.StartAll()
		controller := s.Controller(s.T, s.Nodes[0])
		n := s.Others(controller)[0] // A scrape of the controller asks for each queue's lag, which loads it.
		p := s.NewPartition(n)
		for _, value := range []string{"second", "third", "fourth"} {
			p.Write(n, value)
		}
		topic := p.Topic
		take := func(group string) (c *bt.ShareConsumer, got string) {
			c = n.NewShareConsumer(s.T, group, topic)
			s.Await("records are delivered", func() bool { got = c.Poll(); return strings.Contains(got, "#") })
			return c, got
		}
		left, _ := controller.NewQueue(s.T, topic)
		c, got := take(left)
		closing := func(q *kmsg.ShareAcknowledgeRequest) { q.ShareSessionEpoch = -1 }
		bt.Require(s.T, "the delivery to a member that leaves", got, "0-3#1")
		bt.Require(s.T, "the acknowledgement of a member that leaves", c.Ack("0-0a 1-1r 2-2a 3-3r", closing), "ok")
		kept, _ := controller.NewQueue(s.T, topic)
		c, got = take(kept)
		bt.Require(s.T, "the delivery to a member that stays", got, "0-3#1")
		bt.Require(s.T, "the acknowledgement of a member that stays", c.Ack("0-3a"), "ok")

		loaded := func() float64 { return n.Metric(s.T, "millrace_share_partitions_loaded") }
		bt.Require(s.T, "the share partitions loaded at first", loaded(), 2)
		time.Sleep(7 * time.Minute) // One group becomes idle.
		bt.Require(s.T, "the share partitions loaded once a group is idle", loaded(), 1)
		_, got = take(left)
		bt.Require(s.T, "what the idle group gets", got, "1-1#2 3-3#2")
	})
}
