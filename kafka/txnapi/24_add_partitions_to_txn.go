package txnapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/txn"
)

// AddPartitionsToTxn (24), versions 0 to 5: v2 adds PRODUCER_FENCED. v4 and v5 are used between Kafka's brokers; they carry
// several transactions and can verify without adding (KIP-890).

type (
	namedPartitions    = kmsg.AddPartitionsToTxnRequestTransactionTopic
	answeredPartitions = kmsg.AddPartitionsToTxnResponseTransactionTopic
	answeredPartition  = kmsg.AddPartitionsToTxnResponseTransactionTopicPartition
)

// AddPartitions adds either all of the requested partitions to a transaction or none.
func (s *Service) AddPartitions(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.AddPartitionsToTxnRequest)
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	if r.Version >= 4 {
		if !r.Session.Authorize(acl.ClusterAction, acl.Cluster, acl.ClusterName) {
			resp.ErrorCode = errcode.ClusterAuthorizationFailed
			return resp
		}
		r.Session = s.node.Access.Internal()
		for _, t := range req.Transactions {
			resp.Transactions = append(resp.Transactions, kmsg.AddPartitionsToTxnResponseTransaction{
				TransactionalID: t.TransactionalID, Topics: s.addPartitions(r, t),
			})
		}
		return resp
	}
	t := kmsg.AddPartitionsToTxnRequestTransaction{
		TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch,
	}
	for _, topic := range req.Topics {
		t.Topics = append(t.Topics, namedPartitions(topic))
	}
	for _, topic := range s.addPartitions(r, t) {
		out := kmsg.AddPartitionsToTxnResponseTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (s *Service) addPartitions(r *call.Request, t kmsg.AddPartitionsToTxnRequestTransaction) []answeredPartitions {
	q := txn.Enrolment{ID: t.TransactionalID, Producer: txn.Producer{ID: t.ProducerID, Epoch: t.ProducerEpoch}, VerifyOnly: t.VerifyOnly}
	allowed, image := r.May(acl.TransactionalID, q.ID), s.node.Image()
	out := make([]answeredPartitions, len(t.Topics))
	var codes []*int16 // Parallel to q.Partitions.
	result := txn.Result{}
	for i, in := range t.Topics {
		topic, err := r.Topic(in.Topic).Find(image)
		code := errcode.Of(err)
		if !allowed {
			code = errcode.TransactionalIDAuthorizationFailed
		} else if err == nil && s.node.CheckWritable(topic) != nil {
			code = errcode.TopicAuthorizationFailed
		}
		out[i] = answeredPartitions{Topic: in.Topic, Partitions: make([]answeredPartition, len(in.Partitions))}
		for j, index := range in.Partitions {
			p := &out[i].Partitions[j]
			p.Partition, p.ErrorCode = index, code
			if code == errcode.None && topic.Partition(index) == nil {
				p.ErrorCode = errcode.UnknownTopicOrPartition
			}
			if p.ErrorCode != errcode.None {
				result.Code = errcode.OperationNotAttempted
				continue
			}
			q.Partitions, codes = append(q.Partitions, model.ShardID{Topic: topic.ID, Partition: index}), append(codes, &p.ErrorCode)
		}
	}
	if result.Code == errcode.None && len(codes) > 0 {
		result = s.enrol(r.Ctx, q)
	}
	for i, code := range result.Codes(q.Partitions) {
		*codes[i] = fencedFor(r.Body, 2, code)
	}
	return out
}
