package engine

import (
	"runtime"
	"sync"
)

// opener writes to shards that first need a file created or opened. That takes tens of times as long as a write, and may
// require fsyncing other files to free a descriptor. Doing it here keeps appends to open files from queueing behind the first
// records of many new partitions. The opener's goroutines exist only while there is work.
type opener struct {
	store *Store
	most  int // limit on goroutines; each may pin one file beyond the limit of the open-file cache

	mu      sync.Mutex
	running int
	// Requests (Append.Owner) are served round-robin, so one with a single partition does not wait for one with thousands.
	turns   []Owner
	waiting map[Owner][]*Shard
}

// openersMin is the lowest goroutine limit, so that on a small host some shards make progress while others wait for the disk.
const openersMin = 4

func newOpener(s *Store) *opener {
	most := min(max(runtime.GOMAXPROCS(0), openersMin), s.handles.syncMax())
	return &opener{store: s, most: most, waiting: map[Owner][]*Shard{}}
}

// enqueue queues a shard on behalf of a request, which may be nil. It does not block.
func (o *opener) enqueue(request Owner, sh *Shard) {
	o.mu.Lock()
	defer o.mu.Unlock()

	if len(o.waiting[request]) == 0 {
		o.turns = append(o.turns, request)
	}
	o.waiting[request] = append(o.waiting[request], sh)

	if o.running < o.most {
		o.running++
		o.store.tasks.Go(o.run)
	}
}

// next returns a shard of the next request in round-robin order. If it returns nil, the calling goroutine must exit.
func (o *opener) next() *Shard {
	o.mu.Lock()
	defer o.mu.Unlock()

	if len(o.turns) == 0 {
		o.running--
		return nil
	}

	request := o.turns[0]
	o.turns[0] = nil
	o.turns = o.turns[1:]

	shards := o.waiting[request]
	if len(shards) == 1 {
		delete(o.waiting, request)
	} else {
		o.waiting[request] = shards[1:]
		o.turns = append(o.turns, request)
	}
	return shards[0]
}

func (o *opener) run() {
	round := newWriteRound(o.store)
	for sh := o.next(); sh != nil; sh = o.next() {
		o.write(sh, &round)
		round.end()
		runtime.Gosched()
	}
}

// write rolls the segment if that was requested or is due, and writes the shard's gathered bundle. If the store has failed, the bundle's
// appends fail instead. Those who asked for a roll are woken even if there was none. The shard always joins round, whose end delivers
// the results and releases it.
func (o *opener) write(sh *Shard, round *writeRound) {
	s := o.store
	refusal := s.Failed()
	if refusal == nil {
		refusal = s.markUnclean()
	}

	sh.mu.Lock()
	c := sh.takeLocked()
	rolls := sh.rollAsked
	sh.rollAsked = nil
	sh.mu.Unlock()

	now := s.nowMillis()
	if len(rolls) > 0 && refusal == nil {
		sh.rollIdle(now)
	}
	for _, done := range rolls {
		close(done)
	}

	if c != nil && refusal == nil {
		c.plan(now)
		c.write()
		round.checkWrite(c, now)
		return
	}

	if c != nil {
		round.fail(c, 0 /* from */, refusal)
	}
	round.shards = append(round.shards, sh)
}
