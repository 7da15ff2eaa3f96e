package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
)

// OffsetForLeaderEpoch (23), versions 0 to 4 (KIP-279, KIP-320): returns the end offset of a leader epoch, so that clients and
// followers can find where their data diverges from the log.

// offsetForLeaderEpoch answers the partitions in request order, including repeated ones.
func (s *Server) offsetForLeaderEpoch(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.OffsetForLeaderEpochRequest)
	resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	for i := range req.Topics {
		in := &req.Topics[i]
		out := kmsg.NewOffsetForLeaderEpochResponseTopic()
		out.Topic = in.Topic
		for j := range in.Partitions {
			p := &in.Partitions[j]
			answer := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			answer.Partition, answer.LeaderEpoch, answer.EndOffset = p.Partition, -1, -1
			found, _, code := r.Locate(in.Topic, p.Partition, p.CurrentLeaderEpoch)
			answer.ErrorCode = code
			if code == errcode.None && p.LeaderEpoch >= 0 {
				answer.LeaderEpoch, answer.EndOffset = found.EndOffsetForEpoch(p.LeaderEpoch)
			}
			out.Partitions = append(out.Partitions, answer)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
