package engine

import (
	"sync"
	"time"
)

// groupCommitter is a goroutine that fsyncs chunks before they are published, or before the high watermark passes them. One group commit
// covers all waiting chunks, while the writers continue with others.
//
// A shard always uses the same committer. There are few of them, because more committers mean smaller batches: on two CPUs with
// 100 partitions and flush.messages=1, one reached 6,600-11,900 requests/s and four 5,600-9,800 (millrace bench run P7).
//
// A round copies small chunks into the journal, whose one fsync serves all their shards, and fsyncs the segments of the others.
// Then the chunks are published, or all fail.
type groupCommitter struct {
	store   *Store
	deliver deliverer
	group   syncGroup
	journal *journalStream
	small   []*chunk // the chunks of this round that go into the journal
	wake    chan struct{}
	stop    chan struct{}

	mu    sync.Mutex
	queue []*chunk
	kept  int64    // the bytes of published chunks that the queue keeps for the journal
	spare []*chunk // swapped with queue, so that a round allocates nothing
}

func newGroupCommitter(s *Store) *groupCommitter {
	return &groupCommitter{
		store:   s,
		deliver: deliverer{store: s},
		journal: s.journal.newStream(),
		wake:    make(chan struct{}, 1),
		stop:    make(chan struct{}),
	}
}

func (sh *Shard) committer() *groupCommitter {
	committers := sh.store.committers
	return committers[sh.identity%uint32(len(committers))]
}

// enqueue queues a written chunk for the next group commit. A shard's unpublished chunks must arrive in log order.
func (y *groupCommitter) enqueue(c *chunk) {
	thresholds := &y.store.opts.Thresholds
	y.mu.Lock()
	if c.holds {
		// No request accounts for the memory of a published chunk, so it keeps its bytes only if the journal can take them.
		if c.bytes < min(thresholds.JournaledRoundMax-y.kept, thresholds.JournaledChunkMax) {
			y.kept += c.bytes
		} else {
			c.releaseBuffers()
		}
	}
	y.queue = append(y.queue, c)
	y.mu.Unlock()
	signal(y.wake)
}

func (y *groupCommitter) run() { runRounds(y.wake, y.stop, y.round) }

// round makes the queued chunks durable and publishes them, or fails them all. It returns false if there were none.
func (y *groupCommitter) round() bool {
	y.mu.Lock()
	chunks := y.queue
	y.queue = y.spare[:0]
	y.kept = 0
	y.mu.Unlock()

	y.spare = chunks
	if len(chunks) == 0 {
		return false
	}

	err := y.commit(chunks)
	synced := time.Now()
	for i, c := range chunks {
		switch {
		case c.holds:
			y.deliver.endHold(c, synced, err)
		case err != nil:
			y.deliver.fail(c, 0 /* from */, err)
		default:
			c.timing.noteSynced(synced)
			y.deliver.publish(c)
		}
		chunks[i] = nil
	}
	y.deliver.flush()
	return true
}

// commit makes the chunks durable that need it. It fails once any fsync has failed.
func (y *groupCommitter) commit(chunks []*chunk) error {
	y.group.reset()
	thresholds := &y.store.opts.Thresholds
	room := int64(0) // the bytes that this round may still put into the journal
	if y.journals(chunks) {
		room = thresholds.JournaledRoundMax
	}

	for _, c := range chunks {
		if !c.flushes {
			// The chunk is here only to stay in log order. An fsync for it would make the next chunk wait too, so that a busy
			// shard would never stop fsyncing.
			continue
		}

		journaled := c.bytes < min(room, thresholds.JournaledChunkMax) && c.journalable()
		if journaled {
			journaled = c.followsDurable() //rule: the journal continues a durable log; off: true
		}
		if journaled {
			y.small = append(y.small, c)
			room -= c.bytes
			// The end may be recorded early, since this round either makes the chunk durable or fails the store.
			c.parts[0].segment.journaledEnd = c.parts[0].end
		} else {
			y.group.add(c.shard)
		}
	}

	if len(y.small) > 0 {
		if err := y.journal.commit(y.small); err != nil {
			// Fall back to an fsync of each segment.
			for _, c := range y.small {
				y.group.add(c.shard)
			}
		}
		clear(y.small) //path: fsync: journal and segments in one round; if len(y.group.shards) > 0
		y.small = y.small[:0]
	}
	return y.group.sync(y.store) //path: fsync: segments; if len(y.group.shards) > 0 && len(chunks) > 0
}

// journals reports whether a round should use the journal: it has enough shards, or a recent one had.
func (y *groupCommitter) journals(chunks []*chunk) bool {
	shards := 1
	for i := 1; i < len(chunks); i++ {
		if chunks[i].shard != chunks[i-1].shard {
			shards++
		}
	}

	s := y.store
	return s.journal.usable() && (shards >= s.opts.JournalRoundMin || s.journal.bytes() > 0)
}

// journalable reports whether one journal entry can describe the chunk's write: it goes to one segment that was never rewritten, and
// does not mask a failed write, since an entry would lack the masking zeros. The chunk must still have its bytes.
func (c *chunk) journalable() bool {
	hasBytes := len(c.buffers) > 0 || len(c.borrowed) > 0
	return hasBytes && len(c.parts) == 1 && c.parts[0].segment.generation == 1 && !c.parts[0].masks
}

// followsDurable reports whether all of the log before the chunk is durable, including the segment's directory entry. Otherwise a
// replay would put the chunk behind a gap.
func (c *chunk) followsDurable() bool {
	sh := c.shard
	p := &c.parts[0]
	s := p.segment
	sh.mu.Lock()
	defer sh.mu.Unlock()

	for _, other := range sh.unsynced {
		if other.number < s.number {
			return false
		}
	}
	return s.dirEntrySynced.Load() && max(s.synced.Load(), s.journaledEnd) >= p.position
}
