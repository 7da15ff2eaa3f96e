package txn

import (
	"cmp"
	"container/list"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
)

// The invariants are in doc.go.

// Limits on the state that clients can make a coordinator hold.
const (
	idsMax        = 200_000
	partitionsMax = 100_000 // Per transaction.
	groupsMax     = 1000
)

// Now is the time of a call. Timeouts use the monotonic clock, so that setting the wall clock expires nothing. Stored
// timestamps use Unix milliseconds.
type Now struct {
	Monotonic time.Duration
	Unix      int64
	// Doubt is how many milliseconds Unix is ahead of a wall clock that was set back, while it is unknown which of the two is
	// right.
	Doubt int64
}

// Earliest returns the earliest possible current time in Unix milliseconds. Stored state expires by it, so that it never
// expires early.
func (n Now) Earliest() int64 { return n.Unix - n.Doubt }

// Log replicates changes in the order of their emission.
type Log interface {
	// Emit queues a change and takes ownership of it. It returns the change's sequence number, which is above zero.
	Emit(*Change) uint64
	// Applied reports whether the changes up to a sequence number are applied.
	Applied(upTo uint64) bool
	// WhenApplied calls applied once all changes emitted so far are applied, or calls lost if they are lost.
	WhenApplied(applied, lost func())
}

// Markers describes the control records that end one transaction in each of its partitions.
type Markers struct {
	Producer   Producer
	Commit     bool
	Raises     bool // Whether the epoch of Producer is one above the transaction's.
	Partitions []model.ShardID
	// Started is the start time of the transaction. Unless it is 0, a partition in which another one is open refuses the marker.
	Started int64
}

// Options holds the limits of transactions and the coordinator's callbacks.
type Options struct {
	TimeoutMax time.Duration // transaction.max.timeout.ms
	Expiration time.Duration // transactional.id.expiration.ms
	Budget     *Budget       // If nil, only the number of ids is limited.
	// Term returns the coordinator's Raft term, which its markers carry.
	Term func() uint64
	// Forced is called with the reason for each transaction that the coordinator aborts.
	Forced func(id, reason string)
	// Evicted is called for each id that is deleted to make room, with whether it has ever run a transaction.
	Evicted func(id string, ran bool, idle time.Duration)
	// WriteMarkers retries until every partition has its marker or is deleted, and then calls written asynchronously on the
	// coordinator's goroutine. The returned function cancels it.
	WriteMarkers func(m Markers, written func(Now)) (cancel func())
}

// Result is the answer to a request.
type Result struct {
	Code     int16
	Producer Producer
	// Missing lists the partitions of a verify-only Enrolment that are not part of the transaction.
	Missing []model.ShardID
	// Started is the start time of the open transaction, in the answer to a verify-only Enrolment. Partitions store it.
	Started int64
	// Logged is set if the result is backed by a change replicated for this request. Other results may come from a deposed
	// coordinator.
	Logged bool
	// Verified is set if a verification has succeeded and needs no confirmation by a quorum; see Enrolment.MemoryFrom.
	Verified bool
	// Crowds is set if an Init has asked for a new id while there are very many.
	Crowds bool
}

// Codes returns the code of each partition of an Enrolment. If r lists missing partitions, only they have failed.
func (r Result) Codes(partitions []model.ShardID) []int16 {
	codes := slices.Repeat([]int16{r.Code}, len(partitions))
	if len(r.Missing) == 0 {
		return codes
	}

	missing := withKeys(nil, r.Missing)
	for i, id := range partitions {
		if _, failed := missing[id]; !failed {
			codes[i] = 0
		}
	}
	return codes
}

// Coordinator holds the transactional IDs. It belongs to one goroutine. Its in-memory state runs ahead of the store, so when a
// change is lost it must be closed and replaced.
type Coordinator struct {
	o      Options
	log    Log
	now    Now
	ids    map[string]*entry
	owners map[int64]*entry    // By the producer IDs in Producer and Marker.
	byUse  [2]list.List        // Hold *entry, least recently used first: the ids that never ran a transaction, and the others.
	active map[*entry]struct{} // The entries that Tick checks.
	bytes  int64               // Of all ids, loaded or not.
	ticked time.Duration
	ends   Ends

	unloaded unloaded
}

// entry is a transactional id in memory.
type entry struct {
	State
	use      *list.Element // Its place in Coordinator.byUse.
	changed  uint64        // The sequence number of its last change, or zero.
	deadline time.Duration // When an ongoing transaction times out, or a completion must be recorded.
	unsaved  bool          // Whether it is complete while the store still has it as decided.
	waiting  []waiter      // Requests that wait for the markers.
	cancel   func()        // Cancels WriteMarkers.

	// decidedStarted is the start time of the transaction of the latest decision. The store has it only until the next transaction
	// or Init, so a new coordinator may have 0.
	decidedStarted int64
}

// waiter is a request that waits for markers. One of its functions is called.
type waiter struct {
	until  time.Duration
	resume func()
	giveUp func(code int16)
}

// New returns a coordinator for the stored transactional IDs, and resumes writing their markers. stored must not change.
func New(o Options, log Log, stored Table, now Now) *Coordinator {
	o.Budget = cmp.Or(o.Budget, new(Budget))
	c := &Coordinator{
		o:      o,
		log:    log,
		now:    now,
		ids:    map[string]*entry{},
		owners: map[int64]*entry{},
		active: map[*entry]struct{}{},
	}
	c.beginLoading(stored)
	return c
}

// Close fails the requests that wait for markers, and stops writing markers.
func (c *Coordinator) Close() {
	for e := range c.active {
		if e.cancel != nil {
			e.cancel()
		}
		for _, w := range e.waiting {
			w.giveUp(kerr.NotCoordinator.Code)
		}
		e.waiting = nil
		e.cancel = nil
	}
}

// apply makes a change in memory, and makes the id the most recently used. A stored id must be loaded first, and a deleted one
// must exist. A finished id stays in c.active: checkDeadlines removes it once its completion is recorded.
func (c *Coordinator) apply(change *Change) *entry {
	e := c.ids[change.ID]
	if e == nil {
		e = &entry{}
		c.ids[change.ID] = e
	} else {
		delete(c.owners, e.Producer.ID)
		delete(c.owners, e.Marker.ID)
		c.bytes -= e.Bytes()
		c.listOf(e).Remove(e.use)
	}
	if change.Delete {
		delete(c.ids, e.ID)
		delete(c.active, e)
		return e
	}

	e.Apply(change)
	e.unsaved = false
	// Judge compares this start time with that of a hanging transaction.
	if e.Phase != Empty && e.Phase != Ongoing {
		e.decidedStarted = e.Started
	}

	c.owners[e.Producer.ID] = e
	if e.Marker != nobody {
		c.owners[e.Marker.ID] = e
	}
	c.bytes += e.Bytes()
	e.use = c.listOf(e).PushBack(e)
	if e.Phase.unfinished() {
		c.active[e] = struct{}{}
	}
	return e
}

// emit applies a change in memory and queues it for replication.
func (c *Coordinator) emit(change *Change) *entry {
	change.Updated = c.now.Unix
	changed := c.log.Emit(change)
	e := c.apply(change)
	e.changed = changed
	return e
}

// reply delivers a result once all changes that it may depend on are applied.
func (c *Coordinator) reply(done func(Result), r Result) {
	applied := func() { done(r) }
	lost := func() { done(Result{Code: kerr.NotCoordinator.Code}) }
	c.log.WhenApplied(applied, lost)
}

// Describe returns a transactional id with its participants.
func (c *Coordinator) Describe(id string) (Change, bool) {
	if e := c.find(id); e != nil {
		return e.Whole(), true
	}
	return Change{}, false
}

// List returns all transactional ids, in the order in which they would be evicted.
func (c *Coordinator) List() []Record {
	c.loadAll()
	records := make([]Record, 0, len(c.ids))
	for i := range c.byUse {
		for at := c.byUse[i].Front(); at != nil; at = at.Next() {
			records = append(records, at.Value.(*entry).Record)
		}
	}
	return records
}
