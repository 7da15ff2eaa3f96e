package recode

import (
	"container/list"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine/tailcache"
	"millrace/internal/hotpath"
	"millrace/kafka/fetchcodec"
	"millrace/node/quota"
	"millrace/node/tier"
	"millrace/node/work"
	"millrace/packed"
	"millrace/perf"
)

const (
	// keepUnread is how long a piece waits for its reader although another needs the room, and keepIdle how long it is kept otherwise.
	keepUnread = 5 * time.Second
	keepIdle   = 15 * time.Second
	// pieceOverhead is the memory of a piece besides its batches.
	pieceOverhead = 512
)

// Key holds all that a piece's bytes depend on besides their offsets. The view changes with the log's records and the topic's codec.
type Key struct {
	View   tailcache.View
	Mode   fetchcodec.Mode
	NoZstd bool
}

// Source says how to make the pieces of one log for one consumer.
type Source struct {
	Key
	Log        tier.Log
	Method     packed.Method // for fetchcodec.Named
	UpTo       int64         // the high watermark
	PieceBytes int           // both stored and uncompressed; a piece has at least one block or packed append
	Quota      *quota.Client // is charged the time of work ahead
}

// Cache holds the pieces of all logs. It is safe for concurrent use, and only Obtain blocks.
type Cache struct {
	recoded *perf.Counter
	pool    *perf.Pool
	workers *work.Scheduler
	makers  sync.Pool // of *maker
	used    atomic.Bool

	mu       sync.Mutex
	logs     map[Key]*cachedLog
	unread   list.List // ready pieces, least recently used first
	finished list.List // those instead that a reader has read to the end
	expiry   *time.Timer
	closed   bool
}

// cachedLog holds the pieces of one Key, by their first offsets. Those of consumers that began at different places may overlap.
type cachedLog struct {
	key    Key
	pieces []*piece
	ratio  float64 // of the last piece's size to its content
}

type state uint8

const (
	queued  state = iota // It waits for a worker.
	reading              // Its end is not known yet.
	making
	ready
	gone
)

type piece struct {
	log        *cachedLog
	source     Source
	state      state
	from, next int64 // Its offsets. Until its end is known, next is from+1.
	wanted     int   // How many bytes of batches a consumer will soon want from its start on.
	content    int   // The uncompressed size of its records.
	room       int64 // Its part of the budget.
	done       chan struct{}

	buffer  *perf.Buffer
	used    time.Time
	queue   *list.List
	element *list.Element
}

// Piece is a lease on whole batches. The zero value stands for none.
type Piece struct {
	Buffer  *perf.Buffer
	Next    int64 // the offset after it
	Content int   // the uncompressed size of its records
	entry   *piece
}

// New returns an empty cache. Its pieces borrow their memory from the tail cache of their logs. recoded counts their uncompressed size.
func New(pool *perf.Pool, workers *work.Scheduler, t *hotpath.Thresholds, recoded *perf.Counter) *Cache {
	c := &Cache{recoded: recoded, pool: pool, workers: workers, logs: map[Key]*cachedLog{}}
	c.makers.New = func() any { return newMaker(pool, t) }
	return c
}

// Lease returns the piece that holds offset if that is ready. Otherwise coming tells whether it is queued or being made.
func (c *Cache) Lease(key Key, offset int64) (_ Piece, coming bool) {
	if !c.used.Load() {
		return Piece{}, false
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.findLocked(key, offset)
	if p == nil || p.state != ready {
		return Piece{}, p != nil
	}
	return p.leaseLocked(), false
}

// Has reports whether a piece that holds offset is ready or being made, so that it needs no further read of the log.
func (c *Cache) Has(key Key, offset int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.findLocked(key, offset)
	return p != nil && p.state >= making
}

func (p *piece) leaseLocked() Piece {
	p.buffer.Retain()
	p.used = time.Now()
	p.queue.MoveToBack(p.element)
	return Piece{Buffer: p.buffer, Next: p.next, Content: p.content, entry: p}
}

// Release ends a lease. finished says that the reader has reached the end of the piece, which is then the first to make room.
func (c *Cache) Release(leased Piece, finished bool) {
	leased.Buffer.Release()
	if p := leased.entry; finished && p != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if p.queue == &c.unread {
			p.queueIn(&c.finished)
		}
	}
}

// Kept reports whether the next fetch can expect to find the piece again.
func (p Piece) Kept() bool { return p.entry != nil }

// findLocked returns the piece that holds offset, or nil.
func (c *Cache) findLocked(key Key, offset int64) *piece {
	l := c.logs[key]
	if l == nil {
		return nil
	}
	if i := l.after(offset); i > 0 && offset < l.pieces[i-1].next {
		return l.pieces[i-1]
	}
	return nil
}

// after returns the index of the first piece that begins above offset.
func (l *cachedLog) after(offset int64) int {
	return sort.Search(len(l.pieces), func(i int) bool { return l.pieces[i].from > offset })
}

// enterLocked adds a piece that begins at offset, which no other holds.
func (c *Cache) enterLocked(s *Source, offset int64, wanted int) *piece {
	l := c.logs[s.Key]
	if l == nil {
		l = &cachedLog{key: s.Key, ratio: 0.5}
		c.logs[s.Key] = l
		c.used.Store(true)
	}
	p := &piece{log: l, source: *s, from: offset, next: offset + 1, wanted: wanted, done: make(chan struct{})}
	l.pieces = slices.Insert(l.pieces, l.after(offset), p)
	return p
}

// dropLocked removes a piece in any state but gone, and wakes those who wait for it.
func (c *Cache) dropLocked(p *piece) {
	l := p.log
	i := l.after(p.from) - 1
	l.pieces = slices.Delete(l.pieces, i, i+1)
	if len(l.pieces) == 0 {
		delete(c.logs, l.key)
		c.used.Store(len(c.logs) > 0)
	}

	if p.state != ready {
		close(p.done)
	}
	p.state = gone
	p.queueIn(nil)
	p.buffer.Release()
	p.budget().Repay(p.room)
}

func (p *piece) budget() *tailcache.Cache { return p.source.Log.Shard.ConsumerCache().Cache() }

func (p *piece) queueIn(queue *list.List) {
	if p.queue != nil {
		p.queue.Remove(p.element)
	}
	p.queue = queue
	if queue != nil {
		p.element = queue.PushBack(p)
	}
}

// resizeLocked changes the room of a piece, and reports whether the budget allows that.
func (c *Cache) resizeLocked(p *piece, bytes int) bool {
	budget := p.budget()
	more := int64(bytes) + pieceOverhead - p.room
	if p.room+more > budget.Lendable() || c.closed {
		return false
	}

	if more < 0 {
		budget.Repay(-more)
	}
	for more > 0 && !budget.Borrow(more) {
		old := c.finished.Front()
		if unread := c.unread.Front(); old == nil && unread != nil && time.Since(unread.Value.(*piece).used) >= keepUnread {
			old = unread
		}
		if old == nil {
			return false
		}
		c.dropLocked(old.Value.(*piece))
	}
	p.room += more
	return true
}

// armLocked makes sure that idle pieces will be dropped.
func (c *Cache) armLocked() {
	if c.expiry == nil && c.unread.Len()+c.finished.Len() > 0 {
		c.expiry = time.AfterFunc(keepUnread, c.expire)
	}
}

func (c *Cache) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropIdleLocked(&c.finished, keepUnread)
	c.dropIdleLocked(&c.unread, keepIdle)
	c.expiry = nil
	c.armLocked()
}

func (c *Cache) dropIdleLocked(queue *list.List, idle time.Duration) {
	for queue.Len() > 0 && time.Since(queue.Front().Value.(*piece).used) >= idle {
		c.dropLocked(queue.Front().Value.(*piece))
	}
}

// Close drops the ready pieces, and keeps no further ones.
func (c *Cache) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.dropIdleLocked(&c.finished, 0)
	c.dropIdleLocked(&c.unread, 0)
	if c.expiry != nil {
		c.expiry.Stop()
	}
}
