package adminapi

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
)

// DeleteRecords (21), versions 0 to 2 (KIP-107): advances the log start offset of partitions. If a partition is listed twice,
// the last entry wins.

// DeleteRecords waits until the new log start offsets are durable on this broker and have reached the live followers.
func (s *Service) DeleteRecords(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DeleteRecordsRequest)
	resp := req.ResponseKind().(*kmsg.DeleteRecordsResponse)
	last := make(map[call.PartitionName]int64)
	for i := range req.Topics {
		for _, p := range req.Topics[i].Partitions {
			last[call.PartitionName{Topic: req.Topics[i].Topic, Partition: p.Partition}] = p.Offset
		}
	}
	for i := range req.Topics {
		in := &req.Topics[i]
		out := kmsg.NewDeleteRecordsResponseTopic()
		out.Topic = in.Topic
		for _, p := range in.Partitions {
			name := call.PartitionName{Topic: in.Topic, Partition: p.Partition}
			offset, due := last[name]
			if !due {
				continue
			}
			delete(last, name)
			answer := kmsg.NewDeleteRecordsResponseTopicPartition()
			answer.Partition = p.Partition
			answer.LowWatermark, answer.ErrorCode = deleteRecordsOf(r, name, offset)
			out.Partitions = append(out.Partitions, answer)
		}
		resp.Topics = append(resp.Topics, out)
	}
	if s.node.Clustered() {
		ctx, cancel := r.Deadline(req.TimeoutMillis)
		defer cancel()
		s.awaitFollowers(ctx, resp)
	}
	return resp
}

func (s *Service) awaitFollowers(ctx context.Context, resp *kmsg.DeleteRecordsResponse) {
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; p.ErrorCode == errcode.None {
				id, _, err := findPartition(s.node.Image(), t.Topic, p.Partition)
				if err == nil {
					err = s.node.AwaitLogStart(ctx, id, p.LowWatermark)
				}
				p.ErrorCode = errcode.Of(err)
			}
		}
	}
}

func deleteRecordsOf(r *call.Request, name call.PartitionName, offset int64) (int64, int16) {
	p, state, code := r.Locate(name.Topic, name.Partition, -1)
	if code != errcode.None {
		return -1, code
	}
	if c := p.Config; c.CleanupCompact && !c.CleanupDelete || p.Topic.Mirroring() {
		return -1, errcode.PolicyViolation
	}
	if offset == -1 {
		offset = state.HighWatermark
	}
	if offset < 0 || offset > state.HighWatermark {
		return -1, errcode.OffsetOutOfRange
	}
	if offset > state.LogStart { // First, so that no verdict sees the new log start without its cause.
		p.Shard.Throughput().DeletedTo.Store(offset)
	}
	logStart, err := p.Log().DeleteRecords(r.Ctx, offset)
	if err != nil {
		return -1, errcode.Of(err)
	}
	return logStart, errcode.None
}
