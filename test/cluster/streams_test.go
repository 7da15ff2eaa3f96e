package cluster

import (
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func TestR21StreamsGroupSurvivesItsCoordinator(t *testing.T) {
	t.Parallel()
	c := newPatientCluster(t)
	for _, n := range c.Nodes {
		maps.Copy(n.Settings, bt.StreamsSettings())
	}
	c.Start(t)
	first := awaitGroupCoordinator(t, c)
	topic, changelog := c.NewTopic(t, nil, []int32{1, 2, 3}, []int32{2, 3, 1}), kmsg.TopicInfo{Topic: "changelog", ReplicationFactor: 3}
	conn := bt.Dial(t, first.Addr)
	a, b := conn.NewThread("g", topic.Name, changelog), conn.NewThread("g", topic.Name, changelog)
	bt.SettleThreads("1 active, 1 standby", a, b)
	astray := bt.Dial(t, c.Others(first)[0].Addr).NewThread("g", topic.Name)
	astray.Beat()
	bt.RequireCode(t, "a heartbeat at another node", astray.Last.ErrorCode, bt.ErrNotCoordinator)
	before := fmt.Sprint(a.Epoch, a.Active)

	first.Kill(t)
	conn = bt.Dial(t, awaitGroupCoordinator(t, c, first).Addr)
	a.Conn, b.Conn = conn, conn
	bt.SettleThreads("1 active, 1 standby", a, b)
	bt.Require(t, "the epoch and the active tasks at the next coordinator", fmt.Sprint(a.Epoch, a.Active), before)
	b.Leave()
	bt.SettleThreads("2 active, 0 standby", a)
}
