package cluster

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// takeAt fetches from a node until it is the leader and has loaded the share state.
func takeAt(t *testing.T, n *bt.Node, group string, topic bt.Topic) (c *bt.ShareConsumer, got string) {
	t.Helper()
	c = n.NewShareConsumer(t, group, topic)
	bt.Eventually(t, "records", func() bool { got = c.Poll(); return strings.Contains(got, "#") })
	return c, got
}

// accept repeats an acknowledgement of the oldest records, which is harmless, until it is confirmed.
func accept(t *testing.T, c *bt.ShareConsumer, acks string) {
	t.Helper()
	bt.Eventually(t, "a confirmation", func() bool { return c.Ack(acks) == "ok" })
}

func TestW48W49ShareStateFollowsTheLeader(t *testing.T) {
	t.Parallel()
	c := bt.NewCluster(t, 3, "auto.leader.rebalance.enable=false")
	c.Start(t)
	first := c.NewTopic(t, nil, []int32{1, 2, 3})
	group, _ := c.Controller(t, c.Node(1)).NewQueue(t, first)
	c.Node(1).AwaitPartition(t, first, 0, bt.InSync)
	bt.Dial(t, c.Node(1).Addr).MustProduce(first, 0, bt.Numbered(0, 1))
	takeAt(t, c.Node(1), group, first)

	late := c.Add(t) // after the state topic was placed
	topic := c.NewTopic(t, nil, []int32{late.ID, 2, 3})
	group, _ = c.Controller(t, c.Node(1)).NewQueue(t, topic)
	late.AwaitPartition(t, topic, 0, bt.InSync)
	bt.Dial(t, late.Addr).MustProduce(topic, 0, bt.Numbered(0, 10))
	old, got := takeAt(t, late, group, topic)
	accept(t, old, "0-3a")
	bt.Require(t, "W49 the delivered records", got, "0-9#1")
	bt.Require(t, "W49 the group's offset", bt.Dial(t, c.Node(1).Addr).ShareOffset(group, topic.Name, 0), "start 4 lag 6")

	successorOf := func(lost, asked *bt.Node) *bt.Node {
		return c.Node(asked.AwaitPartition(t, topic, 0, func(p kmsg.MetadataResponseTopicPartition) bool {
			return p.Leader >= 0 && p.Leader != lost.ID
		}).Leader)
	}
	late.Pause(t)
	stale := old.AckRequest("4-9j")
	correlation := old.Send(stale, 2)
	second := successorOf(late, c.Node(1))
	successor, got := takeAt(t, second, group, topic)
	accept(t, successor, "4-5a")
	late.Resume(t)
	bt.Require(t, "W48 the records that the successor delivers", got, "4-9#1")
	refusal := old.Receive(stale, correlation).(*kmsg.ShareAcknowledgeResponse).Topics[0].Partitions[0]
	bt.Require(t, "W48 whether the resumed leader refuses the acknowledgement", refusal.ErrorCode != bt.ErrNone, true)

	second.AwaitPartition(t, topic, 0, bt.InSync)
	second.Kill(t)
	_, got = takeAt(t, successorOf(second, c.Node(1)), group, topic)
	bt.Require(t, "W48 the records delivered after another change of leader", got, "6-9#1")
}
