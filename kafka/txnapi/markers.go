package txnapi

import (
	"context"
	"errors"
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

// markersLate is how long markers may be owed before that is logged, and then again.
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

// MarkerWriter is both ends of the call that writes markers. It is safe for concurrent use.
type MarkerWriter struct {
	node *node.Node
	sink int
}

// NewMarkerWriter returns a writer, which answers coordinators from then on.
func NewMarkerWriter(n *node.Node) *MarkerWriter {
	w := &MarkerWriter{node: n, sink: n.AddSink(engine.DirectSink{})}
	markerMethod.Serve(n.RPC, func(ctx context.Context, q markerCall) (markerResult, error) {
		// The context ends long before a slow follower has the marker. The next call then goes on waiting for the same one.
		q.retried = true
		return markerResult{w.append(ctx, q)}, nil
	})
	return w
}

// Write returns nil when every partition has its marker below the high watermark, or is deleted; otherwise only when ctx ends. term
// is the coordinator's, and confirmed asks a quorum whether it still lasts.
func (w *MarkerWriter) Write(ctx context.Context, m txn.Markers, term uint64, confirmed func() bool) error {
	q, due := markerCall{Markers: m, CoordinatorEpoch: int32(term)}, time.Now().Add(markersLate)
	for pause := rpc.PauseMin; ctx.Err() == nil; pause = rpc.Backoff(pause) {
		owed, fenced := w.round(ctx, q)
		if len(owed) == 0 {
			return nil
		}
		// A higher epoch than that of the current term was written by hand, or before the cluster state was recovered.
		q.Partitions, q.Overrides = owed, fenced && confirmed()
		if topic, _ := w.node.Image().Partition(owed[0]); topic != nil && time.Now().After(due) {
			due = time.Now().Add(markersLate)
			w.node.Logger.Warn("a transaction cannot end until a partition takes writes again; its producer waits", "producer_id", m.Producer.ID,
				"topic", topic.Name, "partition", owed[0].Partition, "partitions", len(owed))
		}
		sleep.For(ctx, pause)
	}
	return ctx.Err()
}

// round calls each leader once, and returns the partitions that still owe their marker.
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
			if code != errcode.None && code != errcode.InvalidProducerEpoch { // a later epoch has ended the transaction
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

// append writes a marker to each partition, here, and returns their codes.
func (w *MarkerWriter) append(ctx context.Context, q markerCall) []int16 {
	marker := &engine.Marker{Marker: model.Marker{Commit: q.Commit, CoordinatorEpoch: q.CoordinatorEpoch}, ProducerID: q.Producer.ID,
		ProducerEpoch: q.Producer.Epoch, Raises: q.Raises, Overrides: q.Overrides, Retried: q.retried, Hanging: q.hanging,
		Timestamp: time.Now().UnixMilli()}
	codes, done := make([]int16, len(q.Partitions)), make(markerOwner, len(q.Partitions))
	waiting, lookup := map[int32]*engine.Shard{}, w.node.Lookup()
	for i, id := range q.Partitions {
		p, err := lookup.Partition(node.TopicRef{ID: id.Topic, ByID: true, Session: w.node.Access.Internal(), Operation: acl.Write}, id.Partition)
		if err == nil && p.UnderMinISR {
			err = node.ErrUnderMinISR
		}
		if err == nil {
			a := &engine.Append{Loop: w.sink, ExpectedEpoch: p.LeaderEpoch, Durable: w.node.FlushesTransactions(p), Owner: done, Slot: int32(i)}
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
			for _, shard := range waiting {
				shard.FailWaiting(errors.New("the marker was not replicated in time"), func(a *engine.Append) bool { return a.Owner == done })
			}
			return codes
		}
	}
	return codes
}

// markerOwner has room for all markers of a call.
type markerOwner chan *engine.Append

// Appended implements engine.Owner.
func (o markerOwner) Appended(a *engine.Append) { o <- a }
