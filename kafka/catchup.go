package kafka

import (
	"context"
	"sync"
	"time"

	"millrace/kafka/errcode"
)

// How long a request waits for the cluster state to catch up before it is answered from this node's current state.
const (
	partitionCatchUpMax = 100 * time.Millisecond
	metadataCatchUpMax  = 500 * time.Millisecond
)

// catchUp delays requests until this node has applied what was committed when they arrived. A client that learned of a topic
// or a leader from another node would otherwise get an error here, and back off. Waiting requests share one Raft barrier
// and hold no worker.
type catchUp struct {
	server  *Server
	waitMax time.Duration
	rounds  sync.WaitGroup

	mu       sync.Mutex
	running  bool
	waiting  []func()  // The requests for the next round.
	deadline time.Time // The deadline of the oldest waiting request.
	covered  time.Time // The start of the last finished round.
	passed   time.Time // The start of the last round whose barrier has passed.
}

// needed reports whether a request must still wait. A node that is cut off from the controller would wait in vain.
func (c *catchUp) needed(e *exchange) bool {
	if n := c.server.node; !n.Clustered() || n.CutOff() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return e.Received.After(c.covered)
}

// passedSince reports whether this node is known to have applied all that was committed at a time.
func (c *catchUp) passedSince(t time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.passed.Before(t)
}

// then calls resume on another goroutine after the wait. resume must not block.
func (c *catchUp) then(resume func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = append(c.waiting, resume)
	if len(c.waiting) == 1 {
		c.deadline = time.Now().Add(c.waitMax)
	}
	if !c.running {
		c.running = true
		c.rounds.Go(c.run)
	}
}

// run does rounds of one barrier each until no request waits. A request that arrives during a round needs the next one.
func (c *catchUp) run() {
	for more := true; more; {
		c.mu.Lock()
		waiting := c.waiting
		deadline := c.deadline
		began := time.Now()
		c.waiting = nil
		c.mu.Unlock()

		ctx, cancel := context.WithDeadline(c.server.ctx, deadline)
		err := c.server.node.Raft.Barrier(ctx) // on failure the responses may be stale, which clients handle
		cancel()

		c.mu.Lock()
		more = len(c.waiting) > 0
		c.covered = began
		c.running = more
		if err == nil {
			c.passed = began
		}
		c.mu.Unlock()

		for _, resume := range waiting {
			resume()
		}
	}
}

// catchUpOf returns the catchUp that requests of a worker API must wait for, or nil.
func (s *Server) catchUpOf(a *api) *catchUp {
	switch {
	case a.key == keyInitProducerID: // Any node answers an idempotent producer, which treats a denial by a stale ACL as fatal.
	case a.waits || a.key == keyOffsetFetch: // the coordinator is the Raft leader
		return nil
	case a.rewrites: // The rewritten request catches up if it has to.
		return nil
	case a.key == keyListOffsets || a.key == keyOffsetForLeaderEpoch:
		return s.partitionCatchUp
	}
	return s.metadataCatchUp
}

// mayBeStale reports whether a partition's error can come from a cluster state that is older than the client's. Produce and
// Fetch catch up only after such an error.
func mayBeStale(code int16) bool {
	return code == errcode.NotLeaderOrFollower || code == errcode.UnknownLeaderEpoch ||
		code == errcode.UnknownTopicOrPartition || code == errcode.UnknownTopicID || code == errcode.TopicAuthorizationFailed
}
