package engine

// Round collects what one frame of replication does to many shards, so that their appends are written together and each event
// loop is woken once. It belongs to one goroutine. The zero value is ready, and nothing waits longer than until End.
type Round struct {
	results deliverer
	shards  []*Shard // marked as queued, and passed to a writer by End
}

// AppendStored is Shard.AppendStored, but the write may wait until End.
func (r *Round) AppendStored(sh *Shard, stored []byte, done Completion) error {
	r.use(sh.store)
	return sh.appendStored(stored, done, r) //path: write: a follower's, with its frame
}

// SetReplicatedEnd is Shard.SetReplicatedEnd, but the acknowledgements may wait until End.
func (r *Round) SetReplicatedEnd(sh *Shard, end int64) {
	r.use(sh.Current().store)
	sh = sh.lockCurrent()
	sh.setReplicatedEndLocked(&r.results, end)
	sh.mu.Unlock()
}

// use switches the round to a store. A round serves one store at a time, so it first ends what it has collected for another.
func (r *Round) use(s *Store) {
	if r.results.store != s {
		r.End()
		r.results.store = s
	}
}

// End starts the writes and calls the sinks. It does not block.
func (r *Round) End() {
	s := r.results.store
	if s == nil {
		return
	}

	if len(r.shards) > 0 {
		s.writerOf(r.shards[0]).enqueue(r.shards...)
		clear(r.shards)
		r.shards = r.shards[:0]
	}
	r.results.flush()
}
