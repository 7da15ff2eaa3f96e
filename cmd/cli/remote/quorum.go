package remote

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/node"
)

// RaftMember is a voter or an observer of the metadata quorum.
type RaftMember = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

// QuorumView is the metadata quorum as one node sees it.
type QuorumView struct {
	kmsg.DescribeQuorumResponseTopicPartition
	Peers map[int32]string
}

// MemberIDs returns the node ids of members.
func MemberIDs(members []RaftMember) []int32 {
	ids := []int32{}
	for _, m := range members {
		ids = append(ids, m.ReplicaID)
	}
	return ids
}

func quorumRequest() *kmsg.DescribeQuorumRequest {
	topic := kmsg.DescribeQuorumRequestTopic{Topic: node.ReservedTopic, Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}
	return &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{topic}}
}

// Quorum asks one broker for its view of the metadata quorum.
func (s *Session) Quorum(ctx context.Context) (*QuorumView, error) {
	resp, err := quorumRequest().RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	return parseQuorum(resp)
}

// secondOpinionWait is how long silent brokers can delay SecondOpinion.
const secondOpinionWait = 2 * time.Second

// SecondOpinion is for a session whose broker knows no controller, which may be that broker's own fault. It returns a broker
// that knows one and its view, or a nil view.
func (s *Session) SecondOpinion(ctx context.Context, first *QuorumView) (from int32, second *QuorumView) {
	ctx, cancel := context.WithTimeout(ctx, secondOpinionWait)
	defer cancel()
	requests := map[int32]kmsg.Request{}
	for _, id := range MemberIDs(first.CurrentVoters) {
		requests[id] = quorumRequest()
	}
	RequestEach(ctx, s, requests, func(id int32, resp kmsg.Response, err error) {
		if err != nil || second != nil {
			return
		}
		if q, err := parseQuorum(resp.(*kmsg.DescribeQuorumResponse)); err == nil && q.LeaderID >= 0 {
			from, second = id, q
		}
	})
	return from, second
}

func parseQuorum(resp *kmsg.DescribeQuorumResponse) (*QuorumView, error) {
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil, fmt.Errorf("the broker does not describe its quorum: %v", Refusal(resp.ErrorCode, resp.ErrorMessage))
	}
	q := &QuorumView{resp.Topics[0].Partitions[0], map[int32]string{}}
	for _, n := range resp.Nodes {
		for _, l := range n.Listeners {
			q.Peers[n.NodeID] = HostPort(l.Host, int32(l.Port))
		}
	}
	return q, Refusal(q.ErrorCode, q.ErrorMessage)
}
