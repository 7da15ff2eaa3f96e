package kafka

import (
	"context"
	"log/slog"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// InitProducerId (22), versions 0 to 5 (KIP-98, KIP-360), for idempotent producers. Transactions do not
// exist yet: a transactional id is refused with TRANSACTIONAL_ID_AUTHORIZATION_FAILED, which every client
// takes as final, where "not supported" or "coordinator not available" would make some of them retry for
// ever.

// initProducerID hands out a producer id that nobody had before. A producer that comes with an id and an
// epoch of its own gets a new id as well, as in Kafka.
func (s *Server) initProducerID(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.InitProducerIDRequest)
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	switch rights := r.Session.Rights(); {
	case req.TransactionalID == nil && !rights.AllowsAny(r.Operation, acl.Topic) && !r.Session.Authorize(acl.IdempotentWrite, acl.Cluster, acl.ClusterName):
		resp.ErrorCode = errcode.ClusterAuthorizationFailed
		return resp
	case (req.ProducerID == -1) != (req.ProducerEpoch == -1):
		resp.ErrorCode = errcode.InvalidRequest
		return resp
	case req.TransactionalID != nil && *req.TransactionalID == "":
		resp.ErrorCode = errcode.InvalidRequest
		return resp
	case req.TransactionalID != nil:
		resp.ErrorCode = errcode.TransactionalIDAuthorizationFailed
		return resp
	}
	id, err := s.nextProducerID(r.Ctx)
	if err != nil {
		// Clients retry this one; a timeout would end some of them.
		if !s.node.CutOff() { // which is logged once
			s.o.Logger.Warn("no producer id", slog.Any("error", err))
		}
		resp.ErrorCode = errcode.CoordinatorLoadInProgress
		return resp
	}
	resp.ProducerID, resp.ProducerEpoch = id, 0
	return resp
}

// nextProducerID bounds the wait for a new block of ids. Without a quorum only the rest of the current block is handed out.
func (s *Server) nextProducerID(ctx context.Context) (int64, error) {
	if !s.node.Clustered() {
		return s.node.ProducerIDs.Next(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, s.node.Config.Cluster.SessionTimeout)
	defer cancel()
	if s.node.CutOff() {
		cancel()
	}
	return s.node.ProducerIDs.Next(ctx)
}
