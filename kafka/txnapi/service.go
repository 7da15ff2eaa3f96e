// Package txnapi answers the Kafka APIs of transactions, with one file per API key, and makes the calls between brokers that
// they need. A partition's leader adds it to a transaction at the coordinator (enrol.go) and asks about transactions that seem
// to hang (rescue.go), and the coordinator has the leaders write markers (markers.go). The pure coordinator of kafka/txn runs
// on the goroutine of kafka/coordinator.
package txnapi

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/kafka/txn"
	"millrace/node"
)

// Coordinator gives access to this node's coordinators. It is implemented by coordinator.Service.
type Coordinator interface {
	// Run runs f on the coordinators' goroutine. It returns false, and f never runs, unless this node coordinates.
	Run(f func(*group.Coordinator, group.Now)) bool
	// Confirmed asks a quorum whether this node still coordinates. It blocks.
	Confirmed() bool
}

// Service answers the APIs. It is safe for concurrent use.
type Service struct {
	node        *node.Node
	coordinator Coordinator
	markers     *MarkerWriter
	requests    sync.WaitGroup
	flood       node.Flood
}

// New returns a service. It starts serving the calls of other brokers, and ends hanging transactions until ctx is done.
func New(ctx context.Context, n *node.Node, c Coordinator, markers *MarkerWriter) *Service {
	s := &Service{node: n, coordinator: c, markers: markers}
	enrolMethod.Serve(n.RPC, s.serveEnrolment)
	judgeMethod.Serve(n.RPC, s.serveJudge)
	s.requests.Go(func() { s.rescue(ctx) })
	return s
}

// Wait returns when all requests are answered. The coordinator must have stopped, and the context of New ended.
func (s *Service) Wait() { s.requests.Wait() }

// Later runs a handler that waits for the coordinator on a goroutine of its own, so that it holds no worker.
func (s *Service) Later(handle call.Handler) func(*call.Request) {
	return func(r *call.Request) { s.requests.Go(func() { r.Reply(handle(r)) }) }
}

// admit returns an error code if a request for a transactional ID must be refused without asking the coordinator.
func admit(id string) int16 {
	if id == "" {
		return errcode.InvalidRequest
	}
	return errcode.None
}

// ask runs f on the coordinator and waits for its result. Unless that is backed by a replicated change, or is a successful
// verification, it counts only if a quorum confirms that this node is still the coordinator. A deposed one would wrongly fence a
// producer with a newer epoch.
func (s *Service) ask(ctx context.Context, f func(c *group.Coordinator, now group.Now, done func(txn.Result))) txn.Result {
	answer := make(chan txn.Result, 1)
	if s.coordinator.Run(func(c *group.Coordinator, now group.Now) { f(c, now, func(r txn.Result) { answer <- r }) }) {
		select {
		case r := <-answer:
			if r.Logged || r.Verified || s.coordinator.Confirmed() {
				return r
			}
		case <-ctx.Done():
		}
	}
	return txn.Result{Code: errcode.NotCoordinator}
}

// fencedFor replaces PRODUCER_FENCED with INVALID_PRODUCER_EPOCH for request versions below since, which lack that code.
func fencedFor(request kmsg.Request, since int16, code int16) int16 {
	if code == errcode.ProducerFenced && request.GetVersion() < since {
		return errcode.InvalidProducerEpoch
	}
	return code
}
