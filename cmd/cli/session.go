package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/escape"
)

// session is one command's connection to a broker or a cluster.
type session struct {
	*kadm.Client
	raw     *kgo.Client
	timeout time.Duration
	traffic *transfers
	home    []*kgo.Broker // the broker that answered Request last, if any
}

func (f *clientFlags) session(client *kgo.Client) *session {
	s := &session{Client: kadm.NewClient(client), raw: client, timeout: f.timeout, traffic: f.traffic()}
	s.SetTimeoutMillis(int32(f.timeout.Milliseconds()))
	return s
}

// brokerTimeout is for the timeout field of a request. It is shorter than the client's, so the broker's own reason arrives first.
func (s *session) brokerTimeout() int32 { return int32(s.timeout.Milliseconds() * 9 / 10) }

// Request sends a request that any broker can answer. Unlike kgo.Client it needs no controller, and it sticks to one broker as
// long as that answers, so that successive views do not go back in time. It is not safe for concurrent use.
func (s *session) Request(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	if timed, ok := req.(kmsg.SetTimeoutRequest); ok {
		timed.SetTimeout(s.brokerTimeout())
	}
	for _, broker := range slices.Concat(s.home, s.raw.SeedBrokers(), s.raw.DiscoveredBrokers()) {
		bounded, cancel := s.traffic.WithTimeout(ctx, s.timeout)
		resp, err = broker.Request(bounded, req)
		cancel()
		if err == nil || ctx.Err() != nil {
			s.home = []*kgo.Broker{broker}
			return resp, err
		}
	}
	return nil, fmt.Errorf("no broker answers %s: %w", kmsg.NameForKey(req.Key()), err)
}

// requestEach sends each broker its request, all at once, and calls handle for one outcome at a time.
func requestEach[R kmsg.Request](ctx context.Context, s *session, requests map[int32]R, handle func(int32, kmsg.Response, error)) {
	ctx, cancel := s.traffic.WithTimeout(ctx, s.timeout)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	for id, req := range requests {
		all.Go(func() {
			resp, err := s.raw.Broker(int(id)).Request(ctx, req)
			mu.Lock()
			defer mu.Unlock()
			handle(id, resp, err)
		})
	}
	all.Wait()
}

// brokers returns the brokers that are not fenced, and the controller.
func (s *session) brokers(ctx context.Context) (*kmsg.MetadataResponse, error) {
	return (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, s)
}

var errNoQuorum = errors.New("the cluster has no controller: start a majority of the voters; `millrace cluster status` shows them")

// blameQuorum adds to a command's error that the cluster or the broker has no controller, since that is the likely cause.
func (s *session) blameQuorum(ctx context.Context, err error) error {
	if err == nil || errors.Is(err, errNoQuorum) || len(s.raw.DiscoveredBrokers()) < 2 {
		return err
	}
	q, failed := s.quorum(ctx)
	if failed != nil || q.LeaderID >= 0 {
		return err
	}
	cause := errNoQuorum
	if id, second := s.secondOpinion(ctx, q); second != nil {
		cause = fmt.Errorf("the node that was asked is out of touch with the controller: ask node %d, and see `millrace cluster status`", id)
	}
	if errors.Is(err, errQuiet) {
		return cause
	}
	return fmt.Errorf("%w; %w", err, cause)
}

// partial handles the error of a request sent to all brokers. It warns about those that did not answer, and returns an error
// only if none did.
func (a *App) partial(err error) error {
	var shards *kadm.ShardErrors
	if !errors.As(err, &shards) || shards.AllFailed {
		return err
	}
	for _, e := range shards.Errs {
		escape.Fprintf(a.Err, "millrace: no response from broker %d: %s\n", e.Broker.NodeID, brief(e.Err))
	}
	return nil
}

// refusal returns the error for a broker's error code and message, or nil for code 0.
func refusal(code int16, message *string) error {
	err := withMessage(kerr.ErrorForCode(code), deref(message))
	if err == nil {
		return nil
	}
	return &hinted{text: brief(err), err: err}
}

func hostPort(host string, port int32) string { return net.JoinHostPort(host, fmt.Sprint(port)) }
