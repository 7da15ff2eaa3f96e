package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"millrace/netio/peer"
)

// A query is one JSON frame in each direction, on a link of its own. JSON lets releases add fields.
type envelope struct {
	Name  string          `json:"name,omitempty"`
	Body  json.RawMessage `json:"body,omitempty"`
	Error string          `json:"error,omitempty"`
}

type queryHandler func(context.Context, []byte) ([]byte, error)

// Answer registers the handler of a query.
func Answer[Request, Response any](a *Agent, name string, handle func(context.Context, Request) (Response, error)) {
	a.queries.Store(name, queryHandler(func(ctx context.Context, body []byte) ([]byte, error) {
		var request Request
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

// Ask sends a query to a broker, which may be this one, and decodes the response. It waits for a session timeout at most.
func (a *Agent) Ask(ctx context.Context, nodeID int32, name string, request, response any) error {
	ctx, cancel := context.WithTimeout(ctx, a.o.Config.SessionTimeout)
	defer cancel()
	body, err := json.Marshal(request)
	if err == nil && nodeID == a.o.Session.NodeID {
		body, err = a.handle(ctx, envelope{Name: name, Body: body})
	} else if err == nil {
		var conn *peer.Conn
		if conn, err = a.o.Peers.DialNode(ctx, nodeID, a.o.Address(nodeID), peer.Query); err == nil {
			body, err = exchangeQuery(ctx, conn, envelope{Name: name, Body: body})
		}
	}
	if err != nil {
		return fmt.Errorf("ask broker %d for %s: %w", nodeID, name, cmp.Or(ctx.Err(), err))
	}
	return json.Unmarshal(body, response)
}

// AskAt is Ask for a program that is not a member. The link is closed when ctx ends.
func AskAt(ctx context.Context, peers *peer.Network, address, name string, request, response any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	conn, err := peers.Dial(ctx, address, peer.Query)
	if err != nil {
		return err
	}
	if body, err = exchangeQuery(ctx, conn, envelope{Name: name, Body: body}); err != nil {
		return err
	}
	return json.Unmarshal(body, response)
}

func exchangeQuery(ctx context.Context, conn *peer.Conn, request envelope) ([]byte, error) {
	context.AfterFunc(ctx, func() { conn.Close() })
	if err := sendEnvelope(conn, request); err != nil {
		return nil, err
	}
	response, err := receiveEnvelope(conn)
	if response.Error != "" {
		err = errors.New(response.Error)
	}
	return response.Body, err
}

func (a *Agent) handle(ctx context.Context, request envelope) ([]byte, error) {
	handler, ok := a.queries.Load(request.Name)
	if !ok {
		return nil, errors.New("it is starting, or runs a release without this query")
	}
	return handler.(queryHandler)(ctx, request.Body)
}

func (a *Agent) serveQuery(conn *peer.Conn) {
	ctx, cancel := context.WithTimeout(a.ctx, a.o.Config.SessionTimeout)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })
	var response envelope
	request, err := receiveEnvelope(conn)
	if err == nil {
		response.Body, err = a.handle(ctx, request)
	}
	if err != nil {
		response.Error = err.Error()
	}
	_ = sendEnvelope(conn, response) // the asker sees a closed link
}

func sendEnvelope(conn *peer.Conn, e envelope) error {
	frame, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return conn.Send(frame)
}

func receiveEnvelope(conn *peer.Conn) (e envelope, err error) {
	frame, err := conn.Receive(nil)
	if err == nil {
		err = json.Unmarshal(frame, &e)
	}
	return e, err
}
