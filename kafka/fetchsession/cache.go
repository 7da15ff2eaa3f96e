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

const (
	// sessionBytes is the approximate memory of a session without its partitions.
	sessionBytes = 1024
	// partitionBytes is the approximate memory of a partition in a session.
	partitionBytes = 256
	// nameBytesMax is the length of the longest valid topic name. Longer names are not added to a session.
	nameBytesMax = 249
)

// Cache holds sessions within a budget in bytes and a number of slots. It is safe for concurrent use.
type Cache struct {
	slots    int
	bytesMax int64
	bytes    atomic.Int64 // What all sessions are charged.

	byID sync.Map // Every Fetch reads it without a lock. It changes only under mu.

	mu          sync.Mutex
	sessions    ring[*Session]
	users       ring[*user]
	usersByName map[string]*user
	greediest   *user // The user with the largest usage as far as is known, or nil.
	evicted     int64
}

// NewCache returns a cache of up to slots sessions, which take up to the given bytes.
func NewCache(slots int, bytes int64) *Cache {
	return &Cache{slots: slots, bytesMax: bytes, usersByName: make(map[string]*user)}
}

// Len returns the number of sessions.
func (c *Cache) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.sessions.items)
}

// Capacity returns how many sessions of the present mean size fit into both the budget and the slots.
func (c *Cache) Capacity() int {
	c.mu.Lock()
	defer c.mu.Unlock()

	mean := c.bytes.Load() / int64(max(len(c.sessions.items), 1))
	return min(c.slots, int(c.bytesMax/max(mean, bytesOf(1))))
}

// bytesOf returns what a session with room for the given partitions is charged.
func bytesOf(partitions int) int64 { return sessionBytes + int64(partitions)*partitionBytes }

// Evicted returns how many sessions made way for a new one.
func (c *Cache) Evicted() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.evicted
}

// Create creates a session with room for the given number of partitions, whose next request must carry epoch 1. It returns nil if
// there is no slot or no room, even after evicting sessions that have been idle long enough, and those of a user who has far more
// than the owner. The client then continues without a session. A refusal takes constant time.
func (c *Cache) Create(nowMillis int64, usesIDs bool, partitions int, owner string) *Session {
	bytes := bytesOf(partitions)
	if c.slots == 0 || bytes > c.bytesMax {
		return nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	fits := c.makeRoomLocked(nowMillis, bytes, owner)
	if !fits {
		return nil
	}

	id := rand.Int32N(math.MaxInt32) + 1 // The ID 0 means no session.
	for c.find(id) != nil {
		id = rand.Int32N(math.MaxInt32) + 1
	}

	s := &Session{
		ID:      id,
		UsesIDs: usesIDs,
		cache:   c,
		owner:   c.userLocked(owner),
		epoch:   1,
		room:    partitions,
		byKey:   make(map[Key]*Partition, partitions),
		order:   make([]*Partition, 0, partitions),
	}
	s.usedMillis.Store(nowMillis)
	s.charge(bytes)

	s.index = c.sessions.add(s)
	s.ownerIndex = s.owner.sessions.add(s)
	c.noteUsageLocked(s.owner)
	c.byID.Store(id, s)
	return s
}

// userLocked finds or adds a user.
func (c *Cache) userLocked(name string) *user {
	u := c.usersByName[name]
	if u == nil {
		u = &user{name: name}
		u.index = c.users.add(u)
		c.usersByName[name] = u
	}
	return u
}

// removeLocked removes a session, and its owner if that has no other.
func (c *Cache) removeLocked(s *Session) {
	c.byID.Delete(s.ID)
	s.leave()
	moved := c.sessions.remove(s.index)
	moved.index = s.index

	u := s.owner
	moved = u.sessions.remove(s.ownerIndex)
	moved.ownerIndex = s.ownerIndex
	if len(u.sessions.items) > 0 {
		return
	}

	movedUser := c.users.remove(u.index)
	movedUser.index = u.index
	delete(c.usersByName, u.name)
	if c.greediest == u {
		c.greediest = nil
	}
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
	if s := c.find(id); s != nil {
		c.removeLocked(s)
	}
}

// Follows returns the number of partitions in a session, or 0 for an unknown ID.
func (c *Cache) Follows(id int32) int {
	if id == 0 {
		return 0
	}
	if s := c.find(id); s != nil {
		return int(s.follows.Load())
	}
	return 0
}

// OwnedBy reports whether a session exists and was created by the user of that name.
func (c *Cache) OwnedBy(id int32, name string) bool {
	s := c.find(id)
	return s != nil && s.owner.name == name
}
