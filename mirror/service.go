package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"

	"millrace/kafka/group"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/perf"
)

// Access says how to connect to the source.
type Access struct {
	Dial func(ctx context.Context, address string) (net.Conn, error)
	SASL sasl.Mechanism // nil if no login is needed
}

// Groups is the group coordinator; *coordinator.Service is one.
type Groups interface {
	Run(func(*group.Coordinator, group.Now)) bool
	GroupStore() *group.Store
}

// Options holds the dependencies of a Service. All are required.
type Options struct {
	Node   *node.Node
	Groups Groups
	Pool   *perf.Pool
	Logger *slog.Logger
	// LoadAccess reads a file of client properties; an empty path means plaintext without a login. Its errors contain no
	// secrets.
	LoadAccess func(path string) (Access, error)
}

// Service is one node's part in the mirror. It is safe for concurrent use, and idle while there is no mirror.
type Service struct {
	o            Options
	node         *node.Node
	copier       *copier
	controller   *controller
	sourceAccess atomic.Pointer[cluster.SyncMirrorAccess] // as of this node's last round
	openedAt     uint64                                   // the version of the cluster state at Open

	ctx     context.Context // cancelled by Close
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// Open returns a service that runs until Close.
func Open(o Options) *Service {
	s := &Service{o: o, node: o.Node, openedAt: o.Node.Image().Version}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.copier, s.controller = newCopier(s), newController(s)
	node.SourceAccessQuery.Answer(s.node.RPC, s.answerSourceAccess)
	probeQuery.Answer(s.node.RPC, s.answerProbe)
	defaultsQuery.Answer(s.node.RPC, s.answerDefaults)
	reportQuery.Answer(s.node.RPC, s.copier.answerReport)
	roundQuery.Answer(s.node.RPC, s.controller.answerRound)
	promoteQuery.Answer(s.node.RPC, s.controller.answerPromote)
	s.node.Cluster.OnChange(func(d cluster.Delta) {
		if d.Image.Mirror != nil {
			s.copier.wake.raise()
			s.controller.wake.raise()
		}
	})
	s.running.Go(func() { s.copier.run(s.ctx) })
	s.running.Go(func() { s.controller.run(s.ctx) })
	return s
}

// Close stops the copying and any promotion in progress.
func (s *Service) Close() {
	s.controller.mu.Lock() // no promotion starts after this
	s.cancel()
	s.controller.mu.Unlock()
	s.running.Wait()
}

// propose applies a command, and returns the first of its refusals.
func (s *Service) propose(ctx context.Context, command cluster.Command) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	outcomes, err := s.node.Controller.OperateMirror(ctx, command)
	for _, o := range outcomes {
		err = cmp.Or(err, o.Err())
	}
	return err
}

// stateChange returns the command that moves topics to a state, provided that their mirror state has not changed since they
// were read.
func stateChange(state cluster.MirrorState, reason string, topics ...*cluster.Topic) cluster.SetMirrorState {
	c := cluster.SetMirrorState{State: state, Reason: reason, Time: time.Now()}
	for _, t := range topics {
		c.Topics = append(c.Topics, cluster.MirrorTopicRef{ID: t.ID, Version: t.Mirror.Version})
	}
	return c
}

// stop permanently stops copying a topic.
func (s *Service) stop(ctx context.Context, t *cluster.Topic, reason string) error {
	err := s.propose(ctx, stateChange(cluster.MirrorStopped, reason, t))
	if err == nil {
		s.o.Logger.Error("mirror topic stopped; its records are kept", "topic", t.Name, "reason", reason)
	}
	return err
}

var (
	errTopicsOrAll = errors.New("name topics, or all, but not both")
	errNoMirror    = errors.New("this cluster has no mirror")
)

func noMirrorTopic(name string) error { return fmt.Errorf("there is no mirror topic %q", name) }

// topicsWhere returns the current and former mirror topics that match, sorted by name.
func topicsWhere(image *cluster.Image, match func(*cluster.Topic) bool) (list []*cluster.Topic) {
	for t := range image.Topics {
		if t.Mirror != nil && match(t) {
			list = append(list, t)
		}
	}
	return list
}

// signal wakes one goroutine.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}
