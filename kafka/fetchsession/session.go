// Package fetchsession implements the incremental fetch sessions of KIP-227: which partitions a client fetches, what it was
// last sent for each, and the epochs that keep both sides in step. A partition without news may be parked, and requests then
// skip it. Time is passed in as an argument. The package is pure except for the locks that let several event loops share it.
package fetchsession

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/engine/model"
)

// Invariants:
//   - A partition of a session is either active or parked. Requests skip a parked one, so its watcher must wake it when it has news.
//   - An incremental request must carry the expected epoch, since a response has only what changed after the previous one.
//   - A removed session no longer counts towards the cache's limit, although a request may still be using it.

// Key names a partition in a session: by topic id from Fetch v13 on, by name before.
type Key struct {
	Name  string
	Topic model.TopicID
	Index int32
}

// Partition is one partition in a session. Its fields are guarded by the session's lock.
type Partition struct {
	Key
	FetchOffset      int64
	MaxBytes         int32
	LeaderEpoch      int32 // The client's leader epoch, or -1 to skip the check.
	LastFetchedEpoch int32
	AtLeader         bool // Whether this broker led it when it was parked.

	parkedAt          int32 // Its index in Session.parked plus 1, or 0 if it is active.
	takenAt           int32 // The session's epoch when Take last returned it.
	sentHighWatermark int64 // -1 if nothing was sent yet, or if the last response was an error.
	sentLogStart      int64
	served            bool // Whether it got records in the last response.
	forgotten         bool // Whether it is pending removal from Session.order.
}

// Changed reports whether the response must include the partition, and records the values as sent. That is the case if there
// are records or an error, or if the high watermark or log start offset differs from the last response. An error is repeated in
// every response.
func (p *Partition) Changed(code int16, recordBytes int, highWatermark, logStart int64) bool {
	changed := recordBytes > 0 || code != 0 || p.sentHighWatermark != highWatermark || p.sentLogStart != logStart

	p.sentHighWatermark = highWatermark
	p.sentLogStart = logStart
	p.served = recordBytes > 0
	if code != 0 {
		p.sentHighWatermark = -1
	}
	return changed
}

// Session is one client's fetch session.
type Session struct {
	ID         int32
	UsesIDs    bool // topics are named by id (Fetch v13 and later)
	cache      *Cache
	owner      *user        // the user who created it
	follows    atomic.Int64 // Its number of partitions.
	bytes      atomic.Int64 // What it is charged, or leftSession once it is removed.
	index      int          // in cache.sessions, under the cache's lock
	ownerIndex int          // in owner.sessions, under the cache's lock

	sync.Mutex // guards what follows
	epoch      int32
	room       int          // The partitions that it is charged for. It never falls, since byKey and order give no memory back.
	order      []*Partition // the active partitions, in the order in which they are served
	parked     []*Partition
	watcher    any // Whoever has promised to wake the parked partitions.
	byKey      map[Key]*Partition
	moved      []*Partition // Scratch space for Rotate.
	forgot     bool         // Whether order contains forgotten partitions.
	name       string       // The topic name of the last new partition, so that a topic's partitions share one string.

	usedMillis atomic.Int64
}

// Len returns the number of partitions. Call it under the lock.
func (s *Session) Len() int { return len(s.byKey) }

// Latest reports whether no request has followed the one that carried epoch. Call it under the lock.
func (s *Session) Latest(epoch int32) bool { return s.epoch == nextEpoch(epoch) }

// Take yields the active partitions in serving order, each once for the latest request. Call it under the lock.
func (s *Session) Take(yield func(*Partition) bool) {
	for _, p := range s.active() {
		if p.takenAt != s.epoch {
			p.takenAt = s.epoch
			if !yield(p) {
				return
			}
		}
	}
}

// active returns the active partitions in serving order, after dropping the forgotten ones.
func (s *Session) active() []*Partition {
	if s.forgot { // Remove them in one pass, since a request may forget very many.
		s.order = slices.DeleteFunc(s.order, func(p *Partition) bool { return p.forgotten })
		s.forgot = false
	}
	return s.order
}

// leftSession is the value of Session.bytes once the session has been removed from its cache.
const leftSession = math.MinInt64

// makeRoom makes sure that the session is charged for one more partition than it has. It returns false if the cache has no room.
func (s *Session) makeRoom() bool {
	if len(s.byKey) < s.room {
		return true
	}
	if s.cache.bytes.Load()+partitionBytes > s.cache.bytesMax {
		return false
	}

	s.charge(partitionBytes)
	s.room++
	return true
}

// charge adds bytes to the session, its owner and its cache.
func (s *Session) charge(bytes int64) {
	for {
		had := s.bytes.Load()
		if had == leftSession {
			return // The session was removed, and is freed after this request.
		}
		if s.bytes.CompareAndSwap(had, had+bytes) {
			s.owner.bytes.Add(bytes)
			s.cache.bytes.Add(bytes)
			return
		}
	}
}

// leave gives back what the session is charged.
func (s *Session) leave() {
	had := s.bytes.Swap(leftSession)
	s.owner.bytes.Add(-had)
	s.cache.bytes.Add(-had)
}

// Put adds a partition or updates its fetch parameters. name may alias a frame; it is copied if the partition is new. Put
// returns nil if the partition cannot be added because the sessions have too many partitions or the name is too long. Call it
// under the lock.
func (s *Session) Put(
	name []byte, topic model.TopicID, index int32, offset int64, maxBytes, leaderEpoch, lastFetchedEpoch int32,
) *Partition {
	p := s.byKey[Key{Name: string(name), Topic: topic, Index: index}]
	if p == nil {
		if len(name) > nameBytesMax {
			return nil
		}
		fits := s.makeRoom()
		if !fits {
			return nil
		}

		if s.name != string(name) {
			s.name = string(name)
		}
		p = &Partition{Key: Key{Name: s.name, Topic: topic, Index: index}, sentHighWatermark: -1, sentLogStart: -1}
		s.byKey[p.Key] = p
		s.follows.Add(1)
		s.order = append(s.order, p)
	}

	s.Wake(p)
	p.FetchOffset = offset
	p.MaxBytes = maxBytes
	p.LeaderEpoch = leaderEpoch
	p.LastFetchedEpoch = lastFetchedEpoch
	return p
}

// Forget removes a partition; unknown ones are ignored. Call it under the lock.
func (s *Session) Forget(name []byte, topic model.TopicID, index int32) {
	p := s.byKey[Key{Name: string(name), Topic: topic, Index: index}]
	if p == nil {
		return
	}

	s.Wake(p)
	delete(s.byKey, p.Key)
	p.forgotten = true
	s.forgot = true
	s.follows.Add(-1)
}

// Rotate moves the partitions that got records in the last response to the end, so that none is starved by a small response
// limit. Call it under the lock.
func (s *Session) Rotate() {
	order := s.active()
	kept := order[:0]
	s.moved = s.moved[:0]
	for _, p := range order {
		if p.served {
			p.served = false
			s.moved = append(s.moved, p)
		} else {
			kept = append(kept, p)
		}
	}

	s.order = append(kept, s.moved...)
	clear(s.moved)
}

// nextEpoch wraps around to 1, since the epoch 0 asks for a new session and -1 closes one.
func nextEpoch(epoch int32) int32 {
	if epoch == math.MaxInt32 {
		return 1
	}
	return epoch + 1
}
