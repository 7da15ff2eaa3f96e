package kafka

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/group"
	"millrace/node/auth"
)

// DoAs answers an in-process request with the permissions of a session, using the API's newest version. The API must be one
// that runs on workers. DoAs blocks until ctx is done at most; the request may still take effect after that.
func (s *Server) DoAs(ctx context.Context, session *auth.Session, body kmsg.Request) (kmsg.Response, error) {
	if session == nil && s.node.Config.Access.Authorizer {
		return nil, errors.New("kafka: a request needs a session while ACLs are enforced")
	}
	a := s.apiOf(body.Key())
	if a == nil || a.class != onWorker {
		panic(fmt.Sprintf("kafka: requests with key %d are not answered by workers", body.Key()))
	}
	body.SetVersion(a.max)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	return s.doLocally(a, &call.Request{Ctx: ctx, Version: a.max, Body: body, Session: session, ClientID: group.LocalClientID})
}

// doLocally runs a handler on the caller's goroutine. The response is nil if a real connection would have been closed.
func (s *Server) doLocally(a *api, r *call.Request) (kmsg.Response, error) {
	t, asked := &localTransport{wide: &s.wide, replied: make(chan kmsg.Response, 1)}, r.Body
	defer func() { s.wide.release(t.reserved) }()
	r.Transport, r.Lookup = t, s.node.Lookup()
	if a.inPlace != nil {
		r.Body = a.newBody(r.Version)
		if err := r.Body.ReadFrom(asked.AppendTo(nil)); err != nil {
			return nil, err
		}
	}
	response := a.answer(r)
	if _, pending := response.(call.Pending); pending {
		select {
		case response = <-t.replied:
		case <-r.Ctx.Done():
			return nil, r.Ctx.Err()
		}
	}
	if response == nil {
		return nil, nil
	}
	a.audit(r, response)
	response.SetVersion(r.Version)
	if decoded := asked.ResponseKind(); reflect.TypeOf(decoded) != reflect.TypeOf(response) { // The response has its own encoder.
		return decoded, decoded.ReadFrom(response.AppendTo(nil))
	}
	return response, nil
}

// localTransport is the call.Transport of a request without a connection or a frame.
type localTransport struct {
	wide     *wideReplies
	reserved int
	replied  chan kmsg.Response
}

func (t *localTransport) Reply(response kmsg.Response) { t.replied <- response }
func (t *localTransport) Own(field []byte) []byte      { return field }
func (t *localTransport) Forget()                      {}

func (t *localTransport) Reserve(partitions int) bool {
	if partitions >= widePartitionsMin {
		t.wide.acquire(partitions)
		t.reserved = partitions
	}
	return true
}
