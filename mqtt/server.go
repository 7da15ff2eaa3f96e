package mqtt

import (
	"context"
	"log/slog"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/mqtt/packet"
	"millrace/netio"
	"millrace/node"
	"millrace/node/partition"
	"millrace/perf"
)

const (
	loopsMax     = 16 // every loop reads every subscribed record
	drainTimeout = 5 * time.Second
	// smallPacketBytes is the size of packets that are read even while half-sent large ones take all the memory.
	// The kernel's receive buffer may hold as much for each connection anyway.
	smallPacketBytes = 64 << 10
	// stallTimeout is how long a half-sent packet may stand still while a large one waits for its memory.
	stallTimeout = 2 * time.Second
)

// Options are the parts of a Server. The settings are Node.Config.MQTT.
type Options struct {
	Node       *node.Node
	Partitions *partition.Service
	// Listeners need no Framing or Handler. A cluster member without any may still coordinate the sessions, and starts
	// nothing until another node calls it. A name is that of config.MQTTListener, followed by a number.
	Listeners []netio.Listener
	// Beside is the broker's other server, whose connection limits this one shares.
	Beside  *netio.Server
	Pool    *perf.Pool
	Logger  *slog.Logger
	Version string // of the program, for $SYS
}

// Server is one node's MQTT broker. It is safe for concurrent use.
type Server struct {
	options Options
	began   time.Time
	clock   perf.SteadyClock
	config  config.MQTT
	node    *node.Node
	epoch   int64 // of the node's registration
	metrics counters
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	warned  sync.Map     // message -> time.Time
	held    atomic.Int64 // sessions that are not yet handed back to the coordinator

	fencedAt atomic.Uint64 // see followCluster

	once     sync.Once
	startErr error
	started  chan struct{} // closed when net and loops are set
	net      *netio.Server
	loops    []*loop
}

// Start opens the listeners. The node must be registered.
func Start(o Options) (*Server, error) {
	s := &Server{options: o, began: time.Now(), config: o.Node.Config.MQTT, node: o.Node, started: make(chan struct{})}
	if b := s.node.Image().Broker(s.node.ID); b != nil {
		s.epoch = b.Epoch
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.answerCalls()
	if len(o.Listeners) > 0 {
		if err := s.start(); err != nil {
			return nil, err
		}
		s.enabled()
	}
	return s, nil
}

func (s *Server) start() error {
	s.once.Do(func() {
		o := netio.Options{Beside: s.options.Beside, Loops: 1, Handler: handler{s}, Pool: s.options.Pool, Logger: s.options.Logger,
			FrameBytesMax: s.config.PacketBytesMax, InflightBytesMax: int64(max(64<<20, 4*s.config.PacketBytesMax)),
			SmallFrameBytes: smallPacketBytes, StallTimeout: min(stallTimeout, s.node.Config.SlowReader),
			IdleTimeout: math.MaxInt64, SlowTimeout: s.node.Config.SlowReader, HandshakeTimeout: s.node.Settings().HandshakeTimeout()}
		for _, listener := range s.options.Listeners {
			listener.Framing, listener.ReadToEnd = packet.Framing, true
			o.Listeners, o.Loops = append(o.Listeners, listener), min(len(o.Beside.Loops()), loopsMax)
		}
		s.net, s.startErr = netio.Start(o)
		if s.startErr != nil {
			return
		}
		for _, n := range s.net.Loops() {
			s.loops = append(s.loops, newLoop(s, n))
		}
		close(s.started)
		s.onLoops((*loop).tick)
		s.followCluster()
		s.node.Access.OnChange(s.onAccessChange)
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

// enabled reports whether the feature level allows MQTT's records, and logs the remedy if not.
func (s *Server) enabled() bool {
	err := s.node.Image().Require(cluster.LevelMQTT, "MQTT")
	if err != nil {
		s.warn("MQTT clients are refused", "err", err)
	}
	return err == nil
}

// warn logs a message at most once a minute.
func (s *Server) warn(message string, attributes ...any) {
	if last, ok := s.warned.Load(message); !ok || time.Since(last.(time.Time)) > time.Minute {
		s.warned.Store(message, time.Now())
		s.options.Logger.Warn(message, attributes...)
	}
}

func (s *Server) onLoops(f func(*loop)) {
	for _, l := range s.loops {
		l.post(func() { f(l) })
	}
}

// Addresses returns the address of each listener, with the real port.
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
	await := func(step func(*loop)) {
		s.held.Add(int64(len(s.loops)))
		s.onLoops(func(l *loop) {
			step(l)
			s.held.Add(-1)
		})
		for s.held.Load() > 0 && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
	}
	await(func(l *loop) {
		l.draining = true
		l.net.EndCoalescing()
		l.later(func() {
			for _, c := range l.conns {
				c.end(packet.ShuttingDown)
			}
		})
	})
	await(func(l *loop) {
		if co := l.coordinator; co != nil {
			s.held.Add(2)
			co.view.flush(func(status) { s.held.Add(-1) })
			co.office.flush(func(status) { s.held.Add(-1) })
			for _, g := range co.groups {
				s.held.Add(1)
				g.save(func(status) { s.held.Add(-1) })
			}
		}
	})
}

// Close stops the server and waits for its goroutines.
func (s *Server) Close(ctx context.Context) {
	s.once.Do(func() { s.startErr = net.ErrClosed })
	s.cancel()
	if s.isStarted() {
		_ = s.net.Stop(ctx) // what a client missed is in its session
	}
	s.running.Wait()
}

// handler implements netio.Handler and netio.FaultHandler.
type handler struct{ *Server }

func (h handler) OnOpen(n *netio.Conn) {
	<-h.started
	if h.config.Login {
		n.SetFrameBytesMax(connectBytesMax)
	}
	n.State = newConn(h.loops[n.Loop().Index()], n)
}

func (handler) OnFrame(x *netio.Exchange) {
	x.Conn.State.(*conn).onPacket(x.Kind, x.Frame, x.Received)
	x.Drop()
}

func (handler) OnFault(n *netio.Conn, cause netio.Cause) {
	if cause == netio.CauseFrameInvalid {
		n.State.(*conn).end(packet.Malformed)
	} else {
		n.State.(*conn).end(packet.TooLarge)
	}
}

func (handler) OnSent(x *netio.Exchange) { x.Conn.State.(*conn).wake() }
func (handler) OnHalfClose(*netio.Conn)  {}
func (handler) OnDrain(n *netio.Conn)    { n.State.(*conn).end(packet.ShuttingDown) }
func (handler) OnClose(n *netio.Conn)    { n.State.(*conn).end(packet.Success) }
func (h handler) OnTimer(n *netio.Loop)  { h.loops[n.Index()].tick() }
