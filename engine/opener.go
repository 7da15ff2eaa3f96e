package engine

import "sync"

// openerBatchMax bounds the shards of one round of an opener, and so how long a new request waits for its turn.
const openerBatchMax = 16

// opener is a writer's second goroutine. It writes the shards that first need a file created or opened, which takes
// tens of times as long as a write and may have to fsync other files to free a descriptor. Appends to open files
// therefore never queue behind the first records of many partitions.
//
// A shard belongs to one of the two at a time (Shard.diverted), and returns to its writer after one round.
type opener struct {
	batch writeBatch
	wake  chan struct{}
	stop  chan struct{}

	mu sync.Mutex
	// Requests (Append.Owner) take turns, so one with a single partition does not wait for one with thousands.
	turns   []Owner
	waiting map[Owner][]*Shard
}

func newOpener(s *Store) *opener {
	return &opener{batch: newWriteBatch(s), wake: make(chan struct{}, 1), stop: make(chan struct{}), waiting: map[Owner][]*Shard{}}
}

// divert takes a queued shard from its writer if the shard needs a file or the opener still has it.
func (o *opener) divert(sh *Shard, now int64) bool {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.diverted {
		sh.requeue = true
		return true
	}
	var request Owner
	if c := sh.gather; c != nil && (sh.rollDue(c.bytes, now) || sh.active.handle.Load() == nil) {
		if a := c.entries[0].append; a != nil {
			request = a.Owner
		}
	} else if len(sh.rollAsked) == 0 {
		return false
	}
	sh.diverted = true
	o.enqueue(request, sh)
	return true
}

func (o *opener) enqueue(request Owner, sh *Shard) {
	o.mu.Lock()
	if len(o.waiting[request]) == 0 {
		o.turns = append(o.turns, request)
	}
	o.waiting[request] = append(o.waiting[request], sh)
	o.mu.Unlock()
	signal(o.wake)
}

// next appends the shards of the next round to dst, one of each request in turn.
func (o *opener) next(dst []*Shard) []*Shard {
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.turns) > 0 && len(dst) < openerBatchMax {
		request := o.turns[0]
		o.turns[0], o.turns = nil, o.turns[1:]
		shards := o.waiting[request]
		dst = append(dst, shards[0])
		if len(shards) == 1 {
			delete(o.waiting, request)
		} else {
			o.waiting[request], o.turns = shards[1:], append(o.turns, request)
		}
	}
	return dst
}

func (o *opener) run() { runRounds(o.wake, o.stop, o.round) }

func (o *opener) round() bool {
	shards := o.next(make([]*Shard, 0, openerBatchMax))
	if len(shards) == 0 {
		return false
	}
	o.batch.writeShards(shards, o.batch.store.nowMillis())
	for _, sh := range shards {
		sh.mu.Lock()
		requeue := sh.requeue
		sh.diverted, sh.requeue = false, false
		sh.mu.Unlock()
		if requeue {
			sh.writer.enqueue(sh)
		}
	}
	return true
}
