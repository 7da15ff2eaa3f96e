package engine

import (
	"sync"
	"time"

	"millrace/engine/journal"
)

const (
	// A bundle is small below the part 1/smallDivisor of Thresholds.JournaledBundleMax, where a second write costs less than an fsync.
	smallDivisor = 4
	// restPoll is how often a committer that rests checks whether it still has a reason to.
	restPoll = time.Millisecond
)

// groupCommitter is a goroutine that fsyncs bundles before they are published, or before the high watermark passes them. One group commit
// covers all waiting bundles, while the writers continue with others.
//
// A shard always uses the same committer. There are few of them, because more committers mean smaller batches: on two CPUs with
// 100 partitions and flush.messages=1, one reached 6,600-11,900 requests/s and four 5,600-9,800 (millrace bench run P7).
//
// A round copies the shards that have little to make durable into the journal, whose one fsync serves them all, and fsyncs the segments
// of the others. Then the bundles are published, or all fail.
type groupCommitter struct {
	store   *Store
	deliver deliverer
	group   syncGroup
	journal *journal.Stream[segmentReach]
	small   []*bundle // the bundles of this round that go into the journal
	wake    chan struct{}
	stop    chan struct{}

	rounds int64

	mu    sync.Mutex
	queue []*bundle
	kept  int64     // the bytes of published bundles that the queue keeps for the journal
	spare []*bundle // swapped with queue, so that a round allocates nothing
}

func newGroupCommitter(s *Store) *groupCommitter {
	return &groupCommitter{
		store:   s,
		deliver: deliverer{store: s},
		journal: s.journal.files.NewStream(),
		wake:    make(chan struct{}, 1),
		stop:    make(chan struct{}),
	}
}

func (sh *Shard) committer() *groupCommitter {
	committers := sh.store.committers
	return committers[sh.identity%uint32(len(committers))]
}

// enqueue queues a written bundle for the next group commit. A shard's unpublished bundles must arrive in log order.
func (y *groupCommitter) enqueue(c *bundle) {
	thresholds := &y.store.opts.Thresholds
	y.mu.Lock()
	if c.holds {
		// No request accounts for the memory of a published bundle, so it keeps its bytes only if the journal can take them.
		if c.bytes < min(thresholds.JournaledRoundMax-y.kept, thresholds.JournaledBundleMax) {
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

// round makes the queued bundles durable and publishes them, or fails them all. It returns false if there were none.
func (y *groupCommitter) round() bool {
	y.mu.Lock()
	bundles := y.queue
	y.queue = y.spare[:0]
	y.kept = 0
	y.mu.Unlock()

	y.spare = bundles
	if len(bundles) == 0 {
		return false
	}

	began, saturated := y.store.io.BeginCommit()
	y.group.dataFirst = saturated
	err := y.commit(bundles)
	restMax := y.store.io.EndCommit(began)

	synced := time.Now()
	for i, c := range bundles {
		switch {
		case c.holds:
			y.deliver.endHold(c, synced, err)
		case err != nil:
			y.deliver.fail(c, 0 /* from */, err)
		default:
			c.timing.noteSynced(synced)
			y.deliver.publish(c)
		}
		bundles[i] = nil
	}
	y.deliver.flush()
	y.rest(restMax)
	return true
}

// rest delays the next round while background work uses the disk.
func (y *groupCommitter) rest(restMax time.Duration) {
	if restMax == 0 {
		return
	}

	end := time.Now().Add(restMax)
	for time.Now().Before(end) && !stopped(y.stop) && y.store.io.BackgroundBusy() {
		time.Sleep(restPoll)
	}
}

// commit makes the bundles durable that need it. It fails once any fsync has failed.
func (y *groupCommitter) commit(bundles []*bundle) error {
	y.group.reset()
	y.divide(bundles)

	if len(y.small) > 0 {
		if err := y.store.journal.commit(y.journal, y.small); err != nil {
			// Fall back to an fsync of each segment.
			for _, c := range y.small {
				y.group.add(c.shard)
			}
		}
		clear(y.small) //path: fsync: journal and segments in one round; if len(y.group.shards) > 0
		y.small = y.small[:0]
	}
	return y.group.sync(y.store) //path: fsync: segments; if len(y.group.shards) > 0 && len(bundles) > 0
}

// divide puts each bundle that needs an fsync into y.small, or its shard into y.group. A shard goes one way with all its bundles, so that
// the journal takes nothing that the same round writes to a segment. When the disk falls behind, the rounds grow, and with them the part
// of the bytes that is written only once.
func (y *groupCommitter) divide(bundles []*bundle) {
	room := y.store.opts.Thresholds.JournaledRoundMax // the bytes that this round may still put into the journal
	entryMax := y.entryMax(bundles)

	y.rounds++
	for _, c := range bundles {
		if c.flushes && !c.journalable(entryMax) {
			c.shard.fsyncedIn = y.rounds
		}
	}

	for _, c := range bundles {
		if !c.flushes {
			// The bundle is here only to stay in log order. An fsync for it would make the next bundle wait too, so that a busy
			// shard would never stop fsyncing.
			continue
		}

		if c.shard.fsyncedIn == y.rounds || c.journalBytes() >= room || !c.readLead() {
			y.group.add(c.shard)
			continue
		}
		y.small = append(y.small, c)
		room -= c.journalBytes()

		// The end may be recorded early, since this round either makes the bundle durable or fails the store.
		p := &c.parts[0]
		p.segment.journaledEnd = max(p.segment.journaledEnd, p.end)
	}
}

// entryMax returns the size from which a round does not journal a bundle. Those that are not small go along only if they have fewer
// bytes than the small ones, which then need not wait for the fsync of a segment.
func (y *groupCommitter) entryMax(bundles []*bundle) int64 {
	if !y.journals(bundles) {
		return 0
	}

	most := y.store.opts.Thresholds.JournaledBundleMax
	var small, others int64
	for _, c := range bundles {
		if !c.flushes || len(c.parts) != 1 {
			continue
		}
		if bytes := c.journalBytes(); bytes < most/smallDivisor {
			small += bytes
		} else {
			others += bytes
		}
	}

	if others > small {
		return most / smallDivisor
	}
	return most
}

// journals reports whether a round should use the journal: it has enough shards, or a recent one had.
func (y *groupCommitter) journals(bundles []*bundle) bool {
	shards := 1
	for i := 1; i < len(bundles); i++ {
		if bundles[i].shard != bundles[i-1].shard {
			shards++
		}
	}

	s := y.store
	return s.journal.usable() && (shards >= s.opts.JournalRoundMin || s.journal.files.Bytes() > 0)
}
