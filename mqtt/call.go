package mqtt

import (
	"errors"
	"time"

	"millrace/meta/cluster"
	"millrace/mqtt/session"
	"millrace/node/rpc"
	"millrace/node/work"
)

const (
	callTimeout   = 10 * time.Second
	retryPauseMin = rpc.PauseMin
	retryPauseMax = rpc.PauseMax
)

var (
	evictCall       = rpc.Method[request, *response]{Name: "mqtt.evict"}
	coordinatorCall = rpc.Method[request, *response]{Name: "mqtt.coordinator", Sync: rpc.SyncBoth}
)

// operation is what a request asks for. Each is safe to repeat. The numbers, like those of status and the field names
// of request and response, are part of the protocol between nodes.
type operation uint8

const (
	// Served by the loop Session.Holder.
	opEvict operation = iota + 4 // Session.Token
	// Served by the coordinator. All have ClientID and Session.Token.
	opAcquire  // Session, Clean, Evicted -> Session, Claims
	opSave     // Session.Body, Positions to copy -> Messages
	opRelease  // Session, Clean to discard the will
	opRetained // Filter, From, Positions -> Messages, From
	opTake     // Filter, Window, Wait -> Messages
	opSettle   // Filter, Positions, Missed
	opLeave    // Filter
	opAmend    // Session.Body is an amendment; from feature level 6
)

type status uint8

const (
	statusOK     status = iota
	statusRetry         // not now or not here; the outcome is unknown
	statusGone          // the topic or session was deleted, or the caller lost interest
	statusFull          // a disk is full or failed, or a limit is reached
	statusFenced        // the caller does not hold the session
	statusHeld          // another connection holds the session
)

type address = session.Address

// request is copied by the call that it is given to, but what it refers to must not change any more.
type request struct {
	Op       operation
	Repeated bool // an earlier attempt may have been served
	Wait     bool // long poll

	ClientID string
	Session  session.Record
	Clean    bool
	Evicted  uint64 // a token whose connection is known to be closed

	Filter    string
	From      string
	Positions []position
	Missed    []position // those of Positions that were deleted before they could be sent
	Window    int
}

type response struct {
	Status   status
	Session  session.Record
	Claims   claimTimes
	Messages []reference
	From     string // where to continue; empty at the end
}

// reference is a message that the coordinator assigns to a subscriber.
type reference struct {
	Position position
	QoS      byte
	Retain   bool
}

func (l *loop) alive(a address) bool {
	b := l.image.Broker(a.Node)
	return b != nil && (b.Epoch < a.Epoch || b.Epoch == a.Epoch && !b.Fenced)
}

// call sends a request once. When done runs, the loop knows every topic that the response mentions.
func (l *loop) call(q *request, done func(*response)) {
	method, to := l.destination(q)
	method.Call(l.node.RPC, l, to, *q, l.receiver(done))
}

// ask repeats a call until it has a definite result, or with statusGone until *cancelled. cancelled may be nil.
func (l *loop) ask(q *request, cancelled *bool, done func(*response)) {
	method, to := l.destination(q)
	method.Ask(l.node.RPC, l, to, *q, cancelled, l.receiver(done))
}

func (l *loop) destination(q *request) (rpc.Method[request, *response], rpc.Target) {
	if q.Op == opEvict {
		return evictCall, rpc.Node(q.Session.Holder.Node)
	}
	return coordinatorCall, l.toCoordinator
}

// findCoordinator is an rpc.Target.
func (l *loop) findCoordinator() (nodeID int32, err error) {
	if l.ready() {
		if _, p := l.image.Partition(l.sessions.id); p.Leader != cluster.NoLeader {
			return p.Leader, nil
		}
	}
	return 0, rpc.ErrRetry
}

func (l *loop) receiver(done func(*response)) func(*response, error) {
	return func(r *response, err error) {
		if errors.Is(err, rpc.ErrGone) {
			r = &response{Status: statusGone}
		} else if err != nil {
			r = &response{Status: statusRetry}
		}
		l.sync()
		done(r)
	}
}

// wakeCoordinator calls the leader of mqtt.sessions, which without MQTT listeners starts only when it is first called.
// No connection has the token that is evicted.
func (l *loop) wakeCoordinator() {
	if l.self.Loop != 0 || l.sessions == nil {
		return
	}
	if _, p := l.image.Partition(l.sessions.id); p.Leader != cluster.NoLeader && p.Leader != l.node.ID {
		q := &request{Op: opEvict}
		q.Session.Holder.Node = p.Leader
		l.call(q, func(*response) {})
	}
}

// answerCalls lets this node's loops, and those of its peers, call the server.
func (s *Server) answerCalls() {
	loopFor := func(q *request) work.Loop {
		if s.ctx.Err() != nil || !s.isStarted() && s.start() != nil {
			return nil
		}
		return s.loopFor(q)
	}
	serve := func(q request, repeated bool, reply func(*response, error)) {
		q.Repeated = repeated
		s.loopFor(&q).serve(&q, func(r *response) {
			if r.Status == statusRetry {
				reply(nil, rpc.ErrRetry)
			} else {
				reply(r, nil)
			}
		})
	}
	evictCall.Handle(s.node.RPC, loopFor, serve)
	coordinatorCall.Handle(s.node.RPC, loopFor, serve)
	if s.node.Clustered() {
		s.node.RPC.SpeakLegacy(legacyCodec{onLink: s.start})
	}
}

func (s *Server) loopFor(q *request) *loop {
	if q.Op == opEvict {
		return s.loops[uint(q.Session.Holder.Loop)%uint(len(s.loops))]
	}
	return s.loops[0]
}

// serve calls reply once, possibly before it returns.
func (l *loop) serve(q *request, reply func(*response)) {
	l.sync()
	switch {
	case q.Op == opEvict:
		l.evict(q.Session.Token, reply)
	case !l.ready() || l.coordinator == nil || !l.coordinator.loaded:
		reply(&response{Status: statusRetry})
	default:
		l.coordinator.serve(q, reply)
	}
}

// countdown runs a function when a number of callbacks have run.
type countdown struct {
	left int
	then func()
}

func (c *countdown) done() {
	c.left--
	if c.left == 0 {
		c.then()
	}
}
