package tailcache

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"millrace/perf"
)

const (
	entryBytes = 128  // memory overhead of an entry and its slot in a log
	sweepStep  = 1024 // evictions per lock acquisition
	// stripesPerP makes it rare that two CPUs want the same stripe.
	stripesPerP = 2
)

// Cache is the memory budget that all logs share. It evicts in FIFO order. Logs are spread over stripes, each with its own
// lock.
type Cache struct {
	// Bytes is the memory held: the buffers' capacity and the index.
	Bytes perf.Gauge
	// Consumers and Followers are updated by the code that sends the bytes.
	Consumers, Followers Traffic

	limit   int64
	lent    atomic.Int64 // the part of Bytes that Borrow has taken
	started time.Time
	stripes []stripe
	logs    atomic.Uint32 // counts logs, to assign stripes round-robin
}

// Traffic counts the bytes sent from the cache and from segment files.
type Traffic struct{ HitBytes, MissBytes perf.Counter }

// stripe holds the entries of some logs in a circular list, in order of arrival.
type stripe struct {
	cache  *Cache
	oldest atomic.Int64 // arrival time of the oldest entry, ring.newer

	mu     sync.Mutex
	ring   entry  // sentinel with arrival == never; ring.newer is the oldest entry
	free   *entry // linked by newer
	sweeps int64
	_      perf.Padding
}

// never is the arrival time that an empty stripe reports.
const never = math.MaxInt64

type entry struct {
	Batch
	log          *Log
	older, newer *entry
	cost         int64 // the bytes that the entry counts toward the budget
	sweeps       int64 // the stripe's sweep count when the entry arrived
	arrival      int64 // nanoseconds since the cache's start
}

// New returns a cache of at most limit bytes, which takes memory only as it fills. With 0 it keeps nothing.
func New(limit int64) *Cache {
	c := &Cache{limit: limit, started: time.Now(), stripes: make([]stripe, stripesPerP*perf.Stripes())}
	for i := range c.stripes {
		s := &c.stripes[i]
		s.cache = c
		s.ring = entry{older: &s.ring, newer: &s.ring, arrival: never}
		s.oldest.Store(never)
	}
	return c
}

// Limit returns the budget in bytes.
func (c *Cache) Limit() int64 { return c.limit }

// Lendable returns the part of the budget that Borrow may take. Readers that keep up always have the other half.
func (c *Cache) Lendable() int64 { return c.limit / 2 }

// Borrow takes bytes of the budget for batches that are kept elsewhere, and reports whether it could. It evicts batches to make room.
func (c *Cache) Borrow(bytes int64) bool {
	if c.lent.Add(bytes) <= c.Lendable() {
		for evicted := true; evicted; evicted = c.evictOldest() {
			if c.Bytes.TryAdd(bytes, c.limit) {
				return true
			}
		}
	}
	c.lent.Add(-bytes)
	return false
}

// Repay undoes Borrow.
func (c *Cache) Repay(bytes int64) {
	c.Bytes.Add(-bytes)
	c.lent.Add(-bytes)
}

// Sweep evicts the batches that were already cached at the previous Sweep. Called periodically, it empties an idle cache.
func (c *Cache) Sweep() {
	for i := range c.stripes {
		for c.stripes[i].sweepSome() {
			perf.GiveWay()
		}
	}
}

// evictOldest evicts one batch, and returns false if there is none. The caller holds no stripe's lock. It picks the log that has the
// oldest batch, and evicts that log's lowest offset.
func (c *Cache) evictOldest() bool {
	var s *stripe
	oldest := int64(never)
	for i := range c.stripes {
		if arrival := c.stripes[i].oldest.Load(); arrival < oldest {
			s = &c.stripes[i]
			oldest = arrival
		}
	}
	if s == nil {
		return false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.ring.newer; e != &s.ring {
		e.log.evictLocked()
	}
	return true
}

// sweepSome evicts up to sweepStep batches for Sweep, and reports whether there may be more.
func (s *stripe) sweepSome() (more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for range sweepStep {
		oldest := s.ring.newer
		if oldest == &s.ring || oldest.sweeps == s.sweeps {
			s.sweeps++
			s.free = nil
			return false
		}
		oldest.log.evictLocked()
	}
	return true
}

// addLocked links a batch in as the newest, and takes a reference to its buffer. The caller has charged it to the budget.
func (s *stripe) addLocked(l *Log, b Batch) *entry {
	e := s.free
	if e == nil {
		e = new(entry)
	}
	s.free = e.newer

	*e = entry{
		Batch:   b,
		log:     l,
		older:   s.ring.older,
		newer:   &s.ring,
		cost:    entryBytes + int64(cap(b.Buffer.B)),
		sweeps:  s.sweeps,
		arrival: int64(time.Since(s.cache.started)),
	}
	e.older.newer = e
	s.ring.older = e
	s.oldest.Store(s.ring.newer.arrival)
	b.Buffer.Retain()
	return e
}

func (s *stripe) removeLocked(e *entry) {
	e.older.newer = e.newer
	e.newer.older = e.older
	s.oldest.Store(s.ring.newer.arrival)

	s.cache.Bytes.Add(-e.cost)
	e.Buffer.Release()

	*e = entry{newer: s.free}
	s.free = e
}
