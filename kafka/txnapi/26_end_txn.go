package txnapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/kafka/txn"
)

// EndTxn (26), versions 0 to 5: v2 adds PRODUCER_FENCED, v5 bumps the epoch and returns the producer (KIP-890).

// End commits or aborts a transaction. It answers once the decision is durable and the markers are written, but waits at most
// 100 ms for the markers.
func (s *Service) End(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.EndTxnRequest)
	resp := req.ResponseKind().(*kmsg.EndTxnResponse)
	producer := txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	q := txn.End{ID: req.TransactionalID, Producer: producer, Commit: req.Commit, Raises: r.Version >= 5}
	result := txn.Result{Code: errcode.TransactionalIDAuthorizationFailed}
	if r.May(acl.TransactionalID, q.ID) {
		result.Code = admit(q.ID)
	}
	if result.Code == errcode.None && q.Raises && q.Producer.Epoch >= txn.EpochMax {
		q.SpareID, result.Code = s.spareID(r.Ctx)
	}
	if result.Code == errcode.None {
		result = s.ask(r.Ctx, func(c *group.Coordinator, now group.Now, done func(txn.Result)) { c.Transactions().End(now, q, done) })
	}
	resp.ErrorCode, resp.ProducerID, resp.ProducerEpoch = fencedFor(req, 2, result.Code), -1, -1
	if result.Code == errcode.None {
		resp.ProducerID, resp.ProducerEpoch = result.Producer.ID, result.Producer.Epoch
	}
	return resp
}
