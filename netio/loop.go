package netio

import (
	"encoding/binary"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"millrace/perf"

	gneterrors "github.com/panjf2000/gnet/v2/pkg/errors"
	"github.com/panjf2000/gnet/v2/pkg/netpoll"
	"golang.org/x/sys/unix"
)

// Loop is one event loop: a goroutine in gnet's poller that runs everything of its connections.
//
// The loop stands on gnet's netpoll, not on its engine. The engine reads by itself whenever bytes come and
// has no call to stop it, closes a connection at the peer's FIN although answers are due, leaves its loop
// for good when accept fails for want of descriptors, and copies what a socket does not take at once into a
// buffer without bound. netpoll reports events and leaves the rest to its caller.
type Loop struct {
	server *Server
	index  int
	poller *netpoll.Poller
	wakeFD int // eventfd, edge-triggered: a write is an event, nothing has to be read
	timer  timer
	wake   [8]byte

	conns    []*Conn // by descriptor
	count    int
	load     atomic.Int64 // connections given to this loop, also those on their way
	busy     atomic.Int64 // of them, those that are new or had traffic before the last sweep
	chunk    []byte       // what was read last; frames handed out in place lie here
	vector   perf.Vector  // of a spliced reply
	outChunk []byte
	time     time.Time // when chunk was read

	dirty []*Conn // something was finished since their last pump
	ready []*Conn // have more to do, after others had their turn
	turn  []*Conn // the ready ones being served
	muted []*Conn // in no order

	coalescing []*Conn
	deferred   []Task

	idle      ageList // all connections, by last complete request or answer
	slow      ageList // with replies that the socket did not take, by last progress
	lingering ageList // closing, by when that began; a place of Conn.slow
	receiving ageList // with a frame half received, by last progress

	handshakes          handshakes
	cipherIn, cipherOut []byte // shared by the TLS connections; made for the first
	joined              []byte // see join

	freeExchanges *Exchange
	freeCount     int
	yielding      bool // others run when the wake that is on its way comes
	draining      bool
	stopping      bool
	acceptors     []*acceptor // on loop 0 only
	proxied       proxied     // on loop 0 only

	mu      sync.Mutex
	posted  []Task
	spare   []Task // swapped with posted
	woken   bool   // an event is on its way
	ended   bool
	sources []*source
}

const (
	freeExchangesMax = 4096 // kept for reuse by one loop
	postedKeptMax    = 4096 // slots of the task queue kept after a burst
)

func newLoop(s *Server, index int) (*Loop, error) {
	p, err := netpoll.OpenPoller()
	if err != nil {
		return nil, err
	}
	l := &Loop{server: s, index: index, poller: p, wakeFD: -1}
	l.timer.fd = -1
	binary.NativeEndian.PutUint64(l.wake[:], 1)
	l.chunk, l.outChunk = make([]byte, chunkBytes), make([]byte, 0, chunkBytes)
	l.wakeFD, err = unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err == nil {
		err = p.AddRead(&netpoll.PollAttachment{FD: l.wakeFD}, true)
	}
	if err == nil {
		err = l.timer.open(p)
	}
	if err != nil {
		l.release()
		return nil, err
	}
	return l, nil
}

// release gives the loop's descriptors back, once its goroutine has ended or if it never ran.
func (l *Loop) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	l.posted, l.spare = nil, nil
	_ = l.poller.Close()
	if l.wakeFD >= 0 {
		_ = unix.Close(l.wakeFD)
	}
	l.timer.close()
}

// Index is the loop's number, 0..Loops-1.
func (l *Loop) Index() int { return l.index }

// Post queues t to run on the loop, in the order of posting. Any goroutine may call it, the loop's own too.
// It never blocks; in the steady state it does not allocate; all that gathers before the loop comes round
// costs one wake. After Server.Stop has returned, tasks are dropped.
func (l *Loop) Post(t Task) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return
	}
	l.posted = append(l.posted, t)
	l.wakeLocked()
}

func (l *Loop) wakeLocked() {
	if !l.woken {
		l.woken = true
		// Non-blocking, and it cannot fail: the counter would need 2^64 wakes to overflow. It is written
		// under the mutex so that the descriptor cannot be closed meanwhile.
		_, _ = unix.Write(l.wakeFD, l.wake[:])
	}
}

// Yield lets goroutines that the loop has made ready run once all events that are there have been served, and
// before the loop waits again. It may only be called on the loop.
//
// The poller yields by itself before it waits, but once in 61 times the scheduler runs the loop again at once, and
// then the loop takes its processor along into the wait, until the runtime's monitor comes by (10 to 20 ms where
// all processors are busy). A wake of its own also spares those goroutines the one for what they post: it stands
// until they have run.
func (l *Loop) Yield() {
	if !l.yielding {
		l.yielding = true
		l.mu.Lock()
		l.wakeLocked()
		l.mu.Unlock()
	}
}

// yield runs what is ready to run. Two turns of the scheduler in a row are never both the 61st.
func (l *Loop) yield() {
	l.yielding = false
	runtime.Gosched()
	l.mu.Lock()
	none := len(l.posted) == 0
	l.mu.Unlock()
	if none {
		runtime.Gosched()
	}
}

// SetTimer makes h.OnTimer run at the given time, or at once if that is past. A loop has one timer per handler, which
// must be comparable: the last call counts, and a zero time clears it. It may only be called on the loop.
func (l *Loop) SetTimer(h Handler, at time.Time) { l.timer.setHandler(h, at) }

// run serves events until the server stops.
func (l *Loop) run() {
	if err := l.poller.Polling(l.onEvent); err != nil && !l.stopping {
		panic("netio: event loop failed: " + err.Error()) // a bad epoll descriptor: our bug
	}
	l.endSources()
}

// onEvent serves one event of the poller.
func (l *Loop) onEvent(fd int, event netpoll.IOEvent, _ netpoll.IOFlags) error {
	switch {
	case fd < len(l.conns) && l.conns[fd] != nil:
		l.conns[fd].socket.note(event)
		l.pump(l.conns[fd])
	case fd == l.wakeFD:
		l.onWake()
	case fd == l.timer.fd:
		l.onTimer()
	case l.proxied.byFD[fd] != nil:
		l.readHeader(l.proxied.byFD[fd])
	default:
		for _, a := range l.acceptors {
			if a.fd == fd {
				a.accept()
			}
		}
		l.onSource(fd)
	}
	l.settle()
	l.runDeferred()
	if l.stopping {
		return gneterrors.ErrEngineShutdown
	}
	return nil
}

func (l *Loop) onWake() {
	if l.yielding {
		l.yield()
	}
	l.mu.Lock()
	tasks := l.posted
	l.posted, l.spare = l.spare[:0], nil
	l.woken = false
	l.mu.Unlock()
	for i, t := range tasks {
		tasks[i] = nil
		t.RunOnLoop(l)
	}
	l.mu.Lock()
	if cap(tasks) <= postedKeptMax {
		l.spare = tasks[:0]
	}
	l.mu.Unlock()
	l.settle()
	l.turn, l.ready = l.ready, l.turn[:0]
	for i, c := range l.turn {
		l.turn[i] = nil
		c.ready = false
		l.pump(c)
		l.settle()
	}
}

// settle pumps the connections that handlers, tasks and timers have touched.
func (l *Loop) settle() {
	for i := 0; i < len(l.dirty); i++ {
		c := l.dirty[i]
		l.dirty[i] = nil
		c.dirty = false
		l.pump(c)
	}
	l.dirty = l.dirty[:0]
}

func (l *Loop) markDirty(c *Conn) {
	if !c.dirty && !c.pumping {
		c.dirty = true
		l.dirty = append(l.dirty, c)
	}
}

func (l *Loop) markReady(c *Conn) {
	if c.ready {
		return
	}
	c.ready = true
	l.ready = append(l.ready, c)
	l.mu.Lock()
	l.wakeLocked()
	l.mu.Unlock()
}

// openConn takes over a connection that was accepted.
func (l *Loop) openConn(c *Conn) {
	if l.draining {
		c.socket.close()
		l.server.left(c, CauseStop)
		return
	}
	if err := l.poller.AddReadWrite(&netpoll.PollAttachment{FD: c.socket.fd}, true); err != nil {
		l.server.options.Logger.Warn("connection not registered", slog.Any("error", err))
		c.socket.close()
		l.server.left(c, CauseIO)
		return
	}
	for c.socket.fd >= len(l.conns) {
		l.conns = append(l.conns, nil)
	}
	l.conns[c.socket.fd] = c
	l.count++
	l.idle.touch(&c.idle, c, l.now())
	l.timer.sweepBy(l.timer.period)
	c.Mute(c.hold)
	if c.listener.TLS != nil {
		l.beginHandshake(c)
	} else {
		l.serve(c)
	}
}

// serve introduces a connection to its handler.
func (l *Loop) serve(c *Conn) {
	c.socket.readToEnd = c.listener.ReadToEnd
	if c.listener.WebSocket != nil {
		c.socket.layer = &webSocket{conn: c, below: c.socket.top()}
	}
	c.listener.Handler.OnOpen(c)
	l.markDirty(c)
}

func (l *Loop) logClose(c *Conn, reason string) {
	l.server.options.Logger.Debug("closing connection", slog.String("reason", reason),
		slog.String("remote", c.RemoteAddress()), slog.String("listener", c.listener.Name))
}

func (l *Loop) newExchange(c *Conn) *Exchange {
	x := l.freeExchanges
	if x == nil {
		x = new(Exchange)
	} else {
		l.freeExchanges = x.next
		l.freeCount--
	}
	*x = Exchange{Conn: c, status: exchangeOpen}
	return x
}

// freeExchange takes x back with all that it holds.
func (l *Loop) freeExchange(x *Exchange) {
	if x.status == exchangeFree {
		panic("netio: exchange freed twice")
	}
	x.reply.Release()
	x.stream.end()
	x.owned.Release()
	if x.Tell {
		x.Conn.listener.Handler.OnSent(x)
	}
	*x = Exchange{}
	if l.freeCount < freeExchangesMax {
		x.next = l.freeExchanges
		l.freeExchanges = x
		l.freeCount++
	}
}
