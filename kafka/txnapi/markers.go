package txnapi

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"millrace/access/acl"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/kafka/errcode"
	"millrace/kafka/txn"
	"millrace/node"
	"millrace/node/rpc"
)

// markersLate is how long markers may stay unwritten before a warning is logged, and the interval at which it repeats.
const markersLate = time.Minute

// markerCall asks a broker to end a transaction in partitions that it leads.
type markerCall struct {
	txn.Markers
	CoordinatorEpoch int32
	Overrides        bool // see engine.Marker

	hanging *engine.Hanging // only for a partition led here
	retried bool            // see engine.Marker; set by the callee
}

// markerResult has the code of each partition.
type markerResult struct{ Codes []int16 }

var markerMethod = rpc.Method[markerCall, markerResult]{Name: "txn.markers"}

// MarkerWriter is both the client and the server of the RPC that writes markers. It is safe for concurrent use.
type MarkerWriter struct {
	node *node.Node
	sink int
}

// NewMarkerWriter returns a writer and starts serving the marker calls of coordinators.
func NewMarkerWriter(n *node.Node) *MarkerWriter {
	w := &MarkerWriter{node: n, sink: n.AddSink(engine.DirectSink{})}
	markerMethod.Serve(n.RPC, func(ctx context.Context, q markerCall) (markerResult, error) {
		// The call may time out long before a slow follower has the marker. The next call then keeps waiting for the same
		// marker.
		q.retried = true
		codes := w.append(ctx, q)
		if slices.Contains(codes, errcode.InvalidTxnState) { // Another transaction is in the way of the next call too.
			w.rescueWhere(ctx, q.Producer.ID, q.Partitions, func(engine.OpenTransaction) bool { return true })
		}
		return markerResult{codes}, nil
	})
	return w
}

// Write retries until every partition has its marker below the high watermark or is deleted. It returns an error only when ctx
// is done. term is the coordinator's Raft term, and confirmed asks a quorum whether that term is still current.
func (w *MarkerWriter) Write(ctx context.Context, m txn.Markers, term uint64, confirmed func() bool) error {
	q, due := markerCall{Markers: m, CoordinatorEpoch: int32(term)}, time.Now().Add(markersLate)
	for pause := rpc.PauseMin; ctx.Err() == nil; pause = rpc.Backoff(pause) {
		owed, fenced := w.round(ctx, q)
		if len(owed) == 0 {
			return nil
		}
		// If this term is still current, a higher coordinator epoch in a log was written by an operator or before the cluster
		// state was recovered, and may be overridden.
		q.Partitions, q.Overrides = owed, fenced && confirmed()
		if topic, _ := w.node.Image().Partition(owed[0]); topic != nil && time.Now().After(due) {
			due = time.Now().Add(markersLate)
			w.node.Logger.Warn("a transaction cannot end until a partition accepts writes again; its producer is waiting",
				"producer_id", m.Producer.ID, "topic", topic.Name, "partition", owed[0].Partition, "partitions", len(owed))
		}
		sleep.For(ctx, pause)
	}
	return ctx.Err()
}

// round calls each leader once, and returns the partitions that still lack their marker.
func (w *MarkerWriter) round(ctx context.Context, q markerCall) (owed []model.ShardID, fenced bool) {
	byLeader, image := map[int32][]model.ShardID{}, w.node.Image()
	for _, id := range q.Partitions {
		if _, p := image.Partition(id); p != nil {
			byLeader[p.Leader] = append(byLeader[p.Leader], id)
		}
	}
	var calls sync.WaitGroup
	var mu sync.Mutex
	call := func(leader int32) {
		part := q
		part.Partitions = byLeader[leader]
		result, err := markerMethod.Await(ctx, w.node.RPC, onlyOnce(leader), part)
		mu.Lock()
		defer mu.Unlock()
		for i, id := range part.Partitions {
			code := errcode.NotLeaderOrFollower
			if err == nil && i < len(result.Codes) {
				code = result.Codes[i]
			}
			// INVALID_PRODUCER_EPOCH means that a later epoch has already ended the transaction.
			if code != errcode.None && code != errcode.InvalidProducerEpoch {
				owed, fenced = append(owed, id), fenced || code == errcode.TransactionCoordinatorFenced
			}
		}
	}
	left := len(byLeader)
	for leader := range byLeader {
		left--
		if left > 0 {
			calls.Go(func() { call(leader) })
		} else {
			call(leader)
		}
	}
	calls.Wait()
	return owed, fenced
}

// onlyOnce is a target that is not tried again, since its partitions may have moved to different leaders.
func onlyOnce(nodeID int32) rpc.Target {
	tried := nodeID < 0
	return func() (int32, error) {
		if tried {
			return 0, rpc.ErrGone
		}
		tried = true
		return nodeID, nil
	}
}

// append writes a marker to each partition on this broker, and returns their error codes.
func (w *MarkerWriter) append(ctx context.Context, q markerCall) []int16 {
	marker := &engine.Marker{Marker: model.Marker{Commit: q.Commit, CoordinatorEpoch: q.CoordinatorEpoch}, ProducerID: q.Producer.ID,
		ProducerEpoch: q.Producer.Epoch, Raises: q.Raises, Overrides: q.Overrides, Retried: q.retried, Hanging: q.hanging,
		Started: q.Started, Timestamp: time.Now().UnixMilli()}
	codes, done := make([]int16, len(q.Partitions)), make(markerOwner, len(q.Partitions))
	waiting, lookup := map[int32]*engine.Shard{}, w.node.Lookup()
	for i, id := range q.Partitions {
		ref := node.TopicRef{ID: id.Topic, ByID: true, Session: w.node.Access.Internal(), Operation: acl.Write}
		p, err := lookup.Partition(ref, id.Partition)
		if err == nil && p.UnderMinISR {
			err = node.ErrUnderMinISR
		}
		if err == nil {
			a := &engine.Append{
				Loop: w.sink, ExpectedEpoch: p.LeaderEpoch, Durable: w.node.FlushesTransactions(p), Owner: done, Slot: int32(i),
				Volatile: !w.node.Config.TransactionsFlush,
			}
			err = p.Shard.SubmitMarker(a, marker)
		}
		codes[i] = errcode.Of(err)
		if err == nil {
			codes[i], waiting[int32(i)] = errcode.RequestTimedOut, p.Shard
		}
	}
	for len(waiting) > 0 {
		select {
		case a := <-done:
			codes[a.Slot] = errcode.Of(a.Err)
			delete(waiting, a.Slot)
		case <-ctx.Done():
			own := func(a *engine.Append) bool { return a.Owner == done }
			for _, shard := range waiting {
				shard.FailWaiting(errors.New("the marker was not replicated in time"), own)
			}
			return codes
		}
	}
	return codes
}

// markerOwner receives the finished appends of one call. Its buffer holds all of them, so Appended never blocks.
type markerOwner chan *engine.Append

// Appended implements engine.Owner.
func (o markerOwner) Appended(a *engine.Append) { o <- a }
