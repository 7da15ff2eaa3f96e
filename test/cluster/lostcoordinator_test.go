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
			if committed((lab.WireClient{T: t, Node: coordinator}), "g")[0] == int16(0) {
				return true
			}
		}
		time.Sleep(20 * time.Millisecond)
		return false
	})
	return coordinator
}

// committed returns the code and the offset of an OffsetFetch.
func committed(w lab.WireClient, group string) []any {
	req := &kmsg.OffsetFetchRequest{Group: group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: w.Topic.Name, Partitions: []int32{0}}}}
	p := w.Node.Request(w.T, req, 1).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]
	return []any{p.ErrorCode, p.Offset}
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
	lab.Sees(t, "N52", "0", found.ErrorCode)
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
	lab.Sees(t, "commits", "0 0", classic.Commit(8, topic, 1, nil), classic.Commit(8, doomed, 1, nil))
	for _, n := range others {
		listed := n.Request(t, kmsg.NewPtrListGroupsRequest(), 4).(*kmsg.ListGroupsResponse)
		lab.Sees(t, "N51", fmt.Sprint(first.ID, 16, 16, 0, 0), findGroupCoordinator(t, n).NodeID,
			n.NewMember(t, "g").Commit(8, topic, 9, nil), committed(lab.WireClient{T: t, Node: n, Topic: topic}, "g")[0],
			listed.ErrorCode, len(listed.Groups))
	}
	awaitAdminMatch(t, others[1], "/api/groups", `"lag":\s*4\b`)
	carryOn := func(at *bt.Node, offset int64) {
		t.Helper()
		epoch := modern.Epoch
		classic.Conn, modern.Conn = bt.Dial(t, at.Addr), bt.Dial(t, at.Addr)
		lab.Sees(t, "N53 offset", fmt.Sprint(0, offset), committed(lab.WireClient{T: t, Node: at, Topic: topic}, "g")...)
		lab.Sees(t, "N53 classic", "0 mine 0", classic.Heartbeat(),
			string(classic.Sync(nil).MemberAssignment), classic.Commit(8, topic, offset+1, nil))
		code := modern.Beat().ErrorCode
		lab.Sees(t, "N53 consumer", fmt.Sprint(0, epoch, 1), code, modern.Epoch, modern.Partitions())
		worker.Conn, epoch = modern.Conn, worker.Epoch
		code = worker.Beat().ErrorCode
		lab.Sees(t, "N53 share", fmt.Sprint(0, epoch, 1), code, worker.Epoch, len(at.NewShareMember(t, "q").DescribeShareGroup("q").Members))
	}

	first.Pause(t)
	awaitAdminMatch(t, others[0], "/api/group?id=g", classic.ID)
	second := awaitGroupCoordinator(t, c, first)
	carryOn(second, 1)
	stale := lab.WireClient{T: t, Node: first, Topic: topic}.Begin(&kmsg.OffsetFetchRequest{Version: 7, Group: "g"})
	first.Resume(t)
	if r := stale().(*kmsg.OffsetFetchResponse); r.ErrorCode != 16 {
		lab.Sees(t, "offsets at the woken coordinator", "3", r.Topics[0].Partitions[0].Offset+r.Topics[1].Partitions[0].Offset)
	}

	second.Request(t, bt.DeleteTopicsRequest(doomed.Name), 5)
	second.Kill(t)
	carryOn(awaitGroupCoordinator(t, c, second), 2)
	awaitAdminMatch(t, first, "/metrics", `millrace_group_offsets 1\n`)
}
