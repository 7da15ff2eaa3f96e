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

	"millrace/internal/invariant"
	"millrace/internal/sys"
)

// To pump a connection is to do its pending work: to read and deliver requests, to write replies, and to close it if it is done
// (conn_read.go). An exchange is one request with the slot for its reply.

// Loop is one event loop: a goroutine that runs gnet's poller and does all the work of its connections.
//
// The loop uses gnet's netpoll package, which only reports events, and not gnet's engine. The engine always reads when input
// arrives and cannot be paused. It closes a connection at the peer's FIN even if replies are pending, exits permanently when
// accept runs out of file descriptors, and buffers unsent output without limit.
type Loop struct {
	server *Server
	index  int
	poller *sys.Poller
	wakeFD int // edge-triggered eventfd: each write is an event, so it is never read
	timer  timer
	wake   [8]byte

	conns    []*Conn // indexed by file descriptor
	count    int
	load     atomic.Int64 // connections assigned to this loop, including those not yet opened on it
	busy     atomic.Int64 // the subset that is new or was active just before the last sweep
	chunk    []byte       // the read buffer; frames delivered in place point into it
	vector   perf.Vector  // scratch space for writing a spliced reply
	outChunk []byte
	time     time.Time // when chunk was read

	dirty     []*Conn // connections that changed since their last pump
	throttled []*Conn // see Conn.Mute; unordered

	input, output waitlist

	coalescing []*Conn
	leaving    []*Conn // connections that drain in order to move
	meter      meter
	deferred   []Task

	// All connections, ordered by their last complete request or reply.
	idle ageList
	// Connections with unsent replies, ordered by their last progress.
	slow ageList
	// Connections that are closing, oldest first, linked through Conn.slow.
	lingering ageList
	// Connections with a partial frame, ordered by their last progress.
	receiving ageList

	handshakes          handshakes
	cipherIn, cipherOut []byte // shared by all TLS connections; allocated for the first one
	joined              []byte // see join

	freeExchanges *Exchange
	freeCount     int
	yielding      bool        // the pending wake-up must first yield to other goroutines
	draining      bool        // the server is stopping; unrelated to Conn.draining
	stopping      bool        // the loop exits after this event
	acceptors     []*acceptor // on loop 0 only
	proxied       proxied     // on loop 0 only

	mu      sync.Mutex
	posted  []Task
	spare   []Task // swapped with posted
	woken   bool   // a wake-up event is pending
	ended   bool
	sources []*source
}

const (
	freeExchangesMax = 4096 // kept for reuse by one loop
	postedKeptMax    = 4096 // slots of the task queue kept after a burst
)

func newLoop(s *Server, index int) (*Loop, error) {
	p, err := sys.OpenPoller()
	if err != nil {
		return nil, err
	}

	l := &Loop{server: s, index: index, poller: p, wakeFD: -1}
	l.timer.fd = -1
	l.input = newWaitlist(s.options.Thresholds.RoundBytes)
	l.output = newWaitlist(outputPerInput * s.options.Thresholds.RoundBytes)
	binary.NativeEndian.PutUint64(l.wake[:], 1)
	l.chunk = make([]byte, chunkBytes)
	l.outChunk = make([]byte, 0, chunkBytes)

	l.wakeFD, err = sys.Eventfd()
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

// release closes the loop's file descriptors. The loop must have exited or never have run.
func (l *Loop) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	l.posted, l.spare = nil, nil
	_ = l.poller.Close()
	if l.wakeFD >= 0 {
		_ = sys.Close(l.wakeFD)
	}
	l.timer.close()
}

// Index returns the loop's number, from 0 to Options.Loops-1.
func (l *Loop) Index() int { return l.index }

// Post queues t to run on the loop. Tasks run in the order in which they were posted. Any goroutine may call it, including the
// loop's own. It never blocks and does not allocate in the steady state. All tasks posted before the loop runs them share one
// wake-up. After Server.Stop has returned, tasks are dropped.
func (l *Loop) Post(t Task) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return
	}
	l.posted = append(l.posted, t)
	l.wakeLocked()
}

// wakeSelf has onWake run after the pending events.
func (l *Loop) wakeSelf() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeLocked()
}

func (l *Loop) wakeLocked() {
	if !l.woken {
		l.woken = true
		// Non-blocking, and it cannot fail: the counter would need 2^64 wakes to overflow. It is written
		// under the mutex so that the descriptor cannot be closed meanwhile.
		_, _ = sys.Write(l.wakeFD, l.wake[:])
	}
}

// Yield lets goroutines that the loop has made runnable run after the pending events are served and before the loop waits
// again. It may only be called on the loop.
//
// The poller itself yields before it waits, but one time in 61 the Go scheduler resumes the loop immediately. The loop then
// holds its P while it waits, until sysmon retakes it (10 to 20 ms if all Ps are busy). Yield's wake-up also stays pending
// until those goroutines have run, which saves them the system call when they Post.
func (l *Loop) Yield() {
	if !l.yielding {
		l.yielding = true
		l.wakeSelf()
	}
}

// yieldIfDue carries out Yield, unless the loop has a waitlist. It will not wait in the poller then, and by yielding it would queue behind
// all the work that its input has caused, and its consumers with it. Without a spare P, nothing else would run.
func (l *Loop) yieldIfDue() {
	asked := l.yielding
	l.yielding = false
	if asked && !(l.server.options.Thresholds.SkipsYields && l.hasWaiters() && l.server.spareP) {
		l.yield()
	}
}

// yield lets runnable goroutines run. It may call Gosched twice, because two consecutive scheduler ticks cannot both be the 61st (see
// Yield). The second call is skipped if a task has been posted, since the loop then has work to do.
func (l *Loop) yield() {
	runtime.Gosched()
	l.mu.Lock()
	none := len(l.posted) == 0
	l.mu.Unlock()
	if none {
		runtime.Gosched()
	}
}

// SetTimer makes h.OnTimer run at the given time, or immediately if that has passed. A loop has one timer per handler, and h
// must be comparable. Each call replaces the previous time, and a zero time clears it. It may only be called on the loop.
func (l *Loop) SetTimer(h Handler, at time.Time) { l.timer.setHandler(h, at) }

// run serves events until the server stops.
func (l *Loop) run() {
	if err := l.poller.Polling(l.onTimedEvent); err != nil && !l.stopping {
		panic("netio: event loop failed: " + err.Error()) // a bad epoll descriptor: our bug
	}
	l.endSources()
}

// onTimedEvent is onEvent that also measures the loop's load. When events are many and short, the meter leaves most of them untimed
// to save readings of the clock (load.go).
func (l *Loop) onTimedEvent(fd int, event netpoll.IOEvent, flags netpoll.IOFlags) error {
	if l.meter.untimed > 0 {
		l.meter.untimed--
		return l.onEvent(fd, event, flags)
	}

	began := l.server.uptime()
	err := l.onEvent(fd, event, flags)
	if err == nil {
		l.account(began)
	}
	return err
}

// onEvent serves one event of the poller, and then the connections and deferred tasks that it has given work. Its only error
// tells the poller to exit, once the loop has halted.
func (l *Loop) onEvent(fd int, event netpoll.IOEvent, _ netpoll.IOFlags) error {
	switch {
	case fd < len(l.conns) && l.conns[fd] != nil:
		l.conns[fd].socket.note(event)
		l.pump(l.conns[fd])
	case fd == l.wakeFD:
		l.onWake()
	case fd == l.timer.fd:
		l.onTimer()
	case l.proxied.byFD[fd] != nil: // It is accepted, and waits for its PROXY protocol header.
		l.readHeader(l.proxied.byFD[fd])
	default:
		for _, a := range l.acceptors {
			if a.fd == fd {
				a.accept()
			}
		}
		// A source is a descriptor given to Attach, such as the io_uring of the engine's writes. For any other this does nothing.
		l.onSource(fd)
	}

	l.pumpDirty()
	l.runDeferred()
	if l.stopping {
		return gneterrors.ErrEngineShutdown
	}
	if invariant.Enabled {
		l.checkNobodyStarves()
	}
	return nil
}

// onWake runs the posted tasks, and then begins a round (turns.go). Tasks that are added meanwhile, and connections that the round
// leaves waiting, cause a new wake-up, so that other events are served in between.
func (l *Loop) onWake() {
	l.yieldIfDue()

	l.mu.Lock()
	tasks := l.posted
	l.posted = l.spare[:0]
	l.spare = nil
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
	l.pumpDirty()
	l.beginRound()
}

// pumpDirty pumps the connections that handlers, tasks and timers have touched.
func (l *Loop) pumpDirty() {
	for i := 0; i < len(l.dirty); i++ {
		c := l.dirty[i]
		l.dirty[i] = nil
		c.dirty = false
		l.pump(c)
	}
	l.dirty = l.dirty[:0]
}

// markDirty has c pumped before the current event ends. It does nothing while c is being pumped, since that pump sends what OnFrame
// finishes or pushes. An exchange of c that OnSent finishes, however, may wait for the next pump.
func (l *Loop) markDirty(c *Conn) {
	if !c.dirty && !c.pumping {
		c.dirty = true
		l.dirty = append(l.dirty, c)
	}
}

// openConn registers an accepted connection with this loop, or closes it if the server is stopping. A connection that has exceeded
// the rate of its address begins throttled, for holdMillis. The server has already counted c against its limits, so countClosed
// undoes that on failure. With TLS, the handler gets c only after the handshake.
func (l *Loop) openConn(c *Conn) {
	if l.draining {
		c.socket.close()
		l.server.countClosed(c, CauseStop)
		return
	}
	if err := l.poller.AddReadWrite(&netpoll.PollAttachment{FD: c.socket.fd}, true); err != nil {
		l.server.options.Logger.Warn("connection not registered", slog.Any("error", err))
		c.socket.close()
		l.server.countClosed(c, CauseIO)
		return
	}

	l.addConn(c)
	c.Mute(time.Duration(c.holdMillis) * time.Millisecond)
	if c.listener.TLS != nil {
		l.beginHandshake(c)
	} else {
		l.serve(c)
	}
}

// addConn enters a new or moved connection in the loop's table and idle list. A loop without connections does not sweep for timeouts,
// so it also schedules a sweep.
func (l *Loop) addConn(c *Conn) {
	for c.socket.fd >= len(l.conns) {
		l.conns = append(l.conns, nil)
	}
	l.conns[c.socket.fd] = c
	l.count++
	l.idle.touch(&c.idle, c, l.now())
	l.timer.sweepBy(l.timer.period)
}

// serve hands a connection to its handler. A WebSocket is stacked on the layer that is there, which is TLS or the bare socket. c is
// then pumped, since input that has already arrived raises no further event.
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

// freeExchange releases the buffers of x, calls OnSent if requested, and returns x to the pool.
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
