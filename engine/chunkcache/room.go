package chunkcache

import (
	"container/list"
	"errors"
	"slices"
	"sort"
	"time"

	"millrace/engine/chunkformat"
)

// A chunk without a lease gives up its room at once if it is finished. Otherwise its reader is expected back: the chunk gives way to a load
// that waits when its turn is over (keptUntil), and to one that can be left out when it is abandoned. So readers that do not fit together
// take turns by the chunk and not by the request, and one that comes back in time has a chunk decoded once a turn at most.
const (
	// turn is how long after its load a chunk may keep others waiting.
	turn = time.Second
	// pausePerMiB ends a turn early if no read follows. It is about ten times as long as decoding takes.
	pausePerMiB = 20 * time.Millisecond
	// absenceMax is the time after which a reader is no longer expected back.
	absenceMax = 5 * time.Second
)

// IfFull says what Load does if the cache has no room for a chunk. A caller that holds a lease must not use Wait or Try.
type IfFull uint8

const (
	// Wait waits for room, and cannot be refused. If no load gets room for a whole turn, one that waits does as with Exceed: the leases may
	// be those of jobs that are queued for its worker.
	Wait IfFull = iota
	// Try waits for a turn, or for two if it is then the first in the queue, and fails with ErrNoRoom. A later Load of the chunk resumes its
	// place in the queue.
	Try
	// Skip fails with ErrNoRoom.
	Skip
	// Exceed cannot be refused either. It pushes out any chunk without a lease, and exceeds the limit if that is not enough. The caller must
	// bound such loads.
	Exceed

	// stay waits however long it takes. It is for a goroutine of the cache, which keeps nobody from anything else.
	stay
)

// ErrNoRoom is the error of Try and Skip.
var ErrNoRoom = errors.New("the cache of decoded chunks has no room")

// waiter is a load in the queue for room.
type waiter struct {
	key    Key
	wanted *Chunk
	since  time.Time
	ended  chan struct{} // closed when it has left the queue
	got    *Chunk        // the result of reserve
}

// keptUntil returns when an unfinished chunk gives way to a load that waits.
func (c *Chunk) keptUntil() time.Time {
	turnEnd := c.loaded.Add(turn)
	pauseEnd := c.used.Add(pausePerMiB * time.Duration(c.cost()) / chunkformat.ChunkBytes)
	if c.served && pauseEnd.Before(turnEnd) {
		return pauseEnd
	}
	return turnEnd
}

func (c *Chunk) abandoned() bool { return time.Since(c.used) > absenceMax }

func anyChunk(*Chunk) bool { return true }

// reserve gets room for a new chunk, enters it in its log, and returns it with a lease. If another load has entered that chunk meanwhile,
// it returns that one instead, and after Forget nil.
func (c *Cache) reserve(key Key, wanted *Chunk, ifFull IfFull) (*Chunk, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if found := c.joinLocked(key, wanted.Base); found != nil {
		return found, nil
	}

	l := c.logLocked(key)
	l.room = wanted.loadingRoom()
	if ifFull == Skip && !c.makeSpareRoomLocked(l.room) {
		return nil, ErrNoRoom
	}

	w := &waiter{key: key, wanted: wanted, since: time.Now(), ended: make(chan struct{})}
	if since, returns := l.places[wanted.Base]; returns {
		w.since = since
	}
	place := sort.Search(len(c.waiting), func(i int) bool { return c.waiting[i].since.After(w.since) })
	c.waiting = slices.Insert(c.waiting, place, w)
	if ifFull == Exceed {
		c.exceedLocked(w)
	}
	c.admitLocked()

	for turns := 1; !w.hasEnded(); turns++ {
		grants := c.grants
		c.mu.Unlock()
		select {
		case <-w.ended:
		case <-time.After(turn):
		case <-c.ctx.Done():
		}
		c.mu.Lock()

		switch {
		case w.hasEnded():
		case c.ctx.Err() != nil:
			c.leaveLocked(w)
			return nil, c.ctx.Err()
		// The first in the queue outlasts the turns that had begun, or a large chunk might never find all its room free at once.
		case ifFull == Try && (turns > 1 || c.waiting[0] != w):
			c.leaveLocked(w)
			return nil, ErrNoRoom
		case ifFull == Wait && c.grants == grants:
			c.exceedLocked(w)
			c.admitLocked()
		}
	}
	return w.got, nil
}

func (w *waiter) hasEnded() bool {
	select {
	case <-w.ended:
		return true
	default:
		return false
	}
}

// leaveLocked takes a waiter out of the queue, and notes its place.
func (c *Cache) leaveLocked(w *waiter) {
	c.logLocked(w.key).places[w.wanted.Base] = w.since
	c.endWaitsLocked(nil, func(other *waiter) bool { return other == w })
	c.admitLocked()
}

// admitLocked grants room to the waiters at the head of the queue, and sets the timer for the next chance of the others.
func (c *Cache) admitLocked() {
	for len(c.waiting) > 0 {
		now := time.Now()
		soonest := turn
		fits := c.makeRoomLocked(c.waiting[0].wanted.loadingRoom(), func(old *Chunk) bool {
			left := old.keptUntil().Sub(now)
			if left > 0 {
				soonest = min(soonest, left)
			}
			return left <= 0
		})
		if !fits {
			c.admitAfterLocked(soonest)
			return
		}
		c.grantLocked(c.waiting[0])
	}
}

func (c *Cache) admitAfterLocked(d time.Duration) {
	if c.admitter != nil {
		c.admitter.Reset(d)
		return
	}
	c.admitter = time.AfterFunc(d, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.admitLocked()
	})
}

// exceedLocked grants room to a waiter out of turn.
func (c *Cache) exceedLocked(w *waiter) {
	c.makeRoomLocked(w.wanted.loadingRoom(), anyChunk)
	c.grantLocked(w)
}

// grantLocked gives a waiter its room, whether or not there is any. All that wait for the same chunk get it too.
func (c *Cache) grantLocked(w *waiter) {
	l := c.logLocked(w.key)
	l.insert(w.wanted)
	delete(l.places, w.wanted.Base)
	c.used += w.wanted.loadingRoom()
	c.grants++
	c.endWaitsLocked(w.wanted, func(other *waiter) bool { return other.key == w.key && other.wanted.Chunk == w.wanted.Chunk })
}

// endWaitsLocked takes the matching waiters out of the queue. Each gets a lease on got, unless that is nil.
func (c *Cache) endWaitsLocked(got *Chunk, matches func(*waiter) bool) {
	c.waiting = slices.DeleteFunc(c.waiting, func(w *waiter) bool {
		if !matches(w) {
			return false
		}
		if got != nil {
			got.leases++
		}
		w.got = got
		close(w.ended)
		return true
	})
}

// settleLocked brings the cache back within its limit as far as leases allow, and hands on the room that is free.
func (c *Cache) settleLocked() {
	// A chunk that is larger than the cache stays while it is alone, or each read would decode it.
	notAlone := func(old *Chunk) bool { return old.room() < c.used }
	c.evictLocked(&c.finished, 0, notAlone)
	c.evictLocked(&c.recent, 0, notAlone)
	c.admitLocked()
}

// makeSpareRoomLocked is makeRoomLocked for a load that can be left out. Loads that wait come first.
func (c *Cache) makeSpareRoomLocked(bytes int64) bool {
	return len(c.waiting) == 0 && c.makeRoomLocked(bytes, (*Chunk).abandoned)
}

// makeRoomLocked drops finished chunks, and then those others that may go, until bytes fit. It reports whether they do.
func (c *Cache) makeRoomLocked(bytes int64, mayGo func(*Chunk) bool) bool {
	c.evictLocked(&c.finished, bytes, anyChunk)
	c.evictLocked(&c.recent, bytes, mayGo)
	return c.fitsLocked(bytes)
}

// evictLocked drops the chunks of a list that have no lease and may go, oldest first, until there is room for bytes.
func (c *Cache) evictLocked(queue *list.List, bytes int64, mayGo func(*Chunk) bool) {
	for e := queue.Front(); e != nil && !c.fitsLocked(bytes); {
		old := e.Value.(*Chunk)
		e = e.Next()
		if old.leases == 0 && mayGo(old) {
			c.dropLocked(old)
		}
	}
}

// fitsLocked reports whether there is room for bytes. An empty cache has room for any chunk.
func (c *Cache) fitsLocked(bytes int64) bool { return c.used == 0 || c.used+bytes <= c.limit }

// LacksRoom predicts whether Load with Skip would fail. Readers of many partitions ask it first, and so finish the chunks that they have
// begun before they begin others. It does not block.
func (c *Cache) LacksRoom(key Key, offset int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	room := int64(chunkformat.ChunkBytes)
	if l := c.logs[key]; l != nil {
		if _, found := l.find(offset); found != nil {
			return false
		}
		room = max(room, l.room) // A large batch is one chunk.
	}
	if len(c.waiting) > 0 {
		return true
	}

	lacking := min(c.used+room-c.limit, c.used)
	for _, queue := range [...]*list.List{&c.finished, &c.recent} {
		for e := queue.Front(); e != nil && lacking > 0; e = e.Next() {
			old := e.Value.(*Chunk)
			if queue == &c.recent && !old.abandoned() {
				break
			}
			if old.leases == 0 {
				lacking -= old.room()
			}
		}
	}
	return lacking > 0
}
