package operations

import (
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

func TestW58QueueThatCannotLoadHidesNoOtherLag(t *testing.T) {
	const stateTopic = "__share_group_state"
	b := bt.Start(t, nil)
	topic := b.CreateTopic(t, "jobs", 1, nil)
	loaded, m := b.NewQueue(t, topic)
	m.MustProduce(topic, 0, bt.Numbered(0, 3))
	bt.Want(t, "the loaded queue", m.ShareOffset(loaded, topic.Name, 0), "start -1 lag -1")

	// No state can be loaded while its topic cannot be created.
	code, message := m.SetBrokerConfigs(false, map[string]string{"cordoned.log.dirs": "*"})
	bt.Want(t, "the cordon: "+message, code, bt.ErrNone)
	m.Request(bt.DeleteTopicsRequest(stateTopic), 5)
	broken, _ := b.NewQueue(t, topic)
	bt.Eventually(t, "the lag of one queue, and a sign of the other", func() bool {
		metrics := b.Metrics(t)
		return strings.Contains(metrics, `millrace_group_lag{group="`+loaded+`",partition="0",topic="jobs"} 3`) &&
			strings.Contains(metrics, `millrace_share_unavailable{group="`+broken+`",partition="0",topic="jobs"} 1`)
	})
}
