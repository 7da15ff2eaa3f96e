package adminapi

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta"
	"millrace/node"
)

// DescribeQuorum (55), versions 0 to 2 (KIP-595; v1 timestamps, KIP-836; v2 addresses, KIP-853). Epochs are Raft terms,
// offsets count Raft entries, and observers are learners. Without a leader that responds, the answer has leader -1 and the members
// that this node knows.

// How long the leader's view is awaited. A node that has already lost contact will hardly get it.
const (
	quorumWait       = 5 * time.Second
	quorumWaitCutOff = time.Second
)

// DescribeQuorum returns the Raft leader's view, whichever node is asked.
func (s *Service) DescribeQuorum(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DescribeQuorumRequest)
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	if t := req.Topics; len(t) != 1 || t[0].Topic != node.ReservedTopic || len(t[0].Partitions) != 1 || t[0].Partitions[0].Partition != 0 {
		for _, in := range req.Topics {
			out := kmsg.DescribeQuorumResponseTopic{Topic: in.Topic}
			for _, p := range in.Partitions {
				out.Partitions = append(out.Partitions, kmsg.DescribeQuorumResponseTopicPartition{
					Partition: p.Partition, ErrorCode: errcode.UnknownTopicOrPartition,
				})
			}
			resp.Topics = append(resp.Topics, out)
		}
		return resp
	}
	wait := quorumWait
	if s.node.CutOff() {
		wait = quorumWaitCutOff
	}
	ctx, cancel := context.WithTimeout(r.Ctx, wait)
	defer cancel()
	quorum, err := s.node.Raft.Quorum(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		quorum = s.node.Raft.LastQuorum()
	} else if err != nil {
		resp.ErrorCode, resp.ErrorMessage = failure(err)
		return resp
	}
	out := kmsg.DescribeQuorumResponseTopicPartition{
		LeaderID: quorum.Leader, LeaderEpoch: int32(quorum.Term), HighWatermark: int64(quorum.Commit),
	}
	now := time.Now()
	for _, m := range quorum.Members {
		if state := memberState(m, quorum.Commit, now); m.Voter {
			out.CurrentVoters = append(out.CurrentVoters, state)
		} else {
			out.Observers = append(out.Observers, state)
		}
		described := kmsg.DescribeQuorumResponseNode{NodeID: m.NodeID}
		if host, port, err := net.SplitHostPort(m.Address); err == nil {
			number, _ := strconv.ParseUint(port, 10, 16)
			described.Listeners = []kmsg.DescribeQuorumResponseNodeListener{{Name: "PEER", Host: host, Port: uint16(number)}}
		}
		resp.Nodes = append(resp.Nodes, described)
	}
	partitions := []kmsg.DescribeQuorumResponseTopicPartition{out}
	resp.Topics = []kmsg.DescribeQuorumResponseTopic{{Topic: node.ReservedTopic, Partitions: partitions}}
	return resp
}

func memberState(m meta.MemberProgress, commit uint64, now time.Time) kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
	state := kmsg.DescribeQuorumResponseTopicPartitionReplicaState{
		ReplicaID: m.NodeID, LogEndOffset: -1, LastFetchTimestamp: -1, LastCaughtUpTimestamp: -1,
	}
	binary.BigEndian.PutUint64(state.ReplicaDirectoryID[8:], m.ID)
	if m.Match > 0 {
		state.LogEndOffset = int64(m.Match)
	}
	if m.Silent >= 0 {
		state.LastFetchTimestamp = now.Add(-m.Silent).UnixMilli()
	}
	if m.Match >= commit {
		state.LastCaughtUpTimestamp = state.LastFetchTimestamp
	}
	return state
}
