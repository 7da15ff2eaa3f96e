package rpc

import (
	"context"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/netio/peer"
)

// Options holds the dependencies of an Endpoint. A standalone broker needs neither Peers nor Address.
type Options struct {
	NodeID     int32
	Image      func() *cluster.Image
	Controller func() int32 // the Raft leader, or cluster.NoLeader
	Peers      *peer.Network
	Address    func(nodeID int32) string // returns the address of a node's peer port
	// Timeout limits a query that makes no progress, and is the deadline of a handler that runs on a goroutine.
	Timeout time.Duration
}

// Endpoint sends and serves the calls of one node. It is safe for concurrent use.
type Endpoint struct {
	o        Options
	ctx      context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup
	handlers sync.Map // name of a method -> handler
	queries  sync.Map // name of a query -> queryHandler
	arrivals arrivals

	mu     sync.Mutex
	newest LinkID // ID of the most recently opened link
	links  map[int32]*link
	closed bool
	// progressed is when a slow message last made progress on any link.
	progressed time.Time
}

// New returns an endpoint that reaches only its own node until Join.
func New(o Options) *Endpoint {
	e := &Endpoint{o: o}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	queryMethod.Serve(e, e.answer)
	return e
}

// Join lets the node call its peers and be called by them. epoch is the broker epoch, which orders the node's restarts.
func (e *Endpoint) Join(epoch int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.newest.From, e.links = Sender{Node: e.o.NodeID, Epoch: epoch}, map[int32]*link{}
	e.o.Peers.Handle(peer.RPC, e.serveLink)
	e.o.Peers.Handle(peer.Relay, e.serveRelay)
	e.o.Peers.Handle(peer.Query, func(c *peer.Conn) { e.serveQueryLink(c, "") })
}

// Refresh fails the calls that wait for a peer which has been fenced or has restarted. Call it after each change of the
// cluster state. It does not block.
func (e *Endpoint) Refresh() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, k := range e.links {
		if k.standing != standingOf(e.o.Image(), k.node) {
			k.closeLocked(errStanding)
		}
	}
}

// Close closes all links and waits for the handlers that run on goroutines. Later calls fail.
func (e *Endpoint) Close() {
	e.mu.Lock()
	e.closed = true
	e.mu.Unlock()
	e.cancel()
	e.running.Wait()
}

// WithTimeout returns a context for calls whose timeout is extended while a message is making progress on a slow link, since
// that message may be the call's own or one queued ahead of it. On timeout, the context's cause is context.DeadlineExceeded.
func (e *Endpoint) WithTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	var check func()
	check = func() {
		e.mu.Lock()
		left := timeout - time.Since(e.progressed)
		e.mu.Unlock()
		if left > 0 && ctx.Err() == nil {
			time.AfterFunc(left, check)
		} else {
			cancel(context.DeadlineExceeded)
		}
	}
	first := time.AfterFunc(timeout, check)
	return ctx, func() {
		first.Stop()
		cancel(nil)
	}
}

// spawn runs f on a goroutine that Close waits for. It returns false, without running f, if the endpoint is closed.
func (e *Endpoint) spawn(f func()) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.closed {
		e.running.Go(f)
	}
	return !e.closed
}

// Target resolves the node that a call goes to. It is called for each attempt, on the caller's loop.
type Target func() (nodeID int32, err error)

// Node returns the Target for a fixed node.
func Node(id int32) Target { return func() (int32, error) { return id, nil } }

// Controller is the Target for the Raft leader.
func (e *Endpoint) Controller() (int32, error) { return leader(e.o.Controller()) }

// Leader returns the Target for a partition's leader. Calls to it fail with ErrGone if this node knows no such partition.
func (e *Endpoint) Leader(id model.ShardID) Target {
	return func() (int32, error) {
		if _, p := e.o.Image().Partition(id); p != nil {
			return leader(p.Leader)
		}
		return 0, ErrGone
	}
}

func leader(nodeID int32) (int32, error) {
	if nodeID == cluster.NoLeader {
		return 0, errNoLeader
	}
	return nodeID, nil
}
