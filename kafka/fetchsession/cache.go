package fetchsession

import (
	"errors"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
)

var (
	// ErrNotFound maps to FETCH_SESSION_ID_NOT_FOUND.
	ErrNotFound = errors.New("fetch session is not known")
	// ErrInvalidEpoch maps to INVALID_FETCH_SESSION_EPOCH.
	ErrInvalidEpoch = errors.New("fetch session epoch is not the expected one")
	// ErrTopicID maps to FETCH_SESSION_TOPIC_ID_ERROR.
	ErrTopicID = errors.New("fetch session cannot switch between topic names and topic ids")
)

// idleMillis is how long a session must be unused before a new one may take its slot (Kafka's constant).
const idleMillis = 120_000

const (
	// partitionBytes is the approximate memory of a partition in a session.
	partitionBytes = 256
	// nameBytesMax is the length of the longest valid topic name. Longer names are not added to a session.
	nameBytesMax = 249
)

// Cache holds a limited number of sessions, with a limited total of partitions. It is safe for concurrent use.
type Cache struct {
	slots         int
	partitionsMax int64
	follows       atomic.Int64 // The number of partitions in all sessions.

	byID sync.Map // a copy of sessions that every Fetch reads without a lock

	mu       sync.Mutex
	sessions map[int32]*Session
	evicted  int64
}

// NewCache returns a cache of slots sessions, whose partitions take up to the given bytes.
func NewCache(slots int, bytes int64) *Cache {
	return &Cache{slots: slots, partitionsMax: bytes / partitionBytes, sessions: make(map[int32]*Session)}
}

// Len returns the number of sessions.
func (c *Cache) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.sessions)
}

// Evicted returns how many sessions made way for a new one.
func (c *Cache) Evicted() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.evicted
}

// Create creates a session sized for the given number of partitions, whose next request must carry epoch 1. It returns nil if
// there is no slot or no room for the partitions, even after evicting the sessions that have been idle long enough, and those of a
// user who has far more than the owner. The client then continues without a session.
func (c *Cache) Create(nowMillis int64, usesIDs bool, partitions int, owner string) *Session {
	c.mu.Lock()
	defer c.mu.Unlock()

	if int64(partitions) > c.partitionsMax {
		return nil
	}
	for len(c.sessions) >= c.slots || c.follows.Load()+int64(partitions) > c.partitionsMax {
		evicted := c.evictLocked(nowMillis)
		if !evicted {
			evicted = c.displaceLocked(owner, partitions)
		}
		if !evicted {
			return nil
		}
	}

	id := rand.Int32N(math.MaxInt32) + 1 // The ID 0 means no session.
	for c.sessions[id] != nil {
		id = rand.Int32N(math.MaxInt32) + 1
	}

	s := &Session{
		ID:      id,
		UsesIDs: usesIDs,
		cache:   c,
		owner:   owner,
		epoch:   1,
		byKey:   make(map[Key]*Partition, partitions),
		order:   make([]*Partition, 0, partitions),
	}
	s.usedMillis.Store(nowMillis)
	c.sessions[id] = s
	c.byID.Store(id, s)
	return s
}

// evictLocked evicts the least recently used session if it has been idle for over idleMillis, and reports whether it did.
func (c *Cache) evictLocked(nowMillis int64) bool {
	var oldest *Session
	for _, s := range c.sessions {
		if oldest == nil || s.usedMillis.Load() < oldest.usedMillis.Load() {
			oldest = s
		}
	}
	if oldest == nil || nowMillis-oldest.usedMillis.Load() <= idleMillis {
		return false
	}

	c.removeLocked(oldest)
	c.evicted++
	return true
}

// displaceLocked evicts the largest session of the user who has the largest share of the slots or partitions, if that is over twice
// what the owner of a new session would have.
func (c *Cache) displaceLocked(owner string, partitions int) bool {
	share := func(partitions int64) float64 {
		return 1/float64(c.slots) + float64(partitions)/float64(c.partitionsMax)
	}
	shares := map[string]float64{owner: share(int64(partitions))}
	greediest := owner
	for _, s := range c.sessions {
		shares[s.owner] += share(s.follows.Load())
		if shares[s.owner] > shares[greediest] {
			greediest = s.owner
		}
	}
	if shares[greediest] <= 2*shares[owner] {
		return false
	}

	var largest *Session
	for _, s := range c.sessions {
		if s.owner == greediest && (largest == nil || s.follows.Load() > largest.follows.Load()) {
			largest = s
		}
	}
	c.removeLocked(largest)
	c.evicted++
	return true
}

func (c *Cache) removeLocked(s *Session) {
	delete(c.sessions, s.ID)
	c.byID.Delete(s.ID)
	s.leave()
}

func (c *Cache) find(id int32) *Session {
	found, _ := c.byID.Load(id)
	s, _ := found.(*Session)
	return s
}

// Continue finds the session of an incremental request. If the epoch is the expected one, it increments that and returns the
// session locked; the caller must unlock it.
func (c *Cache) Continue(nowMillis int64, id, epoch int32, usesIDs bool) (*Session, error) {
	s := c.find(id)
	if s == nil {
		return nil, ErrNotFound
	}
	s.usedMillis.Store(nowMillis)

	s.Lock()
	switch {
	case s.UsesIDs != usesIDs:
		s.Unlock()
		return nil, ErrTopicID
	case s.epoch != epoch:
		s.Unlock()
		return nil, ErrInvalidEpoch
	}
	s.epoch = nextEpoch(epoch)
	return s, nil
}

// Close forgets a session; an unknown id is ignored.
func (c *Cache) Close(id int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.sessions[id]; s != nil {
		c.removeLocked(s)
	}
}

// Follows returns the number of partitions in a session, or 0 for an unknown ID.
func (c *Cache) Follows(id int32) int {
	if id == 0 {
		return 0
	}
	if s := c.find(id); s != nil {
		return int(max(s.follows.Load(), 0))
	}
	return 0
}

// OwnedBy reports whether a session exists and was created by the user.
func (c *Cache) OwnedBy(id int32, user string) bool {
	s := c.find(id)
	return s != nil && s.owner == user
}
