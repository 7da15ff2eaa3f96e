package tailcache

import (
	"sync"
	"sync/atomic"

	"millrace/perf"
)

const (
	entryBytes = 128  // an entry and its place in a log
	sweepStep  = 1024 // evictions under one hold of the lock
)

// Cache is the budget that logs share. It evicts in order of arrival.
type Cache struct {
	// Bytes is the memory held: the buffers' capacity and the index.
	Bytes atomic.Int64
	// Consumers and Followers are counted by those who send the bytes.
	Consumers, Followers Traffic

	limit int64

	mu     sync.Mutex
	ring   entry  // sentinel: ring.newer is the oldest entry
	free   *entry // linked by newer
	sweeps int64
}

// Traffic counts the bytes sent from the cache and from segment files.
type Traffic struct{ HitBytes, MissBytes atomic.Int64 }

type entry struct {
	Batch
	log          *Log
	older, newer *entry
	cost         int64
	sweeps       int64 // of the cache on arrival
}

// New returns a cache of at most limit bytes, which takes memory only as it fills. With 0 it keeps nothing.
func New(limit int64) *Cache {
	c := &Cache{limit: limit}
	c.ring.older, c.ring.newer = &c.ring, &c.ring
	return c
}

// Limit returns the budget in bytes.
func (c *Cache) Limit() int64 { return c.limit }

// Sweep evicts what was already there at the previous Sweep. Called periodically, it empties an idle cache.
func (c *Cache) Sweep() {
	for c.sweepSome() {
		perf.GiveWay()
	}
}

func (c *Cache) sweepSome() (more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for range sweepStep {
		oldest := c.ring.newer
		if oldest == &c.ring || oldest.sweeps == c.sweeps {
			c.sweeps++
			c.free = nil
			return false
		}
		oldest.log.evictLocked()
	}
	return true
}

func (c *Cache) addLocked(l *Log, b Batch) *entry {
	e := c.free
	if e == nil {
		e = new(entry)
	}
	c.free = e.newer
	*e = entry{Batch: b, log: l, older: c.ring.older, newer: &c.ring, cost: entryBytes + int64(cap(b.Buffer.B)), sweeps: c.sweeps}
	e.older.newer, c.ring.older = e, e
	b.Buffer.Share()
	return e
}

func (c *Cache) removeLocked(e *entry) {
	e.older.newer, e.newer.older = e.newer, e.older
	c.Bytes.Add(-e.cost)
	e.Buffer.Release()
	*e = entry{newer: c.free}
	c.free = e
}
