package kafka

import (
	"context"
	"slices"
	"time"

	"millrace/access/acl"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/kafka/errcode"
	"millrace/kafka/recordbatch"
	"millrace/kafka/txn"
	"millrace/kafka/wire"
	"millrace/node"
)

// A shard opens a transaction only with an engine.Ticket, which is drawn before the coordinator is asked and is void after a later
// marker. That keeps a delayed batch from opening a transaction that no coordinator will end.
//
// At the first batch that needs a ticket, the request leaves its loop, draws tickets for all its remaining transactional batches,
// asks the coordinator once, and continues. Later batches of the transaction do not ask, except for the first at a new leader if
// the producer predates KIP-890.

const (
	// implicitEnrolmentVersion is the first Produce version that adds its partitions to the transaction itself (KIP-890). For
	// older versions the coordinator only verifies that they were added.
	implicitEnrolmentVersion = 12
	// abortableVersion is the first Produce version whose clients know TRANSACTION_ABORTABLE.
	abortableVersion = 11

	// A request waits for the coordinator for its own timeout, within these bounds.
	enrolmentWaitMin = time.Second
	enrolmentWaitMax = 5 * time.Minute
)

// enrolment is the coordinator's answer for one partition.
type enrolment struct {
	ticket engine.Ticket
	code   int16
}

// beginTransactional records a request's transactional ID, and returns an error code if the client may not use it.
func (p *produceRequest) beginTransactional(id []byte) int16 {
	c := p.e.conn
	if c.transactionalID != string(id) { // Reusing the connection's string saves an allocation per request.
		c.transactionalID = string(id)
	}
	p.transactionalID = c.transactionalID
	p.transactional = true

	if !c.session.Authorize(acl.Write, acl.TransactionalID, p.transactionalID) {
		return errcode.TransactionalIDAuthorizationFailed
	}
	return errcode.None
}

// prepareTransactional sets the ticket and durability of a transactional batch's append, or returns the coordinator's refusal.
func (c *producer) prepareTransactional(p *produceRequest, to node.Partition, a *engine.Append) error {
	a.Durable = c.server.node.FlushesTransactions(to)
	a.Volatile = !c.server.node.Config.TransactionsFlush
	if e := p.enrolments[to.Shard.ID()]; e != nil {
		a.Ticket = &e.ticket
		return errcode.AsError(e.code)
	}
	return nil
}

// enrol asks the coordinator about p's remaining partitions. It runs on its own goroutine while p is away from the loop. It leaves
// a ticket and a code for each in p.enrolments, and always posts p back to the loop, which appends or refuses the batches.
func (p *produceRequest) enrol() {
	s := p.e.conn.loop.server
	defer p.e.conn.loop.net.Post(p)

	q := txn.Enrolment{ID: p.transactionalID, VerifyOnly: p.e.version < implicitEnrolmentVersion}
	result := txn.Result{}
	p.enrolments = map[model.ShardID]*enrolment{}
	oneProducer := p.drawTickets(&q)
	if !oneProducer {
		result.Code = errcode.InvalidProducerIDMapping
	}

	wait := min(max(p.timeout, enrolmentWaitMin), enrolmentWaitMax)
	ctx, cancel := context.WithDeadline(s.serving, p.e.Received.Add(wait))
	defer cancel()
	if s.node.Clustered() {
		ids := slices.Clone(q.Partitions)
		watchdog := time.AfterFunc(produceReviewMax, func() {
			s.awaitDeposed(ctx, ids)
			cancel()
		})
		defer watchdog.Stop()
	}

	var err error
	if result.Code == errcode.None && ctx.Err() == nil {
		result, err = s.transactions.Enrol(ctx, q)
	}
	if err != nil || ctx.Err() != nil {
		result = txn.Result{Code: errcode.NotEnoughReplicas} // As in Kafka: the only retriable code that all clients accept here.
	}

	for i, code := range result.Codes(q.Partitions) {
		if code == errcode.ProducerFenced {
			code = errcode.InvalidProducerEpoch
		} else if code == errcode.TransactionAbortable && p.e.version < abortableVersion {
			code = errcode.InvalidTxnState
		}
		e := p.enrolments[q.Partitions[i]]
		e.code = code
		e.ticket.Started = result.Started
	}
}

// awaitDeposed returns when ctx ends or this broker has lost one of the partitions. A sick node may never hear from the
// coordinator, and must still send the producer to the new leader.
func (s *Server) awaitDeposed(ctx context.Context, ids []model.ShardID) {
	lookup := s.node.Lookup()
	deposed := func(id model.ShardID) bool { return s.deposed(&lookup, id) }
	for !slices.ContainsFunc(ids, deposed) {
		if !sleep.For(ctx, produceReviewMax) {
			return
		}
	}
}

// drawTickets adds the partitions of the remaining transactional batches to q, and reports whether all are of one producer. It
// stores their tickets in p.enrolments. It skips partitions that cannot be written, which get their errors when they are appended.
func (p *produceRequest) drawTickets(q *txn.Enrolment) (oneProducer bool) {
	n := p.e.conn.loop.server.node
	rest := p.rest // A copy, since the batches are still to be appended.
	lookup := n.Lookup()
	ref := p.ref(&p.topics[len(p.topics)-1])
	partitions := p.partitionsLeft

	oneProducer = true
	for topics := p.topicsLeft; ; topics-- {
		for range partitions {
			index := rest.Int32()
			records, _ := rest.NullableBytes()
			rest.SkipTags()

			id, epoch, transactional := recordbatch.PeekTransactional(records)
			if !transactional {
				continue
			}
			to, err := lookup.Partition(ref, index)
			if err != nil || n.CheckWritable(to.Topic) != nil {
				continue
			}

			producer := txn.Producer{ID: id, Epoch: epoch}
			if len(q.Partitions) > 0 && producer != q.Producer {
				oneProducer = false
			}
			q.Producer = producer
			q.Partitions = append(q.Partitions, to.Shard.ID())

			e := &enrolment{ticket: to.Shard.Ticket()}
			// A KIP-890 producer that the shard does not know must begin with sequence 0.
			e.ticket.FromZero = !q.VerifyOnly
			p.enrolments[to.Shard.ID()] = e

			// The term of the last marker is read after the ticket is drawn, so that no marker escapes both.
			markerTerm := max(to.Shard.CoordinatorEpoch(id), 1)
			q.MemoryFrom = max(q.MemoryFrom, uint64(markerTerm))
		}

		if topics == 0 {
			return oneProducer
		}
		rest.SkipTags()
		partitions = p.readTopic(&rest, &ref)
	}
}

// readTopic reads the head of a topic, and returns the number of its partitions.
func (p *produceRequest) readTopic(r *wire.Reader, ref *node.TopicRef) int {
	if ref.ByID {
		copy(ref.ID[:], r.Take(len(ref.ID)))
	} else {
		ref.Name, _ = r.NullableString()
	}
	return r.Array(1)
}
