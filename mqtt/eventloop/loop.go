// Package eventloop schedules the MQTT server's work on the event loops of netio, and gives that work the time, the
// settings, the log and the counters. It knows nothing about topics, sessions or connections.
//
// A turn is one iteration of an event loop. Work that is deferred to the end of the turn is batched, so that a turn makes
// one append per partition and one write per connection.
package eventloop

import (
	"time"

	"millrace/internal/fifo"
	"millrace/mqtt/session"
	"millrace/netio"
	"millrace/node/work"
)

const (
	// TickInterval is the period of a loop's timer.
	TickInterval = 100 * time.Millisecond
	// SweepTicks is the number of ticks between sweeps, which visit every connection, partition and shared group.
	SweepTicks = 5
	// CheckpointTicks is the number of ticks between the coordinator's routine checkpoints.
	CheckpointTicks = 50
	// TurnPagesMax limits the pages of records that are read in one turn, before the sockets are served again.
	TurnPagesMax = 16
)

// Loop is one event loop. Except for Post, After and the Host, it may only be used from that loop.
type Loop struct {
	*Host
	Net  *netio.Loop
	Self session.Address

	Now    time.Time // The time of the event that is being handled.
	Ticked time.Time // The time of the last tick.
	Ticks  int
	// Delivered counts the PUBLISH packets of this turn. It is added to the metrics when the turn ends.
	Delivered int64

	// The work for the end of the turn.
	tasks     fifo.Queue[func()]
	woken     fifo.Queue[Runner]
	scheduled bool
}

// Runner is work that runs at the end of a turn, after the functions that were passed to Later.
type Runner interface{ RunWoken() }

// New returns the Loop for an event loop. epoch is the epoch of the node's registration with the controller.
func New(host *Host, n *netio.Loop, epoch int64) *Loop {
	now := time.Now()
	self := session.Address{Node: host.Node.ID, Epoch: epoch, Loop: n.Index()}
	return &Loop{Host: host, Net: n, Self: self, Now: now, Ticked: now}
}

// Millis returns the current time in Unix milliseconds, on the steady clock by which sessions, wills and messages expire
// and by which timestamp positions are recorded.
func (l *Loop) Millis() int64 { return l.Clock.Millis(l.Now) }

// Timestamp returns the timestamp for a new message. After a jump of the wall clock it is the later of the wall clock and
// Millis, so that the message neither expires early nor lies before a position that was recorded with Millis.
func (l *Loop) Timestamp() int64 { return l.Clock.Latest(l.Now) }

// Instant returns Now in compact form.
func (l *Loop) Instant() netio.Instant { return netio.InstantOf(l.Now) }

// Every reports whether the current tick is one of every n.
func (l *Loop) Every(n int) bool { return l.Ticks%n == 0 }

type postedTask struct {
	loop *Loop
	run  func()
}

func (t postedTask) RunOnLoop(*netio.Loop) {
	t.loop.Now = time.Now()
	t.run()
}

// Post runs f on the loop in a later turn. Any goroutine may call it.
func (l *Loop) Post(f func()) { l.Net.Post(postedTask{l, f}) }

// After runs f on the loop after a delay. Any goroutine may call it.
func (l *Loop) After(d time.Duration, f func()) { work.After(l, d, f) }

// Later runs f at the end of this turn.
func (l *Loop) Later(f func()) {
	l.tasks.Push(f)
	l.schedule()
}

// Wake runs r at the end of this turn, once for each call.
func (l *Loop) Wake(r Runner) {
	l.woken.Push(r)
	l.schedule()
}

func (l *Loop) schedule() {
	if !l.scheduled {
		l.scheduled = true
		l.Net.Defer(l)
	}
}

// RunOnLoop runs the work for the end of the turn. netio calls it.
func (l *Loop) RunOnLoop(*netio.Loop) {
	for l.tasks.Len()+l.woken.Len() > 0 {
		if l.tasks.Len() > 0 {
			l.tasks.Take(0)()
		} else {
			l.woken.Take(0).RunWoken()
		}
	}
	l.Metrics.Delivered.Add(l.Delivered)
	l.scheduled, l.Delivered = false, 0
}

// Countdown calls Then once Done has been called Left times.
type Countdown struct {
	Left int
	Then func()
}

// Done counts one finished operation.
func (c *Countdown) Done() {
	c.Left--
	if c.Left == 0 {
		c.Then()
	}
}
