package delivery

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/engine/model"
	"millrace/internal/fair"
	"millrace/node/queue"
)

// sessionPartitionsMax limits the total number of partitions in all sessions.
const sessionPartitionsMax = 1 << 20

// sessionSlots counts the sessions and their partitions by user.
type sessionSlots struct {
	mu                   sync.Mutex
	sessions, partitions fair.Pool
}

func (s *sessionSlots) take(of *fair.Pool, user string, n int, anyway bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !anyway && !of.Fits(user, n) {
		return false
	}
	of.Add(user, n)
	return true
}

func (s *sessionSlots) give(to *fair.Pool, user string, n int) { s.take(to, user, -n, true) }

func (s *sessionSlots) open() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(s.sessions.Total())
}

// Session is a member's share session with this node: its epoch and the partitions that it fetches.
type Session struct {
	Group  *Group
	Member string
	user   string      // who opened it
	over   atomic.Bool // ended or replaced

	mu         sync.Mutex
	epoch      int32           // The epoch expected in the next request.
	partitions []model.ShardID // ordered by CompareIDs
	turn       Turn
}

// Turn is the state that a session's last non-empty fetch passes on to the next one.
type Turn struct {
	// Served is the first partition from which that fetch got records. The next fetch starts after it, so every partition with
	// records eventually comes first, whatever other requests the member sends.
	Served model.ShardID

	exclusive *Partition // The partition that delivered a queue.Exclusive record, if any.
}

// Busy reports whether the member still holds an exclusive record, and so must not get any other.
func (t Turn) Busy(member string) bool { return t.exclusive != nil && t.exclusive.holds(member) }

// Turn returns the state for the next fetch.
func (x *Session) Turn() Turn {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.turn
}

// Served notes that f has got its first records, from p.
func (x *Session) Served(p *Partition, f *Fetch) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.turn = Turn{Served: p.id}
	if f.Isolation == queue.Exclusive {
		x.turn.exclusive = p
	}
}

// CompareIDs orders partitions by topic.
func CompareIDs(a, b model.ShardID) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}

// OpenSession begins a session. It replaces the member's former one, and takes over its locks.
func (s *Service) OpenSession(group, member, user string) (*Session, error) {
	session := &Session{Group: s.hold(group), Member: member, user: user, epoch: 1}
	g := session.Group
	g.mu.Lock()
	former := g.sessions[member]
	if !s.slots.take(&s.slots.sessions, user, 1, former != nil) {
		g.mu.Unlock()
		s.release(g)
		return nil, ErrSessionLimit
	}
	session.turn.Served = g.served
	if former != nil {
		session.turn = former.Turn()
	}
	g.sessions[member] = session
	g.mu.Unlock()
	if former != nil {
		former.retire()
	}
	return session, nil
}

// Session finds a session, or returns ErrNoSession.
func (s *Service) Session(group, member []byte) (*Session, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if g := s.groups[string(group)]; g != nil {
		g.mu.RLock()
		defer g.mu.RUnlock()
		if session := g.sessions[string(member)]; session != nil {
			return session, nil
		}
	}
	return nil, ErrNoSession
}

// Over reports whether the session has ended or was replaced.
func (x *Session) Over() bool { return x.over.Load() }

// Advance checks the epoch of a request and increments the expected epoch.
func (x *Session) Advance(epoch int32) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if epoch != x.epoch {
		return ErrSessionEpoch
	}
	x.epoch = x.epoch%math.MaxInt32 + 1
	return nil
}

// Update adds and then removes partitions, and appends the session's resulting partitions to dst. Both lists must be sorted by
// CompareIDs.
func (x *Session) Update(dst, added, forgotten []model.ShardID) ([]model.ShardID, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.Over() {
		return dst, ErrNoSession
	}
	had := len(x.partitions)
	for _, id := range added {
		if _, known := slices.BinarySearchFunc(x.partitions[:had], id, CompareIDs); !known {
			x.partitions = append(x.partitions, id)
		}
	}
	slots := &x.Group.service.slots
	if more := len(x.partitions) - had; more > 0 {
		if !slots.take(&slots.partitions, x.user, more, false) {
			x.partitions = slices.Clone(x.partitions[:had])
			return dst, ErrSessionLimit
		}
		slices.SortFunc(x.partitions, CompareIDs)
	}
	had = len(x.partitions)
	if len(forgotten) > 0 {
		x.partitions = slices.Clone(slices.DeleteFunc(x.partitions, func(id model.ShardID) bool {
			_, gone := slices.BinarySearchFunc(forgotten, id, CompareIDs)
			return gone
		}))
		slots.give(&slots.partitions, x.user, had-len(x.partitions))
	}
	return append(dst, x.partitions...), nil
}

// End closes the session and releases the member's records, unless a newer session has replaced it.
func (x *Session) End() {
	g := x.Group
	g.mu.Lock()
	current := g.sessions[x.Member] == x
	if current {
		delete(g.sessions, x.Member)
		g.served = x.Turn().Served
	}
	g.mu.Unlock()
	if current {
		x.retire()
		x.ReleaseAll()
	}
}

// ReleaseAll releases the records of a member that has no session. A fetch that was under way at End calls it again.
func (x *Session) ReleaseAll() {
	g := x.Group
	g.mu.RLock()
	partitions := slices.Collect(maps.Values(g.partitions))
	if g.sessions[x.Member] != nil {
		partitions = nil
	}
	g.mu.RUnlock()
	for _, p := range partitions {
		p.releaseOwner(x.Member)
	}
}

func (x *Session) retire() {
	s := x.Group.service
	x.mu.Lock()
	x.over.Store(true)
	s.slots.give(&s.slots.partitions, x.user, len(x.partitions))
	x.partitions = nil
	x.mu.Unlock()
	s.slots.give(&s.slots.sessions, x.user, 1)
	s.release(x.Group)
}
