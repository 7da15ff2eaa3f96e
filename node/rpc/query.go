package rpc

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"millrace/netio/peer"
)

// Query is the name of a call that is tried once, and whose request Q and response R travel as JSON. It also works
// from programs that are not members.
type Query[Q, R any] string

// envelope is a query or its answer.
type envelope struct {
	Name  string          `json:"name,omitempty"`
	Body  json.RawMessage `json:"body,omitempty"`
	Error string          `json:"error,omitempty"`
}

var queryMethod = Method[envelope, envelope]{Name: "query"}

type queryHandler func(context.Context, []byte) ([]byte, error)

// Answer registers the handler of a query, which may block.
func (name Query[Q, R]) Answer(e *Endpoint, handle func(context.Context, Q) (R, error)) {
	e.queries.Store(string(name), queryHandler(func(ctx context.Context, body []byte) ([]byte, error) {
		var request Q
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, err
		}
		response, err := handle(ctx, request)
		if err != nil {
			return nil, err
		}
		return json.Marshal(response)
	}))
}

// AnswerBeforeJoin is Answer for the one query that a node serves before Join, when it refuses all others.
func (name Query[Q, R]) AnswerBeforeJoin(e *Endpoint, handle func(context.Context, Q) (R, error)) {
	name.Answer(e, handle)
	e.o.Peers.Handle(peer.Query, func(c *peer.Conn) { e.serveQueryLink(c, string(name)) })
}

// Ask sends a query to a node, which may be this one. It gives up after Options.Timeout without progress.
func (name Query[Q, R]) Ask(ctx context.Context, e *Endpoint, nodeID int32, request Q) (R, error) {
	withTimeout := e.WithTimeout
	if nodeID == e.o.NodeID { // Nothing is transferred, and the handler needs a real deadline.
		withTimeout = context.WithTimeout
	}
	ctx, cancel := withTimeout(ctx, e.o.Timeout)
	defer cancel()
	response, err := name.via(request, func(q envelope) (envelope, error) {
		if nodeID == e.o.NodeID {
			return e.answer(ctx, q)
		}
		return (&call[envelope, envelope]{method: queryMethod, endpoint: e, to: Node(nodeID), request: q}).await(ctx)
	})
	if err != nil {
		err = fmt.Errorf("ask broker %d for %s: %w", nodeID, name, cmp.Or(context.Cause(ctx), err))
	}
	return response, err
}

// AskBeforeJoin is Ask for a member that has not joined yet.
func (name Query[Q, R]) AskBeforeJoin(ctx context.Context, e *Endpoint, nodeID int32, request Q) (R, error) {
	return name.AskAt(ctx, e.o.Peers, e.o.Address(nodeID), request)
}

// AskAt is Ask for a program that is not a member.
func (name Query[Q, R]) AskAt(ctx context.Context, peers *peer.Network, address string, request Q) (R, error) {
	return name.via(request, func(q envelope) (envelope, error) {
		return askOnce(ctx, peers, address, q)
	})
}

func (name Query[Q, R]) via(request Q, ask func(envelope) (envelope, error)) (response R, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return response, err
	}
	answer, err := ask(envelope{Name: string(name), Body: body})
	if err == nil {
		err = json.Unmarshal(answer.Body, &response)
	}
	return response, err
}

func (e *Endpoint) answer(ctx context.Context, q envelope) (envelope, error) {
	handle, ok := e.queries.Load(q.Name)
	if !ok {
		return envelope{}, errors.New("the node is starting, or runs a release without this query")
	}
	body, err := handle.(queryHandler)(ctx, q.Body)
	return envelope{Body: body}, err
}

// askOnce sends a query on a link of its own, which carries one frame in each direction.
func askOnce(ctx context.Context, peers *peer.Network, address string, q envelope) (envelope, error) {
	c, err := peers.Dial(ctx, address, peer.Query)
	if err != nil {
		return envelope{}, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if err := sendEnvelope(c, q); err != nil {
		return envelope{}, err
	}
	answer, err := receiveEnvelope(c)
	if answer.Error != "" {
		err = errors.New(answer.Error)
	}
	return answer, err
}

// serveQueryLink is the server side of askOnce. If only is set, it serves no other query.
func (e *Endpoint) serveQueryLink(c *peer.Conn, only string) {
	ctx, cancel := context.WithTimeout(e.ctx, e.o.Timeout)
	defer cancel()
	context.AfterFunc(ctx, func() { c.Close() })
	var answer envelope
	q, err := receiveEnvelope(c)
	if err == nil && only != "" && q.Name != only {
		err = errors.New("the node is starting")
	} else if err == nil {
		answer, err = e.answer(ctx, q)
	}
	if err != nil {
		answer.Error = err.Error()
	}
	_ = sendEnvelope(c, answer) // on failure the client sees a closed link
}

func sendEnvelope(c *peer.Conn, e envelope) error {
	frame, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return c.Send(frame)
}

func receiveEnvelope(c *peer.Conn) (e envelope, err error) {
	frame, err := c.Receive(nil)
	if err == nil {
		err = json.Unmarshal(frame, &e)
	}
	return e, err
}
