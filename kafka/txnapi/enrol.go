package txnapi

import (
	"context"
	"fmt"

	"millrace/engine"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/kafka/txn"
	"millrace/node/rpc"
)

var enrolMethod = rpc.Method[txn.Enrolment, txn.Result]{Name: "txn.enrol"}

// Enrol asks the coordinator, on whichever node it runs, to add or verify the partitions of a Produce request. It keeps
// retrying through elections and while the previous transaction's markers are written, until ctx is done. It then ends any other
// transaction that the producer has left open in these partitions, which would keep the batches out.
func (s *Service) Enrol(ctx context.Context, q txn.Enrolment) (txn.Result, error) {
	r, err := enrolMethod.Await(ctx, s.node.RPC, s.node.RPC.Controller, q)
	if err == nil && (r.Code == errcode.None || r.Started != 0) {
		s.markers.rescueWhere(ctx, q.Producer.ID, q.Partitions, func(x engine.OpenTransaction) bool {
			return x.ProducerEpoch < q.Producer.Epoch || (x.Started != 0 && x.Started != r.Started)
		})
	}
	return r, err
}

func (s *Service) serveEnrolment(ctx context.Context, q txn.Enrolment) (txn.Result, error) {
	r := s.enrol(ctx, q)
	if r.Code == errcode.NotCoordinator || r.Code == errcode.ConcurrentTransactions || r.Code == errcode.CoordinatorNotAvailable {
		return r, askAgain(r)
	}
	return r, nil
}

func (s *Service) enrol(ctx context.Context, q txn.Enrolment) txn.Result {
	if code := admit(q.ID); code != errcode.None {
		return txn.Result{Code: code}
	}
	return s.ask(ctx, func(c *group.Coordinator, now group.Now, done func(txn.Result)) {
		c.Transactions().Enrol(now, q, nil, done)
	})
}

func askAgain(r txn.Result) error {
	return fmt.Errorf("%w: the transaction coordinator answers with code %d", rpc.ErrRetry, r.Code)
}
