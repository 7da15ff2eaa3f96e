package mqtt

import (
	"time"

	"millrace/meta/cluster"
	"millrace/mqtt/session"
)

const (
	callTimeout   = 10 * time.Second
	retryPauseMin = 2 * time.Millisecond
	retryPauseMax = 200 * time.Millisecond
)

// operation is what a request asks for. Each is safe to repeat. The numbers, like those of status and the field names
// of request and response, are part of the protocol between nodes.
type operation uint8

const (
	// Served by the leader of Position.Shard.
	opAppend operation = iota + 1 // Records, Producer -> Offset
	opRead                        // Wait -> Records, Offset after them, End, Epoch
	opLocate                      // -> Offset, LogStart, End, LogEnd, Epoch
	// Served by the loop Session.Holder.
	opEvict // Session.Token
	// Served by the coordinator. All have ClientID and Session.Token.
	opAcquire  // Session, Clean, Evicted -> Session, Claims
	opSave     // Session.Body
	opRelease  // Session, Clean to discard the will
	opRetained // Filter, From, Positions -> Messages, From
	opTake     // Filter, Window, Wait -> Messages
	opSettle   // Filter, Positions
	opLeave    // Filter
)

type status uint8

const (
	statusOK       status = iota
	statusRetry           // not now or not here; the outcome is unknown
	statusGone            // the topic or session was deleted, or the caller lost interest
	statusFull            // a disk is full or failed, or a limit is reached
	statusFenced          // the caller does not hold the session
	statusHeld            // another connection holds the session
	statusSequence        // the leader does not accept the producer's sequence
)

type address = session.Address

// request belongs to the call that it is given to, and a link may still read it after a failure. A repeat is a copy.
type request struct {
	Link     linkID
	ID       uint64 // on the link
	Version  uint64 // of the sender's cluster state
	Op       operation
	Repeated bool
	Wait     bool // long poll

	Position position
	Records  []byte
	Producer producer

	ClientID string
	Session  session.Record
	Clean    bool
	Evicted  uint64 // a token whose connection is known to be closed

	Filter    string
	From      string
	Positions []position
	Window    int
}

type response struct {
	ID      uint64
	Version uint64
	Status  status

	LogStart            int64
	Offset, End, LogEnd int64 // End is the high watermark
	Epoch               int32
	Records             []byte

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
	l.later(func() {
		to, s := l.destination(q)
		if q.Op != opAppend { // an append has the version under which its batch was checked
			q.Version = l.image.Version
		}
		var receive func(*response)
		receive = func(r *response) {
			if l.sync(); l.image.Version < r.Version {
				l.after(5*retryPauseMin, func() { receive(r) })
			} else {
				done(r)
			}
		}
		switch server := l.server.loopFor(q); {
		case s != statusOK:
			done(&response{Status: s})
		case to != l.node.ID:
			l.link(to).send(q, receive)
		case server == l || q.Op < opEvict:
			l.serve(q, func(r *response) { l.later(func() { done(r) }) })
		default:
			server.post(func() { server.serve(q, func(r *response) { l.post(func() { receive(r) }) }) })
		}
	})
}

// ask repeats a call until it has a definite result, or with statusGone until *cancelled. cancelled may be nil.
func (l *loop) ask(q *request, cancelled *bool, done func(*response)) {
	var pause time.Duration
	var receive func(*response)
	receive = func(r *response) {
		if r.Status != statusRetry {
			done(r)
			return
		}
		again := *q
		pause, again.Repeated = backOff(pause), true
		l.after(pause, func() {
			if cancelled != nil && *cancelled {
				done(&response{Status: statusGone})
			} else {
				l.call(&again, receive)
			}
		})
	}
	l.call(q, receive)
}

func backOff(pause time.Duration) time.Duration {
	return min(max(2*pause, retryPauseMin), retryPauseMax)
}

func (l *loop) destination(q *request) (nodeID int32, s status) {
	shard := q.Position.Shard
	switch l.sync(); {
	case q.Op == opEvict:
		return q.Session.Holder.Node, statusOK
	case q.Op > opEvict && !l.ready():
		return 0, statusRetry
	case q.Op > opEvict:
		shard = l.sessions.id
	}
	switch _, p := l.image.Partition(shard); {
	case p == nil:
		return 0, statusGone
	case p.Leader == cluster.NoLeader:
		return 0, statusRetry
	default:
		return p.Leader, statusOK
	}
}

func (s *Server) loopFor(q *request) *loop {
	switch n := uint(len(s.loops)); {
	case q.Op < opEvict:
		return s.loops[uint(q.Position.Shard.Partition)%n]
	case q.Op == opEvict:
		return s.loops[uint(q.Session.Holder.Loop)%n]
	}
	return s.loops[0]
}

// serve calls reply once, possibly before it returns.
func (l *loop) serve(q *request, reply func(*response)) {
	switch l.sync(); {
	case q.Op < opEvict && !l.inStep(q):
		reply(&response{Status: statusRetry})
	case q.Op < opEvict:
		l.feed(q.Position.Shard).serve(q, reply)
	case q.Op == opEvict:
		l.evict(q.Session.Token, reply)
	case l.image.Version < q.Version || !l.ready() || l.coordinator == nil || !l.coordinator.loaded:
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
	if c.left--; c.left == 0 {
		c.then()
	}
}
