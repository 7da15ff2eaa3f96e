package cluster

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// The records' timestamps lie ahead, so the time of the join would not skip them: only the leader's high watermark does.
func TestW29CoordinatorAsksTheLeaderWhereLatestIs(t *testing.T) {
	t.Parallel()
	c := newPatientCluster(t)
	c.Start(t)
	coordinator := awaitGroupCoordinator(t, c)
	others := c.Others(coordinator)
	topic := c.NewTopic(t, nil, []int32{others[0].ID})
	ahead := bt.NewBatch(bt.Values(time.Now().Add(30*time.Minute).UnixMilli(), "a", "b", "c")...)
	bt.RequireCode(t, "the Produce of records from the future",
		lab.WireClient{T: t, Node: others[0], Topic: topic}.Produce(-1, ahead).ErrorCode, bt.ErrNone)
	var group string
	bt.Eventually(t, "a new group begins at the end", func() bool { // on a busy host the leader may answer too late
		group = bt.FreshName("q")
		m := coordinator.NewShareMember(t, group, topic.Name).Join()
		req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
		topics := m.Request(req, 1).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics
		return len(topics) == 1 && topics[0].Partitions[0].StartOffset == 3
	})
	lab.WireClient{T: t, Node: others[0], Topic: topic}.Commit()
	awaitAdminMatch(t, others[1], "/api/group?id="+group, `"start_offset":3,"lag":1,`)
	awaitAdminMatch(t, coordinator, "/metrics", `millrace_group_lag{group="`+group+`".* 1\n`)
}
