package producers

import "slices"

// evictionStep limits how many states are evicted per lock acquisition, since appends wait for the lock.
const evictionStep = 256

// Join lets the budget evict from a store's shards.
func (b *Budget) Join(d *Directory) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dirs = append(b.dirs, d)
}

// Leave ends Join, and no longer counts the store's states.
func (b *Budget) Leave(d *Directory) {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.dirs = slices.DeleteFunc(b.dirs, func(other *Directory) bool { return other == d })
	for _, sh := range d.opts.Shards() {
		sh.Shrink(func(l *Table) int {
			l.SetBudget(nil)
			return 0
		})
	}
}

// evictable is what a pass of eviction knows of a shard.
type evictable struct {
	shard Shard
	idle  int64 // how long its first evictable state has been idle, in milliseconds; -1 if it has none
	bytes int64
}

// MakeRoom runs a pass of eviction if one is needed. The caller must hold no shard's lock.
func (b *Budget) MakeRoom(now int64) {
	b.pass(now, b.share(), follows)
}

func follows(sh Shard) bool { return !sh.Leads() }

// MakeRoomForReplay must precede each append of a producer that recovery replays, because no evictor may be running yet, and a pass
// of eviction does not reach the shards that are being recovered.
//
// A replay makes old states look recent, so states are evicted from the largest table, which may be this one. Each table keeps an even
// share, so tables that are replayed together may exceed the budget until a pass can reach them.
func (l *Table) MakeRoomForReplay(now int64) {
	b := l.dir.opts.Budget
	t := &l.stateSet
	evenShare := func() int64 { return b.percent(producersTrimmed) / max(b.tables.Load(), 1) }
	if b.passDue() {
		b.pass(now, max(t.bytes, evenShare()), follows)
	}

	for range 2 { // The append adds one state at most, so two evictions shrink the table.
		if t.budget != nil && b.reached(producersTrimmed) && t.bytes > max(b.largest.Load(), evenShare()) {
			if p := t.nextIdle(t.head, now, 0 /* idleMin */); p != nil {
				t.evict(p, now)
			}
		}
	}
}

// EndRecovery ends a store's recovery. A replay makes old states look recent, and shards that are loaded after it may exceed the budget.
// No shard serves clients yet, so all are trimmed like followers.
func (b *Budget) EndRecovery(now int64) {
	if b.reached(producersExceeded) {
		b.pass(now, b.share(), func(Shard) bool { return true })
	}
	if b.reached(producersEvicting) || b.Metrics.EvictedInUse.Load() > 0 { // The evictor also logs what the start has evicted.
		b.wakeEvictor()
	}
}

// pass evicts idle states and, if that is not enough, states in use from the shards that follow and have more than floor bytes.
func (b *Budget) pass(now, floor int64, follows func(Shard) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.reached(producersEvicting) {
		var list []evictable
		for _, d := range b.dirs {
			for _, sh := range d.opts.Shards() {
				x := evictable{shard: sh}
				x.measure(now, b.idleMin)
				if x.bytes > 0 {
					list = append(list, x)
				}
			}
		}

		b.evictIdle(list, now)
		if b.reached(producersFull) {
			b.trimFollowers(list, now, floor, follows)
		}
		b.largest.Store(largestOf(list))
	}

	// A pass visits every shard, so one that has found too little is not repeated for each new state.
	b.passAt.Store(max(b.percent(producersEvicting), b.Metrics.Bytes.Load()+b.percent(1)))
}

// evictIdle evicts the states that have been idle longest. Each round takes those within an eighth of the longest time, which costs
// far fewer locks than an exact order across shards.
func (b *Budget) evictIdle(list []evictable, now int64) {
	for b.reached(producersKept) {
		longest := int64(-1)
		for _, x := range list {
			longest = max(longest, x.idle)
		}
		if longest < 0 {
			return
		}

		idle := max(longest-longest/8, b.idleMin)
		for i := range list {
			if x := &list[i]; x.idle >= idle {
				x.evict(now, b.idleMin, func(*stateSet) bool { return x.idle >= idle && b.reached(producersKept) })
			}
		}
	}
}

// trimFollowers evicts states that are in use, from the followers that have the most. A follower that catches up sees the
// producers of hours within seconds, and must not displace those of other partitions.
func (b *Budget) trimFollowers(list []evictable, now, floor int64, follows func(Shard) bool) {
	for level := largestOf(list); level > floor && b.reached(producersTrimmed); {
		level = max(level*7/8, floor)
		for i := range list {
			if x := &list[i]; x.bytes > level && follows(x.shard) {
				x.evict(now, 0, func(t *stateSet) bool { return t.bytes > level && b.reached(producersTrimmed) && follows(x.shard) })
			}
		}
	}
}

func largestOf(list []evictable) (bytes int64) {
	for _, x := range list {
		bytes = max(bytes, x.bytes)
	}
	return bytes
}

// measure sets x.idle and x.bytes without evicting anything.
func (x *evictable) measure(now, idleMin int64) {
	x.evict(now, idleMin, func(*stateSet) bool { return false })
}

// evict evicts states that have been idle for idleMin, in order, for as long as more returns true. It keeps x up to date.
func (x *evictable) evict(now, idleMin int64, more func(*stateSet) bool) {
	// The shard's lock is released between steps. A step that evicts less than its limit was the last.
	for n := evictionStep; n == evictionStep; {
		x.shard.Shrink(func(l *Table) int {
			t := &l.stateSet
			x.idle = -1
			n = 0

			for p := t.head; t.budget != nil && n < evictionStep; n++ {
				p = t.nextIdle(p, now, idleMin)
				if p == nil {
					x.idle = -1
					break
				}
				x.idle = p.idleFor(now)
				if !more(t) {
					break
				}

				next := p.next
				t.evict(p, now)
				p = next
			}
			x.bytes = t.bytes
			return n
		})
	}
}

// idleFor returns the milliseconds since the producer's last append or retry. After the clock was set back, a time in the future
// must not keep the state in use until the clock gets there.
func (p *state) idleFor(now int64) int64 {
	return distance(now, p.seen+int64(p.retriedAfter)*1000)
}

func distance(a, b int64) int64 { return max(a-b, b-a) }

// nextIdle returns the first state from p on that has been idle for idleMin and has no open transaction, or nil.
func (t *stateSet) nextIdle(p *state, now, idleMin int64) *state {
	for ; p != nil && distance(now, p.seen) >= idleMin; p = p.next {
		if p.idleFor(now) >= idleMin && !t.pinned(p) {
			return p
		}
	}
	return nil
}

// makeWay precedes the addition of a state. It evicts an idle one if the table is at its own limit, and any if the budget is
// exceeded by an append for which nobody has made room. It evicts one state at most, and none with an open transaction, so the table
// may still grow beyond either limit.
func (t *stateSet) makeWay(now int64, hasRoom bool) {
	b := t.budget
	overBudget := b != nil && !hasRoom && b.reached(producersExceeded) && t.bytes > b.share()
	atLimit := t.max != 0 && len(t.byID) >= t.max
	if !overBudget && !atLimit {
		return
	}

	var idleMin int64
	if !overBudget && b != nil {
		idleMin = b.idleMin
	}

	if p := t.nextIdle(t.head, now, idleMin); p != nil {
		t.evict(p, now)
	}
}

// evict drops a state before it has expired, and counts that.
func (t *stateSet) evict(p *state, now int64) {
	t.evictedBelow = max(t.evictedBelow, p.id+1)
	t.drop(p)

	if b := t.budget; b != nil {
		t.storeEvicted.Add(1)
		b.Metrics.Evicted.Add(1)
		if p.idleFor(now) < b.idleMin {
			b.Metrics.EvictedInUse.Add(1)
		}
	}
}
