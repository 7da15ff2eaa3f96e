package mqtt

import (
	"sync/atomic"
	"time"

	"millrace/engine/model"
	"millrace/internal/fifo"
	"millrace/mqtt/filter"
	"millrace/mqtt/packet"
	"millrace/netio"
	"millrace/node"
	"millrace/node/partition"
	"millrace/node/rpc"
	"millrace/node/work"
)

const (
	tickInterval  = 100 * time.Millisecond
	ticksPerSweep = 5
	// cutOffTimeout is how long a node without a controller keeps its clients, who may have better luck on another.
	cutOffTimeout = 5 * time.Second
	// turnPagesMax bounds the pages that readers scan before the sockets are served again.
	turnPagesMax = 16
)

// loop is the MQTT state of one event loop.
type loop struct {
	server     *Server
	node       *node.Node
	net        *netio.Loop
	partitions *partition.Client
	self       address
	catalog
	toCoordinator rpc.Target
	fencings      int // how often the loop has dropped its clients; see fence

	conns                map[uint64]*conn             // by token, until their sessions are released
	evictors             map[uint64][]func(*response) // by the token whose release they wait for
	stalls               map[uint64]stall             // by token
	readers              map[*reader]struct{}
	subscriptions        filter.Tree[*subscription]
	subscribed           int64                      // entries of subscriptions
	kafkaFilters         int                        // those that begin with $kafka/
	subscribes           uint64                     // counts the subscriptions that were owed retained messages
	offlineSubscriptions filter.Tree[*subscription] // of mailboxes
	feeds                map[model.ShardID]*feed
	coordinator          *coordinator // nil unless it runs here
	pages                pageCache
	statistics           statistics
	summaryBytes         int
	stagedBytes          int // of records that wait to be appended
	bufferedBytes        int // of output that netio has not got yet
	releasing            int // closed connections in conns

	// Work for the end of the turn.
	tasks     fifo.Queue[func()]
	woken     fifo.Queue[*reader]
	scheduled bool
	postponed fifo.Queue[*reader] // for the next turn
	turnPages int
	delivered int64 // not yet added to the metrics

	now       time.Time // of the event being served
	ticked    time.Time
	connected time.Time // when the node last had a controller
	ticks     int
	draining  bool

	guarded   bool // there is an authorizer
	reviewDue atomic.Bool

	// Scratch space.
	message    message
	mapper     mapper
	placed     placedMessage
	matcher    matcher
	tailPage   page
	properties packet.Properties
	origin     []byte
}

func newLoop(s *Server, n *netio.Loop) *loop {
	l := &loop{server: s, node: s.node, net: n, now: time.Now(),
		self:  address{Node: s.node.ID, Epoch: s.epoch, Loop: n.Index()},
		conns: map[uint64]*conn{}, evictors: map[uint64][]func(*response){}, stalls: map[uint64]stall{},
		readers: map[*reader]struct{}{}, feeds: map[model.ShardID]*feed{}}
	l.ticked, l.connected, l.producerID = l.now, l.now, -1
	l.limits = s.config
	l.guarded = s.node.Config.Access.Authorizer
	l.partitions, l.toCoordinator = s.options.Partitions.NewClient(l, n, l.onAdvance), l.findCoordinator
	return l
}

// millis returns the Unix milliseconds by which sessions, wills and messages expire, and by which positions are noted.
func (l *loop) millis() int64 { return l.server.clock.Millis(l.now) }

// timestamp returns that of a new message. After a step of the clock it is the later of the two times, so that the message neither
// expires early nor lies before a position that was noted by millis.
func (l *loop) timestamp() int64 { return l.server.clock.Latest(l.now) }

func (l *loop) instant() netio.Instant { return netio.InstantOf(l.now) }

// onAdvance reports whether the loop still tails the partition.
func (l *loop) onAdvance(id model.ShardID) bool {
	f := l.feeds[id]
	if f == nil || f.live == 0 {
		return false
	}
	l.now = time.Now()
	f.tail()
	return true
}

type postedTask struct {
	loop *loop
	run  func()
}

func (t postedTask) RunOnLoop(*netio.Loop) {
	t.loop.now = time.Now()
	t.run()
}

// post runs f on the loop in a later turn. Any goroutine may call it.
func (l *loop) post(f func()) { l.net.Post(postedTask{l, f}) }

// after runs f on the loop after a delay.
func (l *loop) after(d time.Duration, f func()) { work.After(l, d, f) }

// later runs f at the end of this turn.
func (l *loop) later(f func()) {
	l.tasks.Push(f)
	l.schedule()
}

// Post implements work.Loop.
func (l *loop) Post(f func()) { l.post(f) }

// Later implements work.Loop.
func (l *loop) Later(f func()) { l.later(f) }

func (l *loop) schedule() {
	if !l.scheduled {
		l.scheduled = true
		l.net.Defer(l)
	}
}

// RunOnLoop ends a turn: what has gathered becomes one append per partition and one write per connection.
func (l *loop) RunOnLoop(*netio.Loop) {
	for l.tasks.Len()+l.woken.Len() > 0 {
		if l.tasks.Len() > 0 {
			l.tasks.Take(0)()
			continue
		}
		r := l.woken.Take(0)
		r.woken = false
		r.sink.run()
	}
	l.server.metrics.delivered.Add(l.delivered)
	l.scheduled, l.delivered = false, 0
}

// mayScan reports whether r may scan another page in this turn. If not, it runs again in a later one.
func (l *loop) mayScan(r *reader) bool {
	l.turnPages++
	if l.turnPages <= turnPagesMax {
		return true
	}
	if l.turnPages == turnPagesMax+1 {
		l.post(l.resumeScans)
	}
	if !r.postponed {
		r.postponed = true
		l.postponed.Push(r)
	}
	return false
}

func (l *loop) resumeScans() {
	for l.turnPages = 0; l.turnPages <= turnPagesMax && l.postponed.Len() > 0; {
		r := l.postponed.Take(0)
		r.postponed = false
		r.sink.run()
	}
}

func (l *loop) tick() {
	l.now = time.Now()
	l.net.SetTimer(handler{l.server}, l.now.Add(tickInterval))
	l.sync()
	if l.node.Clustered() {
		l.checkStanding()
	}
	l.ticked = l.now
	if l.coordinator != nil {
		l.coordinator.tick()
	}
	l.statistics.tick(l)
	l.ticks++
	if l.ticks%ticksPerSweep != 0 {
		return
	}
	for _, c := range l.conns {
		c.sweep()
	}
	if l.ticks%stallTicks == 0 {
		l.findStalls()
	}
	for _, f := range l.feeds {
		f.sweep()
	}
	l.wakeCoordinator()
	l.reportBacklog()
}

// checkStanding handles a node that is or was out of touch, so that its sessions may have been given to others.
func (l *loop) checkStanding() {
	away := l.now.Sub(l.connected)
	if !l.node.CutOff() && l.alive(l.self) {
		if l.connected != l.ticked || away > l.node.Config.Cluster.SessionTimeout/2 {
			l.verifySessions()
		}
		l.connected = l.now
	} else if away > cutOffTimeout {
		for _, c := range l.conns {
			c.end(packet.Unavailable)
		}
	}
}

// verifySessions saves every session, which closes the connections that no longer hold theirs.
func (l *loop) verifySessions() {
	for _, c := range l.conns {
		c.session.RequestSave()
		c.wake()
	}
}
