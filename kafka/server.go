package kafka

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"millrace/internal/hotpath"
	"millrace/internal/logs"
	"millrace/kafka/adminapi"
	"millrace/kafka/coordinator"
	"millrace/kafka/delivery"
	"millrace/kafka/fetchsession"
	"millrace/kafka/groupapi"
	"millrace/kafka/legacy"
	"millrace/kafka/recode"
	"millrace/kafka/redirect"
	"millrace/kafka/txnapi"
	"millrace/kafka/wire"
	"millrace/meta/config"
	"millrace/netio"
	"millrace/node"
)

// keyMax bounds the table of APIs.
const keyMax = 128

// sessionBytesMax limits the memory of all fetch sessions.
const sessionBytesMax = 64 << 20

// Server answers the Kafka protocol. It implements netio.Handler.
// Close it after the netio server has stopped and before the engine is closed.
type Server struct {
	o            Options
	node         *node.Node
	thresholds   *hotpath.Thresholds // the node's
	table        [keyMax]*api
	loops        []*loop
	sessions     *fetchsession.Cache
	recoded      *recode.Cache
	redirects    redirect.History
	coordinator  *coordinator.Service
	groups       *groupapi.Service
	transactions *txnapi.Service
	delivery     *delivery.Service
	admin        *adminapi.Service
	started      time.Time // origin of the loops' monotonic clock
	ctx          context.Context
	cancel       context.CancelFunc
	metrics      Metrics

	strangers   atomic.Int32 // connections that have yet to log in
	loginSteps  sync.WaitGroup
	enrolling   sync.WaitGroup  // Produce requests that ask the transaction coordinator
	searching   sync.WaitGroup  // look-ups by time that wait for the object store
	serving     context.Context // Canceled by Drain.
	stopServing context.CancelFunc

	partitionCatchUp, metadataCatchUp *catchUp

	encoders    sync.Pool // of *fetchEncoder, for workers
	producers   sync.Pool // of *producer, for workers
	converters  sync.Pool // of *legacy.Converter, for workers
	wide        wideReplies
	refusesOld  atomic.Bool  // Whether config.ServeOldClients is false.
	overdrawn   atomic.Bool  // Whether a request is running beyond queued.max.request.bytes.
	waitTickets atomic.Int64 // Numbers the requests that wait for memory.

	unreadBytes atomic.Int64 // The payloads that netio counts as unsent, and that are still in the log.

	damage  damageLog
	slow    slowLog
	rejoins rejoins
	flood   node.Flood

	// These limit log lines about things that clients retry.
	refusedRequests, refusedTopics, largeBatches, largeRequests, offsetsFetches logs.Limiter
	unsupportedRequests, oldRequests                                            logs.Limiter
}

// New returns a server for o.Loops event loops.
func New(o Options) (*Server, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &Server{o: o, node: o.Node, thresholds: &o.Node.Thresholds, started: time.Now(), ctx: ctx, cancel: cancel,
		sessions: fetchsession.NewCache(o.Node.Config.FetchSessionSlots, o.Node.Config.Memory.Fit(sessionBytesMax, 32))}
	s.recoded = recode.New(o.Pool, o.Node.Work, s.thresholds, &s.metrics.RecodedBytes)
	s.serving, s.stopServing = context.WithCancel(ctx)
	s.partitionCatchUp = &catchUp{server: s, waitMax: partitionCatchUpMax}
	s.metadataCatchUp = &catchUp{server: s, waitMax: metadataCatchUpMax}
	s.producers.New = func() any { return newProducer(s, nil) }
	s.encoders.New = func() any {
		c := new(fetchEncoder)
		c.init(s)
		c.in.Yields = true
		return c
	}
	s.converters.New = func() any { return new(legacy.Converter) }
	o.Node.OnSettings(func(r *config.Resolver) {
		s.slow.least.Store(int64(r.SlowRequest()))
		s.refusesOld.Store(!r.ServesOldClients())
	})
	s.admin = adminapi.New(o.Node, o.Groups, o.LogLevels, o.Logger)
	s.delivery = delivery.Start(delivery.Options{
		Node: o.Node, Groups: o.Groups, GroupCode: o.GroupCode, Partitions: o.Partitions, Logger: o.Logger,
	})
	markers := txnapi.NewMarkerWriter(o.Node)
	s.coordinator = coordinator.Start(ctx, coordinator.Options{Node: o.Node, Proposer: o.Proposer, Groups: o.Groups, GroupCode: o.GroupCode,
		WriteMarkers: markers.Write, Queues: s.queuePositions, Rejoins: s.worstRejoins, Logger: o.Logger, Now: o.Now})
	s.groups = groupapi.New(groupapi.Options{Node: o.Node, Coordinator: s.coordinator,
		CreateTopics: s.admin.Create, CheckDiscard: s.delivery.CheckDiscard, Logger: o.Logger})
	s.transactions = txnapi.New(s.serving, o.Node, s.coordinator, markers)
	for _, a := range s.apis() {
		if a.needs == (right{}) {
			s.Close()
			return nil, fmt.Errorf("kafka: API %s does not declare the permission that it needs", a.name)
		}
		if a.class == onLoop && legacy.Oldest(a.key, a.min) < a.min {
			a.old = s.rewriting(&a)
		}
		s.table[a.key] = &a
	}
	for range o.Loops {
		s.loops = append(s.loops, newLoop(s))
	}
	o.Node.Access.OnChange(s.accessChanged)
	return s, nil
}

// Groups returns the coordinator of consumer groups.
func (s *Server) Groups() *coordinator.Service { return s.coordinator }

// Delivery returns the service that delivers records to share groups.
func (s *Server) Delivery() *delivery.Service { return s.delivery }

// Drain fails all waiting and future group requests with NOT_COORDINATOR. Call it before stopping the netio server, which waits
// for pending responses.
func (s *Server) Drain() {
	s.stopServing()
	s.delivery.Drain()
	s.coordinator.Stop()
}

// Close cancels the work in progress on workers and waits for it to end.
func (s *Server) Close() {
	s.coordinator.Stop()
	s.cancel()
	s.loginSteps.Wait()
	s.partitionCatchUp.rounds.Wait()
	s.metadataCatchUp.rounds.Wait()
	s.recoded.Close()
	s.node.Work.Wait()
	s.enrolling.Wait()
	s.searching.Wait()
	s.transactions.Wait()
	s.delivery.Close()
}

// OnOpen is called by netio.
func (s *Server) OnOpen(c *netio.Conn) {
	st := &conn{net: c, loop: s.loopOf(c), opened: s.o.Now()}
	c.State = st
	if s.node.Config.Access.Enabled {
		st.identify()
	}
}

func (s *Server) loopOf(c *netio.Conn) *loop {
	l := s.loops[c.Loop().Index()]
	if l.net == nil { // Set only once, because workers read it.
		l.net, l.inbox.Loop = c.Loop(), c.Loop()
	}
	return l
}

// OnHalfClose is called by netio when the peer closes its sending side. The peer may be gone, so its long polls are answered at
// once, and the connection is closed if a request is waiting for its group.
func (s *Server) OnHalfClose(c *netio.Conn) {
	if st, ok := c.State.(*conn); ok {
		st.halfClosed = true
		st.hurry()
		st.giveUp()
	}
}

// OnDrain is called by netio when the broker shuts down. Long polls are answered at once, and new fetches do not wait.
func (s *Server) OnDrain(c *netio.Conn) {
	st := c.State.(*conn)
	st.draining = true
	st.hurry()
}

// OnClose is called by netio.
func (s *Server) OnClose(c *netio.Conn) {
	if st, ok := c.State.(*conn); ok {
		st.closed()
	}
}

// OnFault logs which setting caused a request to be rejected as too large, since its client sees only a closed connection.
func (s *Server) OnFault(c *netio.Conn, cause netio.Cause) {
	setting, limit := "socket.request.max.bytes", int64(s.node.Config.RequestBytesMax)
	switch {
	case cause == netio.CauseFrameNeverFit:
		setting, limit = "seven eighths of queued.max.request.bytes", s.node.Config.QueuedRequestBytesMax/8*7
	case cause != netio.CauseFrameTooLarge:
		return
	case c.FrameBytesMax() > 0:
		setting, limit = "sasl.server.max.receive.size, or less while many clients log in", int64(c.FrameBytesMax())
	}
	if s.largeRequests.Due(time.Minute) {
		s.o.Logger.Warn("request too large or of another protocol, closing connection", "limit", setting, "bytes_max", limit,
			"remote", c.RemoteAddress(), "listener", c.Listener())
	}
}

// OnTimer is called by netio.
func (s *Server) OnTimer(l *netio.Loop) { s.loops[l.Index()].onTimer() }

func (s *Server) apiOf(key int16) *api {
	if key < 0 || key >= keyMax {
		return nil
	}
	return s.table[key]
}

// admits reports whether a version is one that Kafka 4 has. ApiVersions is answered even in an unknown version, so that the client
// can choose another.
func (a *api) admits(version int16) bool {
	return version >= a.min && (version <= a.max || a.key == keyApiVersions)
}

// explainEmptyOffsetsTopic logs why a lag monitor that reads the offsets topic sees nothing.
func (s *Server) explainEmptyOffsetsTopic() {
	if s.offsetsFetches.Due(time.Minute) && !s.node.Settings().FillsOffsetsTopic() {
		s.o.Logger.Warn("a client fetches " + node.OffsetsTopic + ", which gets no records unless " + config.FillOffsetsTopic + "=true")
	}
}

// logRefused logs that a connection was closed because of a request, at most once a second.
func (s *Server) logRefused(c *netio.Conn, h *wire.Header, reason string) {
	if !s.refusedRequests.Due(time.Second) {
		return
	}
	s.o.Logger.Info("request refused, closing connection", slog.String("reason", reason),
		slog.String("remote", c.RemoteAddress()), slog.String("listener", c.Listener()),
		slog.String("client_id", c.State.(*conn).client.ID()), slog.String("api", apiName(h.Key)),
		slog.Int("api_key", int(h.Key)), slog.Int("api_version", int(h.Version)))
}
