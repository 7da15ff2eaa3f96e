package kafka

import (
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/kafka/fetchsession"
	"millrace/kafka/purgatory"
	"millrace/netio"
	"millrace/node"
)

// admissionRetry is how often requests are tried again that did not fit into the bytes in flight, or that wait
// for their peer to read.
const admissionRetry = 5 * time.Millisecond

// loop is the handler's side of one event loop. It belongs to the loop's goroutine.
type loop struct {
	server *Server
	net    *netio.Loop
	inbox  *node.Inbox
	lookup node.Lookup

	producer  *producer
	encoder   fetchEncoder
	reader    fetchReader
	polls     *purgatory.Set[*engine.Shard] // long polls, and Produce requests that wait for followers
	stalled   []*conn                       // with fetches that wait for their peers
	pollSlots int                           // of all of them
	waiting   []*exchange                   // requests that did not fit yet
	timerAt   int64                         // when the loop's timer is set to, 0: not set
	woken     []*purgatory.Wait[*engine.Shard]
	keys      []*engine.Shard

	shares shareLoop

	logins    map[*login]struct{}
	hasLogins atomic.Bool // net is set, and other goroutines may post to it

	freeExchanges []*exchange
	freeProduces  []*produceRequest
	freeFetches   []*fetchRequest
	freeBytes     int // that the free requests hold
	freeAppends   *engine.Append
}

func newLoop(s *Server) *loop {
	l := &loop{server: s, lookup: s.node.CachedLookup(), logins: map[*login]struct{}{}}
	l.inbox = s.node.NewInbox(l.wake)
	l.reader = fetchReader{server: s, lookup: &l.lookup, seen: make(map[fetchsession.Key]int)}
	l.producer = newProducer(s, l)
	l.encoder.init(s.o.Pool)
	l.shares.loop, l.shares.reader.Pool = l, s.o.Pool
	l.polls = purgatory.NewSet(func(sh *engine.Shard) { sh.Unwatch(l.inbox.Index) })
	return l
}

// now is the monotonic clock of all loops in nanoseconds.
func (s *Server) now() int64 { return int64(time.Since(s.started)) }

func (l *loop) now() int64 { return l.server.now() }

// wake tries again the long polls that watch a shard.
func (l *loop) wake(sh *engine.Shard) {
	l.woken = append(l.woken[:0], l.polls.Watching(sh)...)
	for _, w := range l.woken {
		if w.Waiting() {
			l.retryPoll(w.Owner.(*fetchRequest))
		}
	}
	clear(l.woken)
}

func (l *loop) onTimer() {
	l.timerAt = 0
	now := l.now()
	for w := l.polls.Due(now); w != nil; w = l.polls.Due(now) {
		switch request := w.Owner.(type) {
		case *fetchRequest:
			l.retryPoll(request)
		case *produceRequest:
			l.review(request, now)
		case *shareRequest:
			l.shareDue(request)
		}
	}
	l.retryAdmission()
	l.retryStalled()
	l.armTimer()
}

// armTimer sets the loop's timer to the earliest thing that is due.
func (l *loop) armTimer() {
	at, ok := l.polls.Next()
	if len(l.waiting) > 0 || len(l.stalled) > 0 {
		if retry := l.now() + int64(admissionRetry); !ok || retry < at {
			at, ok = retry, true
		}
	}
	if !ok || (l.timerAt != 0 && l.timerAt <= at) {
		return
	}
	l.timerAt = at
	l.net.SetTimer(l.server, l.server.started.Add(time.Duration(at)))
}

// Bounds of the pooled objects of each kind that one loop keeps, and of what the requests among them hold.
const (
	freeListMax  = 1024
	freeBytesMax = 16 << 20
)

// keeps tells whether a request that holds so much is kept, as one more beside n others.
func (l *loop) keeps(n, bytes int) bool {
	if n >= freeListMax || l.freeBytes+bytes > freeBytesMax {
		return false
	}
	l.freeBytes += bytes
	return true
}
