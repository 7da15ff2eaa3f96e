package cluster

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func findGroupCoordinator(t *testing.T, asked *bt.Node) *kmsg.FindCoordinatorResponse {
	return asked.Request(t, &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}, 3).(*kmsg.FindCoordinatorResponse)
}

// awaitGroupCoordinator waits until a node that is not in away is the group coordinator, and returns it.
func awaitGroupCoordinator(t *testing.T, c *bt.Cluster, away ...*bt.Node) (coordinator *bt.Node) {
	bt.Eventually(t, "a node coordinates", func() bool {
		for _, coordinator = range c.Others(away...) {
			if committed(lab.WireClient{T: t, Node: coordinator}, "g").ErrorCode == bt.ErrNone {
				return true
			}
		}
		time.Sleep(20 * time.Millisecond)
		return false
	})
	return coordinator
}

// committed returns the answer of an OffsetFetch for partition 0.
func committed(w lab.WireClient, group string) kmsg.OffsetFetchResponseTopicPartition {
	req := &kmsg.OffsetFetchRequest{Group: group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: w.Topic.Name, Partitions: []int32{0}}}}
	return w.Node.Request(w.T, req, 1).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]
}

func awaitAdminMatch(t *testing.T, n *bt.Node, path, pattern string) {
	t.Helper()
	bt.Eventually(t, fmt.Sprintf("%s of node %d matches %s", path, n.ID, pattern), func() bool {
		time.Sleep(20 * time.Millisecond)
		resp, err := http.Get("http://" + n.AdminAddr + path)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return regexp.MustCompile(pattern).Match(body)
	})
}

func TestN51N52N53CoordinatorMoves(t *testing.T) {
	t.Parallel()
	c := newPatientCluster(t)
	c.Start(t)
	found := findGroupCoordinator(t, c.Node(3))
	bt.RequireCode(t, "N52 the first FindCoordinator", found.ErrorCode, bt.ErrNone)
	first := awaitGroupCoordinator(t, c)
	others := c.Others(first)
	topic, doomed := c.NewTopic(t, nil, []int32{others[0].ID}), c.NewTopic(t, nil, []int32{1})
	for range 5 {
		lab.WireClient{T: t, Node: others[0], Topic: topic}.Commit()
	}
	classic, modern := first.NewMember(t, "g", topic.Name), first.NewConsumer(t, "h", topic.Name)
	classic.Enter()()
	classic.Sync(map[string]string{classic.ID: "mine"})
	modern.Join()
	modern.Own()
	worker := first.NewShareMember(t, "q", topic.Name).Join()
	bt.RequireCode(t, "the commit for the topic that stays", classic.Commit(8, topic, 1, nil), bt.ErrNone)
	bt.RequireCode(t, "the commit for the topic that will be deleted", classic.Commit(8, doomed, 1, nil), bt.ErrNone)
	for _, n := range others {
		listed := n.Request(t, kmsg.NewPtrListGroupsRequest(), 4).(*kmsg.ListGroupsResponse)
		bt.Require(t, "N51 the coordinator that another node names", findGroupCoordinator(t, n).NodeID, first.ID)
		bt.RequireCode(t, "N51 OffsetCommit at another node", n.NewMember(t, "g").Commit(8, topic, 9, nil), bt.ErrNotCoordinator)
		bt.RequireCode(t, "N51 OffsetFetch at another node",
			committed(lab.WireClient{T: t, Node: n, Topic: topic}, "g").ErrorCode, bt.ErrNotCoordinator)
		bt.RequireCode(t, "N51 ListGroups at another node", listed.ErrorCode, bt.ErrNone)
		bt.Require(t, "N51 the groups that another node lists", len(listed.Groups), 0)
	}
	awaitAdminMatch(t, others[1], "/api/groups", `"lag":\s*4\b`)
	carryOn := func(at *bt.Node, offset int64) {
		t.Helper()
		epoch := modern.Epoch
		classic.Conn, modern.Conn = bt.Dial(t, at.Addr), bt.Dial(t, at.Addr)
		fetched := committed(lab.WireClient{T: t, Node: at, Topic: topic}, "g")
		bt.RequireCode(t, "N53 OffsetFetch", fetched.ErrorCode, bt.ErrNone)
		bt.Require(t, "N53 the committed offset", fetched.Offset, offset)
		bt.RequireCode(t, "N53 the classic member's heartbeat", classic.Heartbeat(), bt.ErrNone)
		bt.Require(t, "N53 the classic member's assignment", string(classic.Sync(nil).MemberAssignment), "mine")
		bt.RequireCode(t, "N53 the classic member's commit", classic.Commit(8, topic, offset+1, nil), bt.ErrNone)
		bt.RequireCode(t, "N53 the consumer's heartbeat", modern.Beat().ErrorCode, bt.ErrNone)
		bt.Require(t, "N53 the consumer's epoch", modern.Epoch, epoch)
		bt.Require(t, "N53 the consumer's partitions", modern.Partitions(), 1)
		worker.Conn, epoch = modern.Conn, worker.Epoch
		bt.RequireCode(t, "N53 the share member's heartbeat", worker.Beat().ErrorCode, bt.ErrNone)
		bt.Require(t, "N53 the share member's epoch", worker.Epoch, epoch)
		bt.Require(t, "N53 the members of the share group", len(at.NewShareMember(t, "q").DescribeShareGroup("q").Members), 1)
	}

	first.Pause(t)
	awaitAdminMatch(t, others[0], "/api/group?id=g", classic.ID)
	second := awaitGroupCoordinator(t, c, first)
	carryOn(second, 1)
	stale := lab.WireClient{T: t, Node: first, Topic: topic}.Begin(&kmsg.OffsetFetchRequest{Version: 7, Group: "g"})
	first.Resume(t)
	if r := stale().(*kmsg.OffsetFetchResponse); r.ErrorCode != bt.ErrNotCoordinator {
		bt.Require(t, "the sum of the offsets at the woken coordinator",
			r.Topics[0].Partitions[0].Offset+r.Topics[1].Partitions[0].Offset, 3)
	}

	second.Request(t, bt.DeleteTopicsRequest(doomed.Name), 5)
	second.Kill(t)
	carryOn(awaitGroupCoordinator(t, c, second), 2)
	awaitAdminMatch(t, first, "/metrics", `millrace_group_offsets 1\n`)
}
