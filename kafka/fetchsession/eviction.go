package fetchsession

import "sync/atomic"

// A client without a session may ask for one with every request, so a refusal must cost the same however many sessions and users
// there are. Each search therefore looks at a sample, and the next one continues where it has ended.

const (
	// idleMillis is how long a session must be unused before a new one may take its place (Kafka's constant).
	idleMillis = 120_000
	// sampleSize is how many sessions or users one search looks at.
	sampleSize = 16
)

// ring is an unordered set that is searched a sample at a time. Its owner keeps the index of each item.
type ring[T any] struct {
	items []T
	next  int // The index at which the next sample begins.
}

// add returns the index of the new item.
func (r *ring[T]) add(item T) int {
	r.items = append(r.items, item)
	return len(r.items) - 1
}

// remove puts the last item in the place of the one at an index, and returns it.
func (r *ring[T]) remove(index int) (moved T) {
	var none T
	last := len(r.items) - 1
	moved = r.items[last]
	r.items[index] = moved
	r.items[last] = none
	r.items = r.items[:last]
	return moved
}

// sample yields the next sampleSize items, or all if there are fewer.
func (r *ring[T]) sample(yield func(T) bool) {
	for range min(sampleSize, len(r.items)) {
		if r.next >= len(r.items) {
			r.next = 0
		}
		r.next++
		if !yield(r.items[r.next-1]) {
			return
		}
	}
}

// user is the owner of at least one session.
type user struct {
	name  string
	bytes atomic.Int64 // What its sessions are charged.

	// The cache's lock guards these.
	index    int // in Cache.users
	sessions ring[*Session]
}

// makeRoomLocked evicts sessions until a new one of the given bytes fits, and reports whether it does.
func (c *Cache) makeRoomLocked(nowMillis, bytes int64, owner string) bool {
	// Only new sessions evict. So abandoned ones go from half of the budget on, or they would leave the others no room to grow.
	kept := max(c.bytesMax/2, c.bytes.Load()-bytes)
	for c.fullLocked(bytes, kept) {
		evicted := c.evictIdleLocked(nowMillis)
		if !evicted {
			break
		}
	}

	for c.fullLocked(bytes, c.bytesMax) {
		displaced := c.displaceLocked(owner, bytes)
		if !displaced {
			return false
		}
	}
	return true
}

// fullLocked reports whether a new session of the given bytes would exceed the slots, or a limit in bytes.
func (c *Cache) fullLocked(bytes, limit int64) bool {
	return len(c.sessions.items) >= c.slots || c.bytes.Load()+bytes > limit
}

// evictIdleLocked evicts the least recently used session of a sample if it has been idle for over idleMillis, and reports whether
// it did.
func (c *Cache) evictIdleLocked(nowMillis int64) bool {
	var oldest *Session
	oldestMillis := nowMillis - idleMillis
	for s := range c.sessions.sample {
		if used := s.usedMillis.Load(); used < oldestMillis {
			oldest = s
			oldestMillis = used
		}
	}
	if oldest == nil {
		return false
	}

	c.removeLocked(oldest)
	c.evicted++
	return true
}

// displaceLocked evicts a large session of the user who takes the most of the cache, if that is over twice what the owner of
// a new session would have. It reports whether it did.
func (c *Cache) displaceLocked(owner string, bytes int64) bool {
	for u := range c.users.sample {
		c.noteUsageLocked(u)
	}
	wanted := c.usage(1, bytes) + c.usageLocked(c.usersByName[owner])
	if c.usageLocked(c.greediest) <= 2*wanted {
		return false
	}

	var largest *Session
	for s := range c.greediest.sessions.sample {
		if largest == nil || s.bytes.Load() > largest.bytes.Load() {
			largest = s
		}
	}
	c.removeLocked(largest)
	c.evicted++
	return true
}

// noteUsageLocked makes u the greediest user if it has more than the one that is known.
func (c *Cache) noteUsageLocked(u *user) {
	if c.usageLocked(u) > c.usageLocked(c.greediest) {
		c.greediest = u
	}
}

// usageLocked returns how much of the cache a user takes. u may be nil.
func (c *Cache) usageLocked(u *user) float64 {
	if u == nil {
		return 0
	}
	return c.usage(len(u.sessions.items), u.bytes.Load())
}

// usage returns the part of the slots plus the part of the bytes.
func (c *Cache) usage(sessions int, bytes int64) float64 {
	return float64(sessions)/float64(c.slots) + float64(bytes)/float64(c.bytesMax)
}
