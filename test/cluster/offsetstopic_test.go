package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/meta/config"
	bt "millrace/test/brokertest"
)

func TestOffsetsTopicSurvivesItsLeaderAndTheCoordinator(t *testing.T) {
	bt.Long(t)
	t.Parallel()
	c := newPatientCluster(t, config.FillOffsetsTopic+"=true")
	c.Start(t)
	topic, offsets := c.NewTopic(t, nil, []int32{1, 2, 3}), bt.Topic{Name: "__consumer_offsets"}
	commit := func(group string, offset int64, away ...*bt.Node) {
		bt.Eventually(t, "the commit is taken", func() bool {
			m := awaitGroupCoordinator(t, c, away...).NewMember(t, group)
			m.Generation = -1
			return m.Commit(8, topic, offset, nil) == bt.ErrNone
		})
	}
	leader := func(away ...*bt.Node) *bt.Node {
		p := c.Others(away...)[0].AwaitPartition(t, offsets, 0, func(p bt.Partition) bool {
			return p.Leader >= 0 && c.Node(p.Leader).Alive() && len(p.ISR) == 3-len(away)
		})
		return c.Node(p.Leader)
	}
	await := func(want string, away ...*bt.Node) {
		bt.AwaitOffsetsTopic(t, want, func() *bt.Conn { return bt.Dial(t, leader(away...).Addr) })
	}
	bt.Eventually(t, "the topic is created unasked", func() bool {
		all := bt.MetadataRequest()
		all.Topics = nil
		return len(c.Node(1).Request(t, all, 12).(*kmsg.MetadataResponse).Topics) == 2
	})
	commit("a", 1)
	commit("b", 1)
	await("a=1 b=1")

	lost := leader()
	lost.Kill(t)
	commit("a", 2, lost)
	await("a=2 b=1", lost)
	lost.Restart(t)
	leader()

	lost = awaitGroupCoordinator(t, c)
	lost.Kill(t)
	bt.Eventually(t, "the group is deleted", func() bool {
		code := bt.Dial(t, awaitGroupCoordinator(t, c, lost).Addr).DeleteGroup("b")
		return code == bt.ErrNone || code == kerr.GroupIDNotFound.Code
	})
	commit("a", 3, lost)
	await("a=3", lost)
}
