package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Do answers a request of this process as it answers those of clients, in the newest version. The API must be one that
// workers answer. It blocks; ctx ends the wait, and what was asked may happen all the same.
func (s *Server) Do(ctx context.Context, body kmsg.Request) (kmsg.Response, error) {
	a := s.apiOf(body.Key())
	if a == nil || a.class != onWorker {
		panic(fmt.Sprintf("kafka: requests with key %d are not answered by workers", body.Key()))
	}
	body.SetVersion(a.max)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	answered := make(chan kmsg.Response, 1)
	r := &request{lookup: s.node.Lookup(), ctx: ctx, key: a.key, version: a.max, body: body,
		finish: func(response kmsg.Response) { answered <- response }, forget: func() {}}
	if a.later == nil {
		return a.response(s, r)
	}
	a.later(s, r)
	select {
	case response := <-answered:
		return response, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// response lets an API that answers at once do so, and returns nil where the connection would be closed.
func (a *api) response(s *Server, r *request) (kmsg.Response, error) {
	defer func() { s.wide.release(r.wide) }()
	if a.write == nil {
		return a.handle(s, r), nil
	}
	r.frame = r.body.AppendTo(nil)
	b := a.write(s, r, s.o.Pool.Get)
	if b == nil {
		return nil, nil
	}
	defer b.Release()
	response := r.body.ResponseKind()
	return response, response.ReadFrom(b.B)
}
