package cluster

import (
	"fmt"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

func TestT50MarkerLostInAnUncleanElectionIsWrittenAgain(t *testing.T) {
	t.Parallel()
	c := newPatientCluster(t)
	c.Start(t)
	leader, follower, third := c.Node(1), c.Node(2), c.Node(3)
	topic := c.NewTopic(t, map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}, []int32{1, 2})
	x := &bt.Transactor{Topic: topic, ID: "lost", MayBreak: true}
	anywhere := func(what string, request func() int16, nodes ...*bt.Node) {
		bt.Eventually(t, what, func() bool {
			nodes = append(nodes[1:], nodes[0])
			x.Conn = bt.Dial(t, nodes[0].Addr)
			return request() == bt.ErrNone
		})
	}
	anywhere("init", func() int16 { return x.Init(600_000) }, c.Nodes...)
	anywhere("produce", func() int16 { return x.Produce(12, "committed") }, leader)
	follower.Kill(t)
	anywhere("commit", func() int16 { return x.End(5, true) }, leader, third)
	anywhere("the markers are written", func() int16 { return x.Init(600_000) }, leader, third)

	leader.Kill(t)
	follower.Restart(t)
	bt.Eventually(t, "the rescue is logged", func() bool { return strings.Contains(follower.Log(), "a hanging transaction was ended") })
	p := bt.Dial(t, follower.Addr).FetchParts(bt.CommittedFetch(topic, bt.FetchFrom{}))[0]
	records, _, err := bt.Delivered(p, 0)
	bt.Want(t, "records, last stable offset", fmt.Sprint(len(records), p.LastStableOffset, err), "1 2 <nil>")
}
