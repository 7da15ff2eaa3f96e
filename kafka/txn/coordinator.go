package txn

import (
	"cmp"
	"container/list"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
)

// Bounds on what clients can make a coordinator keep.
const (
	idsMax        = 200_000
	bytesMax      = 256 << 20
	partitionsMax = 100_000 // of one transaction
	groupsMax     = 1000
)

const (
	tickInterval = 50 * time.Millisecond
	// replyWait is how long the answer to an EndTxn waits for the markers, so that a commit can be read at once.
	replyWait = 100 * time.Millisecond
	// markerWait is how long other requests wait for them.
	markerWait = 5 * time.Second
	// completionDelay is how long a completion waits to be recorded by the id's next change.
	completionDelay = time.Second
)

// Now is the time of a call: monotonic for timeouts, so that a clock that is set ends nothing, and Unix milliseconds for what is kept.
type Now struct {
	Monotonic time.Duration
	Unix      int64
	// Doubt is how many milliseconds Unix is ahead of a wall clock that was set back, while it is not known which of them is right.
	Doubt int64
}

// Earliest returns the Unix milliseconds by which what is kept expires.
func (n Now) Earliest() int64 { return n.Unix - n.Doubt }

// Log replicates changes in the order of their emission.
type Log interface {
	// Emit takes a change over.
	Emit(*Change)
	// Settle calls applied once all that was emitted so far is applied, or else lost.
	Settle(applied, lost func())
}

// Markers are the end of one transaction, for each of its partitions.
type Markers struct {
	Producer       Producer
	Commit, Raises bool
	Partitions     []model.ShardID
}

// Options are the bounds of transactions, and the way to the partitions.
type Options struct {
	TimeoutMax time.Duration // transaction.max.timeout.ms
	Expiration time.Duration // transactional.id.expiration.ms
	// Forced is told of each transaction that the coordinator aborts, and why.
	Forced func(id, reason string)
	// WriteMarkers tries until every partition has its marker or is deleted, and then has written called on the coordinator's
	// goroutine, some time later. The returned function stops it.
	WriteMarkers func(m Markers, written func(Now)) (cancel func())
}

// Result is the answer to a request.
type Result struct {
	Code     int16
	Producer Producer
	// Missing are the partitions of an Enrolment that only verifies which are not part of the transaction.
	Missing []model.ShardID
	// Logged says that the result rests on a change made for it. Any other may be that of a deposed coordinator.
	Logged bool
}

// Codes returns the code of each partition of an Enrolment.
func (r Result) Codes(partitions []model.ShardID) []int16 {
	codes, missing := slices.Repeat([]int16{r.Code}, len(partitions)), withKeys(nil, r.Missing)
	for i, id := range partitions {
		if _, ok := missing[id]; missing != nil && !ok {
			codes[i] = 0
		}
	}
	return codes
}

// Coordinator holds the transactional ids. It belongs to one goroutine. Its memory runs ahead of the store; when a change is lost
// it is closed, and another is made.
type Coordinator struct {
	o      Options
	log    Log
	now    Now
	ids    map[string]*entry
	owners map[int64]*entry    // by the ids of Producer and Marker
	byUse  list.List           // of *entry, the longest idle first
	active map[*entry]struct{} // those that Tick looks at
	bytes  int
	ticked time.Duration
	ends   Ends
}

// entry is a transactional id in memory.
type entry struct {
	State
	use      *list.Element
	bytes    int
	deadline time.Duration // of an ongoing transaction, or for recording a completion
	unsaved  bool          // it is complete, and the store still has it as decided
	waiting  []waiter      // for the markers
	cancel   func()        // of WriteMarkers
}

// waiter is a request that waits for markers. One of its functions is called.
type waiter struct {
	until  time.Duration
	resume func()
	giveUp func(code int16)
}

// New returns a coordinator of the ids that a store has, and resumes their markers.
func New(o Options, log Log, stored []Change, now Now) *Coordinator {
	c := &Coordinator{o: o, log: log, now: now, ids: map[string]*entry{}, owners: map[int64]*entry{}, active: map[*entry]struct{}{}}
	slices.SortStableFunc(stored, func(a, b Change) int { return cmp.Compare(a.Updated, b.Updated) })
	for i := range stored {
		e := c.apply(&stored[i])
		if timeout := int64(e.Timeout); e.Phase == Ongoing {
			e.deadline = now.Monotonic + time.Duration(min(e.Started+timeout-now.Earliest(), timeout))*time.Millisecond
		} else if e.Phase.Decided() {
			c.writeMarkers(e)
		}
	}
	return c
}

// Close refuses the requests that wait for markers, and stops writing those.
func (c *Coordinator) Close() {
	for e := range c.active {
		if e.cancel != nil {
			e.cancel()
		}
		for _, w := range e.waiting {
			w.giveUp(kerr.NotCoordinator.Code)
		}
		e.waiting, e.cancel = nil, nil
	}
}

// apply makes a change in memory.
func (c *Coordinator) apply(change *Change) *entry {
	e := c.ids[change.ID]
	if e == nil {
		e = &entry{}
		e.use, c.ids[change.ID] = c.byUse.PushBack(e), e
	} else {
		delete(c.owners, e.Producer.ID)
		delete(c.owners, e.Marker.ID)
	}
	c.bytes -= e.bytes
	if change.Delete {
		c.byUse.Remove(e.use)
		delete(c.ids, e.ID)
		delete(c.active, e)
		return e
	}
	header := (&Change{Record: change.Record}).Size()
	if e.Phase != Ongoing {
		e.bytes = header
	}
	e.Apply(change)
	c.owners[e.Producer.ID] = e
	if e.Marker != nobody {
		c.owners[e.Marker.ID] = e
	}
	e.bytes += change.Size() - header
	c.bytes += e.bytes
	c.byUse.MoveToBack(e.use)
	e.unsaved = false
	if e.Phase == Ongoing || e.Phase.Decided() {
		c.active[e] = struct{}{}
	}
	return e
}

// emit makes a change, and has it replicated.
func (c *Coordinator) emit(change *Change) *entry {
	change.Updated = c.now.Unix
	c.log.Emit(change)
	return c.apply(change)
}

// reply gives a result once all that it may rest on is applied.
func (c *Coordinator) reply(done func(Result), r Result) {
	c.log.Settle(func() { done(r) }, func() { done(Result{Code: kerr.NotCoordinator.Code}) })
}

// awaitMarkers repeats a request when the markers of e are written.
func (c *Coordinator) awaitMarkers(e *entry, done func(Result), again func()) {
	e.waiting = append(e.waiting, waiter{c.now.Monotonic + markerWait, again, func(code int16) { done(Result{Code: code}) }})
}

// makeRoom forgets the longest idle ids until another fits, and reports whether it does. Open transactions stay.
func (c *Coordinator) makeRoom(ids, bytes int, keep *entry) bool {
	full := func() bool { return len(c.ids)+ids > idsMax || c.bytes+bytes > bytesMax }
	for at := c.byUse.Front(); at != nil && full(); {
		e := at.Value.(*entry)
		at = at.Next()
		if e != keep {
			c.forgetIdle(e)
		}
	}
	return !full()
}

func (c *Coordinator) forgetIdle(e *entry) {
	if e.Phase != Ongoing && !e.Phase.Decided() {
		c.emit(&Change{Record: Record{ID: e.ID}, Delete: true})
	}
}

// Deadline returns the monotonic time at which Tick may have something to do.
func (c *Coordinator) Deadline() (at time.Duration, ok bool) {
	if len(c.active) > 0 {
		return c.ticked + tickInterval, true
	}
	return c.ticked + 10*tickInterval, len(c.ids) > 0
}

// Tick aborts transactions that have timed out, ends waits, records completions and forgets expired ids.
func (c *Coordinator) Tick(now Now) {
	c.now = now
	if now.Monotonic < c.ticked+tickInterval {
		return
	}
	c.ticked = now.Monotonic
	for e := range c.active {
		c.tend(e)
	}
	for at := c.byUse.Front(); at != nil; {
		e := at.Value.(*entry)
		at = at.Next()
		if now.Earliest()-e.Updated < c.o.Expiration.Milliseconds() {
			break
		}
		c.forgetIdle(e)
	}
}

func (c *Coordinator) tend(e *entry) {
	now := c.now.Monotonic
	switch {
	case e.Phase.Decided():
		e.waiting = slices.DeleteFunc(e.waiting, func(w waiter) bool {
			if now >= w.until {
				w.giveUp(kerr.ConcurrentTransactions.Code)
			}
			return now >= w.until
		})
	case e.Phase != Ongoing && !e.unsaved:
		delete(c.active, e)
	case now < e.deadline:
	case e.unsaved:
		c.emit(&Change{Record: e.Record})
	default:
		c.ends.Timeout++
		c.force(e, e.Producer, "it exceeded the producer's transaction.timeout.ms")
	}
}

// Describe returns a transactional id with its participants.
func (c *Coordinator) Describe(id string) (Change, bool) {
	if e := c.ids[id]; e != nil {
		return e.Whole(), true
	}
	return Change{}, false
}

// List returns all transactional ids, the longest idle first.
func (c *Coordinator) List() []Record {
	records := make([]Record, 0, len(c.ids))
	for at := c.byUse.Front(); at != nil; at = at.Next() {
		records = append(records, at.Value.(*entry).Record)
	}
	return records
}
