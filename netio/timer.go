package netio

import (
	"slices"
	"time"

	"github.com/panjf2000/gnet/v2/pkg/netpoll"

	"millrace/internal/sys"
)

// A sweep checks the loop's lists of connections, each ordered by age. lingering has those that have sent a FIN and wait for their
// replies to be acknowledged, and idle has all others. slow has those with unsent replies, and receiving those with a partial frame.

// timer is a loop's single timer: a timerfd on its poller, set to the earliest of the handlers' times and the loop's own
// deadlines, such as the next sweep for idle, slow and stalled connections. It is edge-triggered and never read.
type timer struct {
	fd        int
	handlers  []handlerTimer
	sweep     time.Time
	accept    time.Time // when accepting is tried again
	shed      time.Time // when slow frames are next looked for, with Options.ShedSlowFrames
	throttles time.Time // when throttled connections are next checked
	coalesced time.Time // when coalescing ends
	drained   time.Time // when connections that drain in order to move are read again
	armed     time.Time // when the timerfd fires; zero if it is not armed
	period    time.Duration
}

type handlerTimer struct {
	handler Handler
	at      time.Time // zero: not set
}

func (t *timer) open(p *sys.Poller) (err error) {
	t.fd, err = sys.Timerfd()
	if err != nil {
		return err
	}
	return p.AddRead(&netpoll.PollAttachment{FD: t.fd}, true)
}

func (t *timer) close() {
	if t.fd >= 0 {
		_ = sys.Close(t.fd)
	}
}

func (t *timer) setHandler(h Handler, at time.Time) {
	if i := slices.IndexFunc(t.handlers, func(o handlerTimer) bool { return o.handler == h }); i >= 0 {
		t.handlers[i].at = at
	} else {
		t.handlers = append(t.handlers, handlerTimer{h, at})
	}
	t.arm()
}

// sweepBy makes sure that a sweep is due within the given time.
func (t *timer) sweepBy(in time.Duration) {
	if at := time.Now().Add(in); t.sweep.IsZero() || at.Before(t.sweep) {
		t.sweep = at
		t.arm()
	}
}

// arm sets the timerfd, unless it is already set to fire early enough. Firing early is harmless, and a handler that keeps
// postponing its timer thus costs no system calls.
func (t *timer) arm() {
	at := earlier(earlier(earlier(t.sweep, t.shed), earlier(t.coalesced, t.drained)), earlier(t.accept, t.throttles))
	for _, h := range t.handlers {
		at = earlier(at, h.at)
	}
	if at.IsZero() || (!t.armed.IsZero() && !at.Before(t.armed)) {
		return
	}

	t.armed = at
	in := max(time.Until(at), 1) // zero would disarm
	if err := sys.SetTimerfd(t.fd, in); err != nil {
		panic("netio: timerfd_settime: " + err.Error()) // only a bad descriptor or value: our bug
	}
}

// onTimer runs whatever is due, which may be nothing, and sets the timer again. The next sweep comes sooner while connections linger,
// wait for a handshake slot or have a partial frame. A loop without connections does not sweep. No event reports an acknowledgement,
// a slot that another loop has freed, or a sender that has become slow, so those are polled.
func (l *Loop) onTimer() {
	now := time.Now()
	t := &l.timer
	t.armed = time.Time{}

	if !t.sweep.IsZero() && !now.Before(t.sweep) {
		t.sweep = time.Time{}
		l.sweep(now)
		if l.lingering.first != nil {
			t.sweep = now.Add(min(t.period, lingerPoll))
		} else if l.handshakes.queued.first != nil {
			t.sweep = now.Add(min(t.period, handshakePoll))
		} else if l.receiving.first != nil {
			t.sweep = now.Add(min(t.period, slowSenderPoll))
		} else if l.count > 0 || l.proxied.ages.first != nil {
			t.sweep = now.Add(t.period)
		}
	}

	if !t.shed.IsZero() && !now.Before(t.shed) {
		t.shed = time.Time{}
		l.sweepSlowFrames(now)
		l.watchSlowFrames(now)
	}

	for i := range t.handlers {
		if h := &t.handlers[i]; !h.at.IsZero() && !now.Before(h.at) {
			h.at = time.Time{}
			h.handler.OnTimer(l)
		}
	}

	if !t.throttles.IsZero() && !now.Before(t.throttles) {
		l.endThrottles(now)
	}
	// A zero time passes these two checks as well, but then there is no connection to resume.
	if !now.Before(t.coalesced) {
		l.EndCoalescing()
	}
	if !now.Before(t.drained) {
		l.endDraining()
	}

	// An acceptor that is still paused sets the time again.
	t.accept = time.Time{}
	for _, a := range l.acceptors {
		a.retry(now)
	}
	t.arm()
}

// armAccept makes acceptors try again after a pause.
func (t *timer) armAccept(at time.Time) {
	t.accept = earlier(t.accept, at)
	t.arm()
}

// earlier returns the earlier of two times, where zero means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// sweep closes the connections that have exceeded a timeout. It also counts the active ones, by which new connections are placed,
// starts TLS handshakes that wait for a slot, and parks slow frames.
func (l *Loop) sweep(now time.Time) {
	o := &l.server.options
	l.busy.Store(l.idle.countYounger(now, l.timer.period))

	for c := l.idle.expired(now, o.IdleTimeout); c != nil; c = l.idle.expired(now, o.IdleTimeout) {
		if c.awaitsServer() {
			l.idle.touch(&c.idle, c, now)
			continue
		}
		l.logClose(c, "idle")
		l.close(c, CauseIdle)
	}

	for c := l.slow.expired(now, o.SlowTimeout); c != nil; c = l.slow.expired(now, o.SlowTimeout) {
		if c.output.waits {
			l.slow.touch(&c.slow, c, now)
			continue
		}
		l.logClose(c, "slow reader")
		// After a plain close, the kernel would keep the unsent bytes for a peer that does not read.
		l.reset(c, CauseSlow)
	}

	l.sweepLingering(now)
	l.sweepHandshakes(now)
	l.sweepProxied(now)
	// The server is stopping, so peers that do not read get only DrainStallTimeout.
	if l.draining {
		l.closeStalled(now)
	}
	l.sweepStalledFrames(now)
	l.sweepSlowFrames(now)
}
