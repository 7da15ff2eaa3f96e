package txnapi

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/txn"
)

// WriteTxnMarkers (27), versions 1 and 2: v2 adds the transaction version (KIP-1228). Brokers do not use it among themselves.
// It exists so that operators can end a hanging transaction (KIP-664).

const markerTimeoutMillis = 30_000

// WriteMarkers ends transactions in partitions that this broker leads, without notifying the coordinator.
func (s *Service) WriteMarkers(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.WriteTxnMarkersRequest)
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	ctx, cancel := r.Deadline(markerTimeoutMillis)
	defer cancel()
	refusal := errcode.None
	if !r.Session.Rights().Allows(acl.ClusterAction, acl.Cluster, acl.ClusterName) && !r.May(acl.Cluster, acl.ClusterName) {
		refusal = errcode.ClusterAuthorizationFailed
	}
	for _, m := range req.Markers {
		resp.Markers = append(resp.Markers, s.writeMarker(ctx, r, m, refusal))
	}
	return resp
}

func (s *Service) writeMarker(
	ctx context.Context, r *call.Request, m kmsg.WriteTxnMarkersRequestMarker, refusal int16,
) kmsg.WriteTxnMarkersResponseMarker {
	producer := txn.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch}
	q := markerCall{
		CoordinatorEpoch: m.CoordinatorEpoch,
		Markers:          txn.Markers{Producer: producer, Commit: m.Committed, Raises: m.TransactionVersion >= 2},
	}
	out := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
	for _, in := range m.Topics {
		topic, answer := s.node.Image().TopicByName([]byte(in.Topic)), kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: in.Topic}
		for _, index := range in.Partitions {
			code := refusal
			switch {
			case code != errcode.None:
			case topic == nil:
				code = errcode.UnknownTopicOrPartition
			case m.ProducerID < 0 || m.ProducerEpoch < 0:
				code = errcode.InvalidRequest
			case s.node.CheckWritable(topic) != nil:
				code = errcode.InvalidTopic
			case ctx.Err() != nil:
				code = errcode.RequestTimedOut
			default:
				q.Partitions = []model.ShardID{{Topic: topic.ID, Partition: index}}
				code = s.markers.append(ctx, q)[0]
				if code == errcode.None {
					s.node.Logger.Warn("a transaction was ended by hand in one partition", "topic", in.Topic, "partition", index,
						"producer_id", m.ProducerID, "commit", m.Committed, "remote", r.Remote)
				}
				detail := fmt.Sprintf("partition %d: marker of producer %d, commit %v", index, m.ProducerID, m.Committed)
				r.Audit(code, acl.Topic, in.Topic, detail)
			}
			answer.Partitions = append(answer.Partitions,
				kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: index, ErrorCode: code})
		}
		out.Topics = append(out.Topics, answer)
	}
	return out
}
