package engine

// deliverer collects completed appends and changed shards, and calls each loop's Sink once per batch. It belongs to one
// goroutine. Collecting is allowed under Shard.mu, flush is not.
type deliverer struct {
	store     *Store
	done      []*Append
	moved     []*Shard // shards whose watermarks moved
	observers []Observer
	stored    []storedResult

	// Scratch space of flush.
	loops   []loopBatch // indexed by loop
	touched []int       // the loops whose batch is not empty
}

// storedResult is the outcome of one AppendStored.
type storedResult struct {
	done Completion
	err  error
}

// loopBatch holds the arguments of one call of a loop's Sink.
type loopBatch struct {
	head, tail *Append
	advanced   []*Shard
}

// complete fills in an append's result and queues it for its loop.
func (d *deliverer) complete(sh *Shard, a *Append, err error) {
	if err == nil && sh.damage.any.Load() {
		err = sh.checkIntact(a)
	}

	a.Err = err
	a.LogStartOffset = sh.logStart.Load()
	a.LeaderEpoch = sh.leaderEpoch.Load()
	d.done = append(d.done, a)
}

// advanced notes that a shard's watermarks moved.
func (d *deliverer) advanced(sh *Shard) {
	if len(d.moved) == 0 || d.moved[len(d.moved)-1] != sh {
		d.moved = append(d.moved, sh)
	}
}

// absorb takes over what other has collected.
func (d *deliverer) absorb(other *deliverer) {
	d.done, other.done = moveAll(d.done, other.done)
	d.moved, other.moved = moveAll(d.moved, other.moved)
	d.observers, other.observers = moveAll(d.observers, other.observers)
	d.stored, other.stored = moveAll(d.stored, other.stored)
}

// logMoved queues a notification for the shard's observer.
func (d *deliverer) logMoved(sh *Shard) {
	if o := sh.observer.Load(); o != nil {
		d.observers = append(d.observers, *o)
	}
}

// recycle returns a bundle to the pool and queues the completions of the AppendStored calls whose bytes it borrowed.
func (d *deliverer) recycle(c *bundle, err error) {
	for _, b := range c.borrowed {
		d.stored = append(d.stored, storedResult{done: b.done, err: err})
	}
	d.store.bundles.put(c)
}

// flush delivers the collected results to the observers, completions and sinks.
func (d *deliverer) flush() {
	for _, o := range d.observers {
		o.LogMoved()
	}
	for _, r := range d.stored {
		r.done.Stored(r.err)
	}
	clear(d.observers)
	clear(d.stored)
	d.observers = d.observers[:0]
	d.stored = d.stored[:0]

	noteReplicated(d.done)
	d.sortByLoop()

	loops := d.store.loopList()
	for _, i := range d.touched {
		b := &d.loops[i]
		if i < len(loops) && loops[i].sink != nil {
			loops[i].sink.Complete(b.head, b.advanced) //path: wake: a loop is told
		}
		clear(b.advanced)
		*b = loopBatch{advanced: b.advanced[:0]}
	}
	d.touched = d.touched[:0]
}

// sortByLoop moves done and moved into the batches of the loops that they concern.
func (d *deliverer) sortByLoop() {
	for _, a := range d.done {
		b := d.batchOf(a.Loop)
		a.Next = nil
		if b.tail == nil {
			b.head = a
		} else {
			b.tail.Next = a
		}
		b.tail = a
	}

	for _, sh := range d.moved {
		for loop := range sh.watchers.all {
			b := d.batchOf(loop)
			b.advanced = append(b.advanced, sh)
		}
	}

	clear(d.done)
	clear(d.moved)
	d.done = d.done[:0]
	d.moved = d.moved[:0]
}

// batchOf returns a loop's batch, to which the caller must add something.
func (d *deliverer) batchOf(loop int) *loopBatch {
	for loop >= len(d.loops) {
		d.loops = append(d.loops, loopBatch{})
	}

	b := &d.loops[loop]
	if b.head == nil && len(b.advanced) == 0 {
		d.touched = append(d.touched, loop)
	}
	return b
}

// publish adds a bundle's written appends to the log, acknowledges those that need no replication, and recycles the bundle, or
// hands it to the groupCommitter if the high watermark waits for its fsync. The acknowledgements go out with the next flush.
func (d *deliverer) publish(c *bundle) {
	sh := c.shard
	metrics := d.store.metrics

	var records, bytes, appends int64
	var submitted intake
	for i := range c.parts {
		p := &c.parts[i]
		position := p.position
		for j := p.from; j < p.to; j++ {
			e := &c.entries[j]
			if e.length != 0 {
				p.segment.noteAppend(e, c.bytesOf(e), position)
				position += int64(e.length)
				records += int64(e.records)
				bytes += int64(e.length)
				appends++
				submitted.add(e)
			}
		}
	}

	sh.cacheForFollowers(c)
	advanced := sh.publishParts(d, c)
	if advanced {
		d.advanced(sh)
	}

	// publishParts has taken out the appends that wait for the high watermark.
	for i := range c.entries[:c.good] {
		if a := c.entries[i].append; a != nil {
			a.Timing = c.timing
			d.complete(sh, a, nil)
			c.entries[i].append = nil
		}
	}

	if appends > 0 {
		metrics.Appends.Add(appends)
		metrics.Records.Add(records)
		metrics.AppendBytes.Add(bytes)
		metrics.GatheredBytes.Add(-bytes)
		submitted.count(sh)
		sh.noteChanged(bytes)
		d.logMoved(sh)
	}
	if c.holds {
		sh.committer().enqueue(c)
		return
	}
	d.recycle(c, c.err)
}

// publishParts moves the log end over a bundle's written entries, and reports whether the high watermark moved too. A new segment enters
// the list here, which seals the one before. Appends that must wait for replication move to sh.waiting, and the bundle is no longer
// pending.
func (sh *Shard) publishParts(d *deliverer, c *bundle) (advanced bool) {
	sh.mu.Lock()
	defer sh.mu.Unlock()

	logEnd := sh.logEnd.Load()
	for i := range c.parts {
		p := &c.parts[i]
		s := p.segment
		sh.list.enlist(s)
		logEnd = c.nextAfter(p)
		s.published.Store(p.end)
		s.next.Store(logEnd)
	}

	sh.states.Confirm(logEnd)
	sh.logEnd.Store(logEnd)
	if c.promised && !c.flushes && sh.flushesAlone() { //rule: a lone replica fsyncs before it acknowledges; off: false
		sh.beginHoldLocked(c)
	}
	advanced = sh.raiseHighWatermarkLocked(d)
	sh.holdLocked(c)
	if len(sh.holds) > 0 && sh.store.Failed() != nil { // The fsync that they would wait for may have failed already.
		sh.failWaitingLocked(d, sh.store.Failed(), nil)
	}
	sh.finishLocked(c)
	return advanced
}

// fail undoes and fails c.entries[from:] and all appends gathered since, whose offsets depended on them. If from is 0, it also
// recycles c.
func (d *deliverer) fail(c *bundle, from int, err error) {
	sh := c.shard
	sh.mu.Lock()
	later := sh.gather
	sh.gather = nil
	refused := c.entries[from:]
	c.entries = c.entries[:from]

	sh.next = min(sh.next, refused[0].at) // an earlier bundle may have failed already
	sh.states.Undo(sh.next)
	sh.openRetryWindow() //rule: a failed write opens the retry window
	sh.invalidateCaches()
	sh.epochStart.Store(min(sh.epochStart.Load(), sh.next))
	if from == 0 {
		sh.finishLocked(c)
	}
	sh.signalLocked()
	sh.mu.Unlock()

	d.refuse(sh, refused, err)
	if from == 0 {
		d.recycle(c, err)
	}
	if later != nil {
		d.refuse(sh, later.entries, err)
		d.recycle(later, err)
	}
}

// refuse completes with err the appends of entries that were not stored.
func (d *deliverer) refuse(sh *Shard, entries []entry, err error) {
	bytes := int64(0)
	for i := range entries {
		e := &entries[i]
		bytes += int64(e.length)
		if a := e.append; a != nil {
			a.BaseOffset, a.LastOffset = -1, -1
			a.MaxTimestamp = -1
			d.complete(sh, a, err)
		}
	}

	d.store.metrics.AppendErrors.Add(int64(len(entries)))
	d.store.metrics.GatheredBytes.Add(-bytes)
	clear(entries)
}
