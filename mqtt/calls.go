package mqtt

import (
	"errors"

	"millrace/meta/cluster"
	"millrace/mqtt/call"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/topics"
	"millrace/node/rpc"
	"millrace/node/work"
)

var (
	evictCall       = rpc.Method[request, *response]{Name: "mqtt.evict"}
	coordinatorCall = rpc.Method[request, *response]{Name: "mqtt.coordinator", Sync: rpc.SyncBoth}
)

// caller sends the calls of one loop. It implements call.Caller.
type caller struct {
	loop          *eventloop.Loop
	catalog       *topics.Catalog
	toCoordinator rpc.Target
}

func newCaller(loop *eventloop.Loop, catalog *topics.Catalog) *caller {
	c := &caller{loop: loop, catalog: catalog}
	c.toCoordinator = c.findCoordinator
	return c
}

func (c *caller) Call(q *call.Request, done func(*call.Response)) {
	method, to := c.destination(q)
	method.Call(c.loop.Node.RPC, c.loop, to, encodeRequest(q), c.receiver(done))
}

func (c *caller) Ask(q *call.Request, cancelled *bool, done func(*call.Response)) {
	method, to := c.destination(q)
	method.Ask(c.loop.Node.RPC, c.loop, to, encodeRequest(q), cancelled, c.receiver(done))
}

func (c *caller) destination(q *call.Request) (rpc.Method[request, *response], rpc.Target) {
	if q.Op == call.OpEvict {
		return evictCall, rpc.Node(q.Session.Holder.Node)
	}
	return coordinatorCall, c.toCoordinator
}

func (c *caller) findCoordinator() (nodeID int32, err error) {
	if c.catalog.Ready() {
		if _, p := c.catalog.Image.Partition(c.catalog.Sessions.ID); p.Leader != cluster.NoLeader {
			return p.Leader, nil
		}
	}
	return 0, rpc.ErrRetry
}

func (c *caller) receiver(done func(*call.Response)) func(*response, error) {
	return func(r *response, err error) {
		c.catalog.Sync()
		switch {
		case errors.Is(err, rpc.ErrGone):
			done(&call.Response{Status: call.Gone})
		case err != nil:
			done(&call.Response{Status: call.Retry})
		default:
			done(r.decode())
		}
	}
}

// wakeCoordinator makes a call to the leader of mqtt.sessions, because a node without MQTT listeners starts its loops only
// when it is first called. The call is an eviction of the token 0, which no connection has.
func (c *caller) wakeCoordinator() {
	if c.loop.Self.Loop != 0 || c.catalog.Sessions == nil {
		return
	}
	if _, p := c.catalog.Image.Partition(c.catalog.Sessions.ID); p.Leader != cluster.NoLeader && p.Leader != c.loop.Node.ID {
		q := &call.Request{Op: call.OpEvict}
		q.Session.Holder.Node = p.Leader
		c.Call(q, func(*call.Response) {})
	}
}

// answerCalls registers the handlers through which the loops of this node and of its peers call the server.
func (s *Server) answerCalls() {
	loopFor := func(q *request) work.Loop {
		if s.host.Context.Err() != nil || !s.isStarted() && s.start() != nil {
			return nil
		}
		return s.loopFor(q).events
	}
	serve := func(q request, repeated bool, reply func(*response, error)) {
		q.Repeated = repeated
		s.loopFor(&q).serve(q.decode(), func(r *call.Response) {
			if r.Status == call.Retry {
				reply(nil, rpc.ErrRetry)
			} else {
				reply(encodeResponse(r), nil)
			}
		})
	}
	n := s.host.Node
	evictCall.Handle(n.RPC, loopFor, serve)
	coordinatorCall.Handle(n.RPC, loopFor, serve)
}

func (s *Server) loopFor(q *request) *loop {
	if call.Op(q.Op) == call.OpEvict {
		return s.loops[uint(q.Session.Holder.Loop)%uint(len(s.loops))]
	}
	return s.loops[0]
}
