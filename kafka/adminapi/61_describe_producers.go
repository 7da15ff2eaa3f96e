package adminapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// DescribeProducers (61), version 0 (KIP-664): lists the producer state of a replica, leader or follower.

// DescribeProducers answers a repeated partition only once, because its list of producers may be long.
func (s *Service) DescribeProducers(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DescribeProducersRequest)
	resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
	var done call.Seen[call.PartitionName]
	for i := range req.Topics {
		in := &req.Topics[i]
		out := kmsg.NewDescribeProducersResponseTopic()
		out.Topic = in.Topic
		for _, p := range in.Partitions {
			if !done.Again(call.PartitionName{Topic: in.Topic, Partition: p}) {
				out.Partitions = append(out.Partitions, s.producersOf(r, in.Topic, p))
			}
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (s *Service) producersOf(r *call.Request, topic string, partition int32) kmsg.DescribeProducersResponseTopicPartition {
	answer := kmsg.NewDescribeProducersResponseTopicPartition()
	answer.Partition = partition
	if !r.May(acl.Topic, topic[:min(len(topic), acl.NameBytesMax+1)]) {
		answer.ErrorCode = errcode.TopicAuthorizationFailed
		return answer
	}
	if err := cluster.CheckTopicName(topic); err != nil {
		answer.ErrorCode, answer.ErrorMessage = errcode.InvalidTopic, call.TextOrNull(err.Error())
		return answer
	}
	shard, code := s.replica(topic, partition)
	if code != errcode.None {
		answer.ErrorCode = code
		return answer
	}
	t := s.node.Image().TopicByID(shard.ID().Topic)
	for _, p := range shard.Producers() {
		if t != nil && t.Mirroring() {
			p.TransactionStart = -1 // Tools would mistake the source's open transaction for a hanging one.
		}
		a := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		a.ProducerID, a.ProducerEpoch = p.ID, int32(p.Epoch)
		a.LastSequence, a.LastTimestamp = p.LastSequence, p.LastTimestamp
		a.CoordinatorEpoch, a.CurrentTxnStartOffset = p.CoordinatorEpoch, p.TransactionStart
		answer.ActiveProducers = append(answer.ActiveProducers, a)
	}
	return answer
}
