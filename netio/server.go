package netio

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/internal/logs"
)

// Server accepts connections and spreads them over event loops.
type Server struct {
	options   Options
	began     time.Time
	metrics   Metrics
	budget    *budget
	limits    *limits
	loops     []*Loop
	balancer  *balancer // nil unless loops are used by load
	spareP    bool      // the Go scheduler has more Ps than there are loops
	addresses []string
	ids       uint64 // the last connection ID; used only on loop 0
	rate      bucket // rate limit across all listeners; used only on loop 0
	byAddress addressRates
	refusals  logs.Limiter

	handshakeSlots atomic.Int32  // taken, by all loops
	handshakeCPU   chan struct{} // semaphore that limits computing handshakes to half of the CPUs
	tlsFailures    failureLog
	proxyFailures  failureLog

	running  sync.WaitGroup // goroutines of the loops and of handshakes
	stopOnce sync.Once
	stopErr  error
	draining atomic.Bool
	cutOff   atomic.Int64  // connections that closeStalled closed with unsent answers
	drained  chan struct{} // signalled when draining and the last connection left
}

// Start applies EnsureDefaults, validates the options, opens the listeners and starts accepting connections. If it cannot
// listen on an address, the error names the address and a remedy.
func Start(o Options) (*Server, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}

	s := &Server{options: o, began: time.Now(), drained: make(chan struct{}, 1), balancer: newBalancer(&o)}
	s.spareP = o.Loops < runtime.GOMAXPROCS(0)
	s.handshakeCPU = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))
	s.budget = newBudget(o.InflightBytesMax, o.FrameBytesMax, o.Loops, &s.metrics)
	// With SmallFrameBytes, a connection makes short reads even when the budget is full. It can thus hold two of them without a
	// reservation: the start of a frame, and input that is not parsed yet.
	s.budget.overdraft = 2 * int64(min(o.SmallFrameBytes, smallReadBytes))
	s.budget.shedsSlow = o.ShedSlowFrames

	var err error
	// Two servers of one process, such as Kafka's and MQTT's, draw on the same file descriptors and CPUs.
	if o.Beside != nil {
		s.limits = o.Beside.limits
		s.handshakeCPU = o.Beside.handshakeCPU
	} else {
		s.limits, err = newLimits(&s.options)
		if err != nil {
			return nil, err
		}
	}
	s.metrics.ConnectionsMax.Store(int64(s.limits.most()))

	if err = s.open(); err != nil {
		s.release()
		return nil, err
	}
	for _, l := range s.loops {
		s.running.Go(l.run)
	}
	return s, nil
}

// open makes the loops and the listening sockets. The loops sweep for timeouts eight times within the shortest one, but at least
// once a second and at most every 5 ms.
func (s *Server) open() error {
	timeoutMin := min(s.options.IdleTimeout, s.options.SlowTimeout, s.options.HandshakeTimeout)
	period := min(max(timeoutMin/8, 5*time.Millisecond), time.Second)
	s.metrics.Loops = make([]LoopMetrics, s.options.Loops)
	for i := range s.options.Loops {
		l, err := newLoop(s, i)
		if err != nil {
			return fmt.Errorf("make event loop %d: %w", i, err)
		}
		l.timer.period = period
		s.loops = append(s.loops, l)
	}

	first := s.loops[0]
	s.metrics.ByListener = map[string]*atomic.Int64{}
	for _, n := range s.options.Listeners {
		s.metrics.ByListener[n.Name] = new(atomic.Int64)
		a, err := s.listen(n)
		if err != nil {
			return err
		}
		first.acceptors = append(first.acceptors, a)
		s.addresses = append(s.addresses, a.address)
		if err = a.watch(); err != nil {
			return fmt.Errorf("listener %s: %w", a.listener.Name, err)
		}
	}
	return nil
}

// release closes all file descriptors. No loop may be running.
func (s *Server) release() {
	for _, l := range s.loops {
		for _, a := range l.acceptors {
			a.close()
		}
		l.release()
	}
}

// Addresses returns the address of each listener in the order of Options.Listeners, with the real port.
func (s *Server) Addresses() []string { return s.addresses }

// Loops returns the event loops.
func (s *Server) Loops() []*Loop { return s.loops }

// Metrics returns the counters and gauges of the server.
func (s *Server) Metrics() *Metrics { return &s.metrics }

// countOpened counts an accepted connection and gives it its ID, or returns false if it exceeds a limit. If its address is a little
// over its rate, it sets c.holdMillis instead of refusing. It runs on loop 0. A Unix socket has no address to limit. A server with
// Options.Beside leaves the last tenth of the shared limit to the other server.
func (s *Server) countOpened(c *Conn) bool {
	ok := c.listener.Unix
	if !ok {
		var hold time.Duration
		hold, ok = s.byAddress.take(c.address.Addr())
		c.holdMillis = int32((hold + time.Millisecond - 1).Milliseconds())
	}
	if !ok {
		return s.refuse(c, &s.metrics.RefusedRate, "connection_creation_rate")
	}

	if most := s.limits.most(); s.options.Beside != nil && s.limits.count() >= most-most/10 {
		return s.refuse(c, &s.metrics.RefusedTotal, "nine tenths of max.connections, or of the limit of open files")
	}
	switch full, addressFull := s.limits.enter(c.address.Addr()); {
	case full:
		return s.refuse(c, &s.metrics.RefusedTotal, "max.connections, or the limit of open files")
	case addressFull:
		return s.refuse(c, &s.metrics.RefusedPerAddress, "max.connections.per.ip and its overrides")
	}

	if c.holdMillis > 0 {
		s.metrics.ConnectionsHeld.Add(1)
	}
	s.ids++
	c.id = s.ids
	s.metrics.ConnectionsTotal.Add(1)
	s.metrics.ConnectionsOpen.Add(1)
	s.metrics.ByListener[c.listener.Name].Add(1)
	return true
}

// refuse counts a refused connection and returns false. At most once a minute, it logs the limit that was exceeded.
func (s *Server) refuse(c *Conn, count *atomic.Int64, limit string) bool {
	count.Add(1)
	if s.refusals.Due(time.Minute) {
		s.options.Logger.Warn("connections refused", slog.String("limit", limit), slog.String("remote", c.RemoteAddress()),
			slog.Int64("open", s.metrics.ConnectionsOpen.Load()))
	}
	return false
}

// countClosed updates the counts for a closed connection. The loop's count of busy connections is only capped at its new total; the
// next sweep recounts it. The last connection to close wakes Stop.
func (s *Server) countClosed(c *Conn, cause Cause) {
	s.metrics.closed[cause].Add(1)
	s.metrics.ByListener[c.listener.Name].Add(-1)
	s.limits.leave(c.address.Addr())
	c.loop.busy.Store(min(c.loop.busy.Load(), c.loop.load.Add(-1)))
	if s.metrics.ConnectionsOpen.Add(-1) == 0 && s.draining.Load() {
		s.signalDrained()
	}
}

func (s *Server) signalDrained() {
	select {
	case s.drained <- struct{}{}:
	default:
	}
}

// place picks the loop for a new connection.
func (s *Server) place() *Loop {
	if s.balancer == nil {
		return s.leastLoaded()
	}
	l := s.loops[s.balancer.place(s.uptime())]
	l.load.Add(1)
	return l
}

// leastLoaded picks the loop for a new connection and counts it there. Most connections of Kafka clients are idle, so it compares
// the number of active connections first.
func (s *Server) leastLoaded() *Loop {
	least := slices.MinFunc(s.loops, func(a, b *Loop) int {
		return cmp.Or(cmp.Compare(a.busy.Load(), b.busy.Load()), cmp.Compare(a.load.Load(), b.load.Load()))
	})
	least.load.Add(1)
	least.busy.Add(1)
	return least
}

// Stop shuts the server down. It stops accepting connections and reading requests, and waits until pending replies are sent,
// DrainTimeout has passed or ctx is done. It then closes the remaining connections and waits for the loops to exit. It returns
// an error if connections were closed with replies pending. Handlers may run until Stop returns. Later calls wait for the first
// and return the same result. Stop must not be called on a loop.
func (s *Server) Stop(ctx context.Context) error {
	s.stopOnce.Do(func() { s.stopErr = s.stop(ctx) })
	return s.stopErr
}

func (s *Server) stop(ctx context.Context) error {
	var closed sync.WaitGroup
	closed.Add(1)
	s.loops[0].Post(taskFunc(func(l *Loop) {
		for _, a := range l.acceptors {
			a.close()
		}
		l.acceptors = nil
		for _, c := range l.proxied.byFD {
			l.dropProxied(c, nil)
		}
		closed.Done()
	}))
	closed.Wait() // from here on no connection is added

	s.draining.Store(true)
	for _, l := range s.loops {
		closed.Add(1)
		l.Post(taskFunc(func(l *Loop) {
			l.drain()
			closed.Done()
		}))
	}
	closed.Wait() // from here on none changes loops

	var err error
	if s.metrics.ConnectionsOpen.Load() > 0 {
		timeout := time.NewTimer(s.options.DrainTimeout)
		defer timeout.Stop()
		select {
		case <-s.drained:
		case <-timeout.C:
		case <-ctx.Done():
		}
	}
	// halt closes the connections that are still open, and cutOff counts those that closeStalled has closed already.
	if n := s.metrics.ConnectionsOpen.Load() + s.cutOff.Load(); n > 0 {
		err = fmt.Errorf("stop: %d connections closed with replies still pending", n)
	}

	for _, l := range s.loops {
		l.Post(taskFunc((*Loop).halt))
	}
	s.running.Wait()
	s.release()
	return err
}

// taskFunc adapts a function to Task. It is for rare internal tasks, off the hot path.
type taskFunc func(l *Loop)

// RunOnLoop implements Task.
func (f taskFunc) RunOnLoop(l *Loop) { f(l) }

// drain begins the loop's part of Stop: its connections finish the requests already delivered, and then close. Sweeps become
// frequent, for closeStalled.
func (l *Loop) drain() {
	l.draining = true
	for _, c := range l.conns {
		if c != nil {
			l.drainConn(c)
		}
	}
	l.timer.period = min(l.timer.period, lingerPoll)
	l.timer.sweepBy(l.timer.period)
}

// drainConn stops reading from c and tells its handler. A connection in its TLS handshake has no requests, and is closed at once. Any
// other enters phaseFinishing, and closes once its delivered requests are answered. Input that is not delivered yet is dropped.
func (l *Loop) drainConn(c *Conn) {
	if c.handshake != nil {
		l.close(c, CauseStop)
		return
	}
	c.enter(phaseFinishing)
	c.dropInbound() // requests that were read may be waiting for this memory
	c.listener.Handler.OnDrain(c)
	l.markDirty(c)
}

// closeStalled keeps peers that do not read from delaying a shutdown. The kernel still delivers what was already written. Each
// gets one more write, and is closed if that takes nothing. The sweep calls it while the loop drains.
func (l *Loop) closeStalled(now time.Time) {
	timeout := l.server.options.DrainStallTimeout
	for c := l.slow.expired(now, timeout); c != nil; c = l.slow.expired(now, timeout) {
		taken := c.takenBytes
		c.socket.writable = true // The poller reports free buffer space only in large steps.
		l.pump(c)
		if c.phase != phaseClosed && c.takenBytes == taken && !c.output.waits {
			l.server.cutOff.Add(1)
			l.close(c, CauseStop)
		} else if c.output.waits {
			l.slow.touch(&c.slow, c, now)
		}
	}
	// Lingering connections have written everything and only wait for its acknowledgement, so they do not count as cut off.
	for c := l.lingering.expired(now, timeout); c != nil; c = l.lingering.expired(now, timeout) {
		l.close(c, c.closeCause)
	}
}

// halt ends the loop's part of Stop: it closes the remaining connections, and makes the loop exit after this event.
func (l *Loop) halt() {
	for _, c := range l.conns {
		if c != nil {
			l.close(c, CauseStop)
		}
	}
	l.stopping = true
	l.finishSteps() //rule: a forced stop ends the leases of unfinished replies
}
