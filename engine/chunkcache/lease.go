package chunkcache

import (
	"errors"
	"time"
)

// Loaded, Load and Lease return the chunk that holds an offset, which the caller must release. They differ in what they do if it is not in
// memory. Offsets at or above their parameter end are not prefetched.

// missesMax limits the loads that Lease has started. Readers beyond the limit are not woken, and must retry by themselves.
const missesMax = 4096

// miss is an offset whose chunk is being loaded for Lease or, if err is set, was found to be lost.
type miss struct {
	err    error
	failed time.Time
}

// Loaded returns nil for a chunk that is not in memory. It does not block.
func (c *Cache) Loaded(key Key, offset, end int64) *Chunk {
	c.mu.Lock()
	_, found := c.logs[key].find(offset)
	if found == nil || found.appends == nil {
		c.mu.Unlock()
		return nil
	}

	found.leases++
	c.serveAndUnlock(found, offset, end)
	return found
}

// Load reads and decodes a chunk that is not in memory, or waits for whoever does so. Its errors are ErrNoRoom and those of the Source.
func (c *Cache) Load(key Key, offset, end int64, ifFull IfFull) (*Chunk, error) {
	found, err := c.obtain(key, offset, end, ifFull)
	if err != nil {
		return nil, err
	}

	c.mu.Lock()
	c.serveAndUnlock(found, offset, end)
	return found, nil
}

// Lease returns nil for a chunk that is not in memory, has a goroutine load it, and then wakes the log's readers. Its errors are those of
// Source.Failed, which it repeats for absenceMax. It does not block.
func (c *Cache) Lease(key Key, offset, end int64) (*Chunk, error) {
	c.mu.Lock()
	l := c.logLocked(key)
	_, found := l.find(offset)
	if found != nil && found.appends != nil {
		found.leases++
		c.serveAndUnlock(found, offset, end)
		return found, nil
	}

	m, known := l.misses[offset]
	starts := found == nil && !known && c.misses < missesMax
	if starts {
		l.misses[offset] = miss{}
		c.misses++
	}
	if m.err == nil && l.waitingSince.IsZero() {
		l.waitingSince = time.Now()
	}
	c.mu.Unlock()

	if starts {
		c.source.Go(func() { c.loadMiss(l, offset, end) })
	}
	return nil, m.err
}

// loadMiss is the goroutine of Lease.
func (c *Cache) loadMiss(l *cachedLog, offset, end int64) {
	found, err := c.obtain(l.Key, offset, end, stay)
	switch {
	case err == nil:
		found.Release()
	case errors.Is(err, errNoFile): // The log has changed, which its readers will see.
		err = nil
	default:
		err = c.source.Failed(err)
	}

	c.update(l, func() {
		c.misses--
		if err != nil {
			l.misses[offset] = miss{err, time.Now()}
		} else {
			delete(l.misses, offset)
		}
	})
}

// serveAndUnlock notes a read at offset of a chunk that is loaded and leased. It unlocks Cache.mu, since the Source may take a lock to
// start a prefetch.
func (c *Cache) serveAndUnlock(found *Chunk, offset, end int64) {
	var prefetch func()
	found.used = time.Now()
	if !found.served {
		found.served = true
		found.firstUsed = found.used
		c.unmarkPrefetchedLocked(found)
		prefetch = c.planPrefetchLocked(found, end)
		if found.End <= found.log.passed {
			c.reread = found.used
		}
	}

	found.queueIn(&c.recent)
	if previous := found.log.readBefore(found); previous != nil && offset == found.Base {
		previous.queueIn(&c.finished)
		c.admitLocked()
	}
	c.mu.Unlock()

	if prefetch != nil {
		c.source.Go(prefetch)
	}
}

// NextChange returns a channel that is closed when the next load ends.
func (c *Cache) NextChange() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// Waited returns how long Lease has returned nil for a log without the end of any of its loads.
func (c *Cache) Waited(key Key) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.logs[key]; l != nil && !l.waitingSince.IsZero() {
		return time.Since(l.waitingSince)
	}
	return 0
}
