package chunkcache

import (
	"container/list"
	"errors"
	"slices"
	"time"

	"millrace/engine/chunkformat"
)

// A reader of local files waits for the disk as it would for a plain segment. Readers of many partitions ask LacksRoom first, and finish the
// chunks that they have begun before they begin others.

// IfFull says what Load does if the cache has no room for a chunk.
type IfFull uint8

const (
	// Wait waits for room. The caller must hold no lease.
	Wait IfFull = iota
	// Skip fails with ErrNoRoom.
	Skip
	// Exceed pushes out any chunk without a lease, and exceeds the limit if that is not enough. The caller must bound such loads.
	Exceed
)

// ErrNoRoom is the error of Skip.
var ErrNoRoom = errors.New("the cache of decoded chunks has no room")

// Loaded returns the chunk that holds offset if that is in memory, and else nil. The caller must release it. Offsets at or above end are
// not prefetched. It does not block.
func (c *Cache) Loaded(key Key, offset, end int64) *Chunk {
	found, _, _ := c.leaseLoaded(key, offset, end, Wait)
	return found
}

// leaseLoaded is Loaded. If another reader loads the chunk, it returns a channel that is closed when a load ends. ifFull applies if that
// reader is still waiting for room.
func (c *Cache) leaseLoaded(key Key, offset, end int64, ifFull IfFull) (leased *Chunk, loading <-chan struct{}, err error) {
	var found *Chunk
	var i int
	var prefetch func()
	c.mu.Lock()
	l := c.logs[key]
	if l != nil {
		i, found = l.find(offset)
	}

	switch {
	case found == nil:
	case found.appends != nil:
		leased = found
		prefetch = c.leaseLocked(l, i, end)
	case found.queued && ifFull == Skip:
		err = ErrNoRoom
	default:
		loading = c.changed
		if found.queued && ifFull == Exceed {
			c.exceedLocked(found)
		}
	}
	c.mu.Unlock()

	if prefetch != nil {
		c.source.Go(prefetch)
	}
	return leased, loading, err
}

// Load is Loaded, but reads and decodes the chunk if necessary, or waits for whoever does so. Its errors are ErrNoRoom and those of the
// Source, whose Locate must return a file or an error.
func (c *Cache) Load(key Key, offset, end int64, ifFull IfFull) (*Chunk, error) {
	for {
		found, loading, err := c.leaseLoaded(key, offset, end, ifFull)
		if found != nil || err != nil {
			return found, err
		}
		if loading != nil {
			<-loading
			continue
		}

		f, err := c.source.Locate(key.Shard, offset)
		if err != nil {
			return nil, err
		}
		wanted, granted, err := c.claim(key, f, ifFull)
		if err != nil {
			return nil, err
		}
		if wanted == nil {
			continue
		}
		if granted != nil {
			<-granted
		}

		c.prefetchBeyond(wanted, end)
		if err = c.load(wanted.log, []*Chunk{wanted}); err != nil {
			return nil, err
		}
		found = c.Loaded(key, offset, end)
		wanted.Release()
		if found != nil {
			return found, nil
		}
	}
}

// claim enters the first chunk of f as loading, with a lease. It has room at once if granted is nil, and else when that is closed. wanted
// is nil if someone else has entered it.
func (c *Cache) claim(key Key, f *File, ifFull IfFull) (wanted *Chunk, granted <-chan struct{}, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.logLocked(key)
	if _, found := l.find(f.Chunks[0].Base); found != nil {
		return nil, nil, nil
	}

	wanted = c.newChunk(l, f, f.Chunks[0])
	l.room = wanted.loadingRoom()
	if !c.takeLocked(l.room) {
		if ifFull == Skip {
			return nil, nil, ErrNoRoom
		}
		granted = c.enqueueLocked(wanted)
	}
	if wanted.queued && ifFull == Exceed {
		c.exceedLocked(wanted)
	}

	wanted.leases++
	l.insert(wanted)
	return wanted, granted, nil
}

// exceedLocked ends a chunk's wait for room.
func (c *Cache) exceedLocked(queued *Chunk) {
	c.makeRoomLocked(queued.loadingRoom(), anyChunk)
	c.grantLocked(slices.IndexFunc(c.waiting, func(r roomRequest) bool { return r.chunk == queued }))
}

// Finish says that the caller's read reaches the end of a chunk that it has leased. Such chunks are the first to make room.
func (c *Chunk) Finish() {
	c.cache.mu.Lock()
	defer c.cache.mu.Unlock()
	c.queueIn(&c.cache.finished)
	c.log.passed = max(c.log.passed, c.End)
	if time.Since(c.cache.reread) > keepIdle { // Otherwise another reader follows.
		c.cache.recycleBeforeLocked(c)
	}
}

// recycleBeforeLocked drops the log's finished chunks before last, although there is room. A lone replay would otherwise fill the whole
// cache, and decoding into fresh memory is slower than into a buffer that was just used. last stays, since it shows that the reader of the
// next one is sequential.
func (c *Cache) recycleBeforeLocked(last *Chunk) {
	l := last.log
	for i, _ := l.find(last.Base); i > 0; i-- {
		if old := l.chunks[i-1]; old.queue == &c.finished && old.leases == 0 {
			c.dropLocked(old)
		}
	}
}

// Charge returns the chunk's size to its first caller, and 0 to later ones.
func (c *Chunk) Charge() int {
	if c.charged.Load() || c.charged.Swap(true) {
		return 0
	}
	return int(c.Bytes)
}

// LacksRoom predicts whether Load with Skip would fail: the chunk that holds offset is not in the cache, and others wait for room or it would
// push out one that a reader has yet to finish. It does not block.
func (c *Cache) LacksRoom(key Key, offset int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	room := int64(chunkformat.ChunkBytes)
	if l := c.logs[key]; l != nil {
		if _, found := l.find(offset); found != nil {
			return found.queued
		}
		room = max(room, l.room) // A large batch is one chunk.
	}
	if len(c.waiting) > 0 {
		return true
	}

	counted := c.used - c.exempt
	lacking := min(counted+room-c.limit, counted)
	for _, queue := range [...]*list.List{&c.finished, &c.recent} {
		for e := queue.Front(); e != nil && lacking > 0; e = e.Next() {
			old := e.Value.(*Chunk)
			if queue == &c.recent && !c.abandoned(old) {
				break
			}
			if old.leases == 0 {
				lacking -= old.room()
			}
		}
	}
	return lacking > 0
}
