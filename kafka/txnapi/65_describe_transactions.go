package txnapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/kafka/txn"
)

// DescribeTransactions (65), version 0 (KIP-664). Unlike in Kafka, a transaction's groups do not appear as partitions of
// __consumer_offsets.

// Describe answers each transactional id once, however often it is named.
func (s *Service) Describe(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DescribeTransactionsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	ids, found := slices.DeleteFunc(req.TransactionalIDs, new(call.Seen[string]).Again), map[string]txn.Change{}
	code := s.ask(r.Ctx, func(c *group.Coordinator, _ group.Now, done func(txn.Result)) {
		for _, id := range ids {
			if t, ok := c.Transactions().Describe(id); ok {
				found[id] = t
			}
		}
		done(txn.Result{})
	}).Code
	for _, id := range ids {
		out := kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: code}
		switch {
		case !r.May(acl.TransactionalID, id):
			out.ErrorCode = errcode.TransactionalIDAuthorizationFailed
		case id == "":
			out.ErrorCode = errcode.InvalidRequest
		case code != errcode.None:
		case found[id].ID == "":
			out.ErrorCode = errcode.TransactionalIDNotFound
		default:
			s.describe(r, found[id], &out)
		}
		resp.TransactionStates = append(resp.TransactionStates, out)
	}
	return resp
}

func (s *Service) describe(r *call.Request, t txn.Change, out *kmsg.DescribeTransactionsResponseTransactionState) {
	out.State, out.TimeoutMillis, out.StartTimestamp = t.Phase.String(), t.Timeout, t.Started
	out.ProducerID, out.ProducerEpoch = t.Producer.ID, t.Producer.Epoch
	image := s.node.Image()
	for _, id := range t.Partitions {
		topic := image.TopicByID(id.Topic)
		if topic == nil || !r.Session.Rights().Allows(acl.Describe, acl.Topic, topic.Name) {
			continue
		}
		if n := len(out.Topics); n == 0 || out.Topics[n-1].Topic != topic.Name {
			out.Topics = append(out.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: topic.Name})
		}
		last := &out.Topics[len(out.Topics)-1]
		last.Partitions = append(last.Partitions, id.Partition)
	}
}
