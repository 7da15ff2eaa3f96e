package txnapi

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/kafka/txn"
	"millrace/node"
)

// InitProducerId (22), versions 0 to 5: v3 adds the producer's current ID and epoch (KIP-360), v4 adds PRODUCER_FENCED
// (KIP-588).

// InitProducerID gives an idempotent producer a new ID, even if it already has one, as in Kafka. For a transactional ID, it
// fences the previous producer and aborts its transaction.
func (s *Service) InitProducerID(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.InitProducerIDRequest)
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	result := s.initProducer(r, req)
	resp.ErrorCode = fencedFor(req, 4, result.Code)
	if resp.ErrorCode != errcode.None {
		result.Producer = txn.Producer{ID: -1, Epoch: -1}
	}
	resp.ProducerID, resp.ProducerEpoch = result.Producer.ID, result.Producer.Epoch
	return resp
}

func (s *Service) initProducer(r *call.Request, req *kmsg.InitProducerIDRequest) txn.Result {
	id, code := req.TransactionalID, errcode.None
	switch {
	case id == nil && !r.Session.Rights().AllowsAny(r.Operation, acl.Topic) &&
		!r.Session.Authorize(acl.IdempotentWrite, acl.Cluster, acl.ClusterName):
		code = errcode.ClusterAuthorizationFailed
	case id != nil && !r.May(acl.TransactionalID, *id):
		code = errcode.TransactionalIDAuthorizationFailed
	case (req.ProducerID == -1) != (req.ProducerEpoch == -1):
		code = errcode.InvalidRequest
	case id != nil:
		code = admit(*id)
	}
	if code != errcode.None {
		return txn.Result{Code: code}
	}
	spare, code := s.spareID(r.Ctx)
	if id == nil || code != errcode.None {
		return txn.Result{Code: code, Producer: txn.Producer{ID: spare}}
	}
	producer := txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	q := txn.Init{ID: *id, Producer: producer, Timeout: req.TransactionTimeoutMillis, SpareID: spare}
	result := s.ask(r.Ctx, func(c *group.Coordinator, now group.Now, done func(txn.Result)) { c.Transactions().Init(now, q, done) })
	if result.Crowds {
		s.noteCrowding(r, result.Code)
	}
	return result
}

// noteCrowding counts a request for a new transactional ID while the coordinator has very many.
func (s *Service) noteCrowding(r *call.Request, code int16) {
	refused := 0
	if code != errcode.None {
		refused = 1
	}
	by := node.FloodClient{ID: r.ClientID, User: r.Session.User(), Host: node.HostOf(r.Remote)}
	if report, due := s.flood.Note(by, 1, refused, "transactional.id", "millrace.transactions.bytes.max"); due {
		s.node.Logger.Warn("very many transactional ids: idle ones are evicted, and new ones refused if none is idle", report)
	}
}

// spareID returns an unused producer ID. Without a quorum, only the rest of the current block is available.
func (s *Service) spareID(ctx context.Context) (id int64, code int16) {
	if s.node.Clustered() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.node.Config.Cluster.SessionTimeout)
		defer cancel()
		if s.node.CutOff() {
			cancel()
		}
	}
	id, err := s.node.ProducerIDs.Next(ctx)
	if err == nil {
		return id, errcode.None
	}
	if !s.node.CutOff() { // Being cut off is logged elsewhere, once.
		s.node.Logger.Warn("cannot allocate a producer id", "error", err)
	}
	return -1, errcode.CoordinatorLoadInProgress // Clients retry this code, whereas a timeout is fatal to some.
}
