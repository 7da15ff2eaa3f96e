package remote

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
)

// Session is one command's connection to a broker or a cluster.
type Session struct {
	*kadm.Client
	Raw     *kgo.Client
	Timeout time.Duration
	Traffic *Transfers
	Home    []*kgo.Broker // the broker that answered Request last, if any
}

// Session wraps a client that these flags have connected.
func (f *Flags) Session(client *kgo.Client) *Session {
	s := &Session{Client: kadm.NewClient(client), Raw: client, Timeout: f.Timeout, Traffic: f.Traffic()}
	s.SetTimeoutMillis(int32(f.Timeout.Milliseconds()))
	return s
}

// BrokerTimeout is for the timeout field of a request. It is shorter than the client's, so the broker's own reason arrives first.
func (s *Session) BrokerTimeout() int32 { return int32(s.Timeout.Milliseconds() * 9 / 10) }

// Request sends a request that any broker can answer. Unlike kgo.Client it needs no controller, and it sticks to one broker as
// long as that answers, so that successive views do not go back in time. It is not safe for concurrent use.
func (s *Session) Request(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	if timed, ok := req.(kmsg.SetTimeoutRequest); ok {
		timed.SetTimeout(s.BrokerTimeout())
	}
	for _, broker := range slices.Concat(s.Home, s.Raw.SeedBrokers(), s.Raw.DiscoveredBrokers()) {
		bounded, cancel := s.Traffic.WithTimeout(ctx, s.Timeout)
		resp, err = broker.Request(bounded, req)
		cancel()
		if err == nil || ctx.Err() != nil {
			s.Home = []*kgo.Broker{broker}
			return resp, err
		}
	}
	return nil, fmt.Errorf("no broker answers %s: %w", kmsg.NameForKey(req.Key()), err)
}

// RequestEach sends each broker its request, all at once, and calls handle for one outcome at a time.
func RequestEach[R kmsg.Request](ctx context.Context, s *Session, requests map[int32]R, handle func(int32, kmsg.Response, error)) {
	ctx, cancel := s.Traffic.WithTimeout(ctx, s.Timeout)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	for id, req := range requests {
		all.Go(func() {
			resp, err := s.Raw.Broker(int(id)).Request(ctx, req)
			mu.Lock()
			defer mu.Unlock()
			handle(id, resp, err)
		})
	}
	all.Wait()
}

// Brokers returns the brokers that are not fenced, and the controller.
func (s *Session) Brokers(ctx context.Context) (*kmsg.MetadataResponse, error) {
	return (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, s)
}

// ErrNoQuorum reports that the cluster has no controller.
var ErrNoQuorum = errors.New("the cluster has no controller: start a majority of the voters; `millrace cluster status` shows them")

// blameQuorum adds to a command's error that the cluster or the broker has no controller, since that is the likely cause.
func (s *Session) blameQuorum(ctx context.Context, err error) error {
	if err == nil || errors.Is(err, ErrNoQuorum) || len(s.Raw.DiscoveredBrokers()) < 2 {
		return err
	}
	q, failed := s.Quorum(ctx)
	if failed != nil || q.LeaderID >= 0 {
		return err
	}
	cause := ErrNoQuorum
	if id, second := s.SecondOpinion(ctx, q); second != nil {
		cause = fmt.Errorf("the node that was asked is out of touch with the controller: ask node %d, and see `millrace cluster status`", id)
	}
	if errors.Is(err, base.ErrQuiet) {
		return cause
	}
	return fmt.Errorf("%w; %w", err, cause)
}

// HostPort joins a broker's host and port.
func HostPort(host string, port int32) string { return net.JoinHostPort(host, fmt.Sprint(port)) }

// TopicID formats a topic id as Kafka's tools do.
func TopicID(id kadm.TopicID) string { return base64.RawURLEncoding.EncodeToString(id[:]) }
