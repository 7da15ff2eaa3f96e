package mqtt

import (
	"context"
	"log/slog"
	"math"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"millrace/mqtt/client"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/metrics"
	"millrace/mqtt/packet"
	"millrace/mqtt/topics"
	"millrace/netio"
	"millrace/node"
	"millrace/node/partition"
	"millrace/perf"
)

// The Kafka topics that the server creates when the first client connects.
const (
	DefaultTopic  = topics.DefaultTopic
	SessionsTopic = topics.SessionsTopic
	RetainedTopic = topics.RetainedTopic
)

const (
	drainTimeout = 5 * time.Second
	// smallPacketBytes is the size up to which packets are read even while half-received large ones take all the memory.
	// The kernel's receive buffer may hold as much for each connection anyway.
	smallPacketBytes = 64 << 10
	// stallTimeout is how long a half-received packet may make no progress while a large one waits for its memory.
	stallTimeout = 2 * time.Second
)

// Options are the dependencies of a Server. Its settings come from Node.Config.MQTT.
type Options struct {
	Node       *node.Node
	Partitions *partition.Service
	// Listeners are the MQTT ports. The server fills in their Framing and Handler. Each has the name of its config.MQTTListener,
	// followed by a number. The list may be empty in a cluster, where this node may still have to coordinate the sessions of
	// others; the server then starts at the first call from another node.
	Listeners []netio.Listener
	// Beside is the broker's Kafka server, whose connection limits this server shares.
	Beside  *netio.Server
	Pool    *perf.Pool
	Logger  *slog.Logger
	Version string // The program's version, for $SYS.
}

// Server is one node's MQTT broker. It is safe for concurrent use.
type Server struct {
	host     eventloop.Host
	options  Options
	began    time.Time
	epoch    int64 // The epoch of the node's registration with the controller.
	cancel   context.CancelFunc
	fencedAt atomic.Uint64 // See followCluster.

	once     sync.Once
	startErr error
	started  chan struct{} // It is closed once net and loops are set.
	net      *netio.Server
	loops    []*loop
}

// Start opens the listeners. The node must be registered with the controller.
func Start(o Options) (*Server, error) {
	s := &Server{
		host:    eventloop.Host{Node: o.Node, Config: o.Node.Config.MQTT, Logger: o.Logger, Pool: o.Pool},
		options: o, began: time.Now(), started: make(chan struct{}),
	}
	if b := o.Node.Image().Broker(o.Node.ID); b != nil {
		s.epoch = b.Epoch
	}
	s.host.Context, s.cancel = context.WithCancel(context.Background())
	s.answerCalls()
	if len(o.Listeners) > 0 {
		if err := s.start(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// start starts the event loops, unless that has been tried before.
func (s *Server) start() error {
	s.once.Do(func() {
		n, packetBytesMax := s.host.Node, s.host.Config.PacketBytesMax
		o := netio.Options{
			Beside: s.options.Beside, Loops: 1, Handler: handler{s}, Pool: s.options.Pool, Logger: s.options.Logger,
			FrameBytesMax:    packetBytesMax,
			InflightBytesMax: int64(max(s.host.Fit(64<<20, 16), 4*packetBytesMax)),
			SmallFrameBytes:  smallPacketBytes,
			StallTimeout:     min(stallTimeout, n.Config.SlowReader),
			ShedSlowFrames:   true,
			IdleTimeout:      math.MaxInt64,
			SlowTimeout:      n.Config.SlowReader,
			HandshakeTimeout: n.Settings().HandshakeTimeout(),
			Thresholds:       n.Thresholds,
		}
		for _, listener := range s.options.Listeners {
			listener.Framing, listener.ReadToEnd = packet.Framing, true
			o.Listeners, o.Loops = append(o.Listeners, listener), min(len(o.Beside.Loops()), metrics.LoopsMax)
		}
		s.net, s.startErr = netio.Start(o)
		if s.startErr != nil {
			return
		}
		s.host.Loops = len(s.net.Loops())
		for _, netLoop := range s.net.Loops() {
			s.loops = append(s.loops, newLoop(s, netLoop))
		}
		close(s.started)
		s.onLoops((*loop).tick)
		s.followCluster()
		n.Access.OnChange(func() {
			for _, l := range s.loops {
				l.clients.AccessChanged()
			}
		})
	})
	return s.startErr
}

func (s *Server) isStarted() bool {
	select {
	case <-s.started:
		return true
	default:
		return false
	}
}

// onLoops runs f on every loop, without waiting for it.
func (s *Server) onLoops(f func(*loop)) {
	for _, l := range s.loops {
		l.events.Post(func() { f(l) })
	}
}

// onCoordinatorStopped closes the connections whose sessions were lost with the coordinator. That only happens on a single
// broker, which does not log sessions that end with their connection.
func (s *Server) onCoordinatorStopped() {
	if !s.host.Node.Clustered() {
		s.onLoops(func(l *loop) { l.clients.VerifySessions() })
	}
}

// Addresses returns the address of each listener, with the port that it actually bound.
func (s *Server) Addresses() []string {
	if !s.isStarted() {
		return nil
	}
	return s.net.Addresses()
}

// Drain disconnects all clients, refuses new ones, and waits a few seconds at most for their sessions and wills to be
// stored. Call it while the node still takes part in its cluster.
func (s *Server) Drain(ctx context.Context) {
	if !s.isStarted() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	pending := &s.host.Held
	await := func(step func(*loop)) {
		pending.Add(int64(len(s.loops)))
		s.onLoops(func(l *loop) {
			step(l)
			pending.Add(-1)
		})
		for pending.Load() > 0 && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
	}
	await(func(l *loop) { l.clients.Drain() })
	await(func(l *loop) { l.coordinator.Flush(pending) })
}

// Close stops the server and waits for its goroutines.
func (s *Server) Close(ctx context.Context) {
	s.once.Do(func() { s.startErr = net.ErrClosed })
	s.cancel()
	if s.isStarted() {
		_ = s.net.Stop(ctx) // Output that a client did not get is still in its session.
	}
	s.host.Running.Wait()
}

// handler implements netio.Handler, netio.FaultHandler and netio.UpgradeHandler.
type handler struct{ *Server }

func connOf(n *netio.Conn) *client.Conn { return n.State.(*client.Conn) }

func (h handler) OnOpen(n *netio.Conn) {
	<-h.started
	n.State = h.loops[n.Loop().Index()].clients.Open(n)
}

func (handler) OnUpgrade(n *netio.Conn, r *http.Request) error { return connOf(n).OnUpgrade(r) }

func (handler) OnFrame(x *netio.Exchange) {
	connOf(x.Conn).OnPacket(x.Kind, x.Frame, x.Received)
	x.Drop()
}

func (handler) OnFault(n *netio.Conn, cause netio.Cause) {
	if cause == netio.CauseFrameInvalid {
		connOf(n).End(packet.Malformed)
	} else {
		connOf(n).End(packet.TooLarge)
	}
}

func (handler) OnSent(x *netio.Exchange) { connOf(x.Conn).Wake() }

func (handler) OnHalfClose(*netio.Conn) {}

func (handler) OnDrain(n *netio.Conn) { connOf(n).End(packet.ShuttingDown) }

func (handler) OnClose(n *netio.Conn) { connOf(n).End(packet.Success) }

func (h handler) OnTimer(n *netio.Loop) { h.loops[n.Index()].tick() }
