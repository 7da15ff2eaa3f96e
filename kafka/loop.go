package kafka

import (
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/internal/fair"
	"millrace/kafka/fetchsession"
	"millrace/kafka/purgatory"
	"millrace/netio"
	"millrace/node"
)

// admissionRetry is the retry interval for requests that wait for memory, or for their peer to read.
const admissionRetry = 5 * time.Millisecond

// loop is the handler's state for one event loop. It belongs to the loop's goroutine.
type loop struct {
	server *Server
	net    *netio.Loop
	inbox  *node.Inbox
	lookup node.Lookup

	producer    *producer
	producing   int64 // The bytes of the Produce requests in progress.
	encoder     fetchEncoder
	reader      fetchReader
	polls       *purgatory.Set[*engine.Shard] // long polls, and Produce requests that wait for followers
	stalled     []*conn                       // Connections with fetches that wait for the peer to read.
	pollSlots   fair.Pool                     // The slots of large long polls.
	parkedSlots int                           // The parked partitions of all sessions.
	waiting     []memoryWaiter                // Requests that wait for memory, oldest first.
	oldestWait  atomic.Int64                  // The ticket of the first of them, or 0. Other goroutines read it.
	timerAt     int64                         // When the loop's timer fires, or 0 if it is not set.
	woken       []*fetchRequest               // Scratch space of wake.
	keys        []*engine.Shard               // Scratch space of poll.
	quiet       []*fetchsession.Partition     // Scratch space of park.

	shares shareLoop

	produceTime produceTime // Any goroutine may read it.

	logins    map[*login]struct{}
	hasLogins atomic.Bool // Once true, net is set and other goroutines may post to it.

	freeExchanges []*exchange
	freeProduces  []*produceRequest
	freeFetches   []*fetchRequest
	freeParkings  []*parking
	freeBytes     int // The memory retained by pooled requests.
	freeBytesMax  int
	freeAppends   *engine.Append
}

func newLoop(s *Server) *loop {
	l := &loop{server: s, lookup: s.node.CachedLookup(), logins: map[*login]struct{}{}}
	l.freeBytesMax = int(s.node.Config.Memory.Fit(freeBytesMax, 64*int64(s.o.Loops)))
	l.pollSlots.Max = pollSlotsMax
	l.inbox = s.node.NewInbox(l.wake)

	l.reader = fetchReader{server: s, lookup: &l.lookup, seen: make(map[fetchsession.Key]int)}
	l.producer = newProducer(s, l)
	l.encoder.init(s)
	l.shares.loop = l
	l.shares.reader.Pool = s.o.Pool
	l.shares.reader.Thresholds = s.thresholds

	l.polls = purgatory.NewSet(func(sh *engine.Shard) { sh.Unwatch(l.inbox.Index) })
	return l
}

// now is the monotonic clock of all loops in nanoseconds.
func (s *Server) now() int64 { return int64(time.Since(s.started)) }

func (l *loop) now() int64 { return l.server.now() }

// wake retries the long polls that watch any of the shards. It first wakes the parked partitions of all the shards, so that one
// response covers them all.
func (l *loop) wake(shards []*engine.Shard) {
	for _, sh := range shards {
		for _, w := range l.polls.Watching(sh) {
			switch owner := w.Owner.(type) {
			case *fetchRequest:
				l.markWoken(owner) //path: wake: by a shard
			case *parkedPartition:
				for f := owner.parking.conn.polls; f != nil; f = f.connNext {
					l.markWoken(f) //path: wake: by a parked partition
				}
				owner.wake()
			}
		}
	}

	for _, f := range l.woken {
		if f.woken { // An earlier retry may have ended it.
			l.retryPoll(f)
		}
	}
	clear(l.woken)
	l.woken = l.woken[:0]
}

// markWoken queues f for one retry, however many of its shards have changed.
func (l *loop) markWoken(f *fetchRequest) {
	if !f.woken {
		f.woken = true
		l.woken = append(l.woken, f)
	}
}

// onTimer handles the waits that are due, and retries the requests that wait for memory or for their peer to read.
func (l *loop) onTimer() {
	l.timerAt = 0
	now := l.now()
	for {
		w := l.polls.Due(now) //timer: polls
		if w == nil {
			break
		}

		switch request := w.Owner.(type) {
		case *fetchRequest:
			l.retryPoll(request) //path: wake: by the timer
		case *parking:
			request.end()
		case *workerWait:
			l.workerLate(w, (*conn)(request))
		case *produceRequest:
			l.review(request, now)
		case *starvedProduce:
			l.starve((*produceRequest)(request))
		case *shareRequest:
			l.shareDue(request)
		}
	}

	l.retryWaiting()
	l.retryStalled()
	l.armTimer()
}

// armTimer sets the loop's timer to the earliest deadline.
func (l *loop) armTimer() {
	at, needed := l.polls.Next()
	if len(l.waiting) > 0 || len(l.stalled) > 0 {
		retry := l.now() + int64(admissionRetry)
		if !needed || retry < at {
			at = retry
			needed = true
		}
	}

	firesInTime := l.timerAt != 0 && l.timerAt <= at
	if !needed || firesInTime {
		return
	}
	l.timerAt = at
	l.net.SetTimer(l.server, l.server.started.Add(time.Duration(at)))
}

// Limits on one loop's pools: the objects of each kind, and the total memory that pooled requests retain.
const (
	freeListMax  = 1024
	freeBytesMax = 16 << 20
)

// chargePool counts a request that retains the given bytes as pooled beside n others. It returns false if there is no room for it.
func (l *loop) chargePool(n, bytes int) bool {
	if n >= freeListMax || l.freeBytes+bytes > l.freeBytesMax {
		return false
	}
	l.freeBytes += bytes
	return true
}
