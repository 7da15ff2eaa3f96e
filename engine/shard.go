package engine

import (
	"cmp"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"

	"millrace/engine/logstate"
	"millrace/engine/marks"
	"millrace/engine/model"
	"millrace/engine/producers"
	"millrace/engine/tailcache"
	"millrace/engine/txnindex"
)

// Invariants of a shard:
//
//   - logStart <= highWatermark <= logEnd <= next. The first three are atomic, so that event loops read them without the lock.
//   - The high watermark and the log end fall only in a truncation or a reset. Those run in the exclusive section, since no write may
//     be in flight while offsets are taken back.
//   - mu is never held over I/O, because event loops take it. Slow changes of the log hold maintain, which is taken first.

// State is a snapshot of a shard's watermarks: LogStart <= LastStable <= HighWatermark <= LogEnd.
type State struct {
	LogStart      int64
	HighWatermark int64
	LastStable    int64
	LogEnd        int64
	LeaderEpoch   int32
	Deleted       bool
	// Quarantined means that the shard's files are damaged or missing. It serves nothing, and the offsets are meaningless.
	Quarantined bool
}

// Shard is one partition's log. Submit, State, Watch and Unwatch may be called on event loops; the
// other methods may block.
type Shard struct {
	id       model.ShardID
	identity uint32
	store    *Store
	dir      string
	config   *atomic.Pointer[ShardConfig] // after a move, shared with the shard's successor

	logStart      atomic.Int64
	highWatermark atomic.Int64
	logEnd        atomic.Int64
	leaderEpoch   atomic.Int32 // the newest known epoch, used for fencing; it may have no records
	deleted       atomic.Bool
	quarantine    atomic.Pointer[quarantine]
	unrepairable  atomic.Pointer[unrepairable]
	damage        damageList
	suspicions    []suspicion  // guarded by the damageLocator's mu
	backlogEnd    atomic.Int64 // see ExpectBacklog
	backlogDate   atomic.Int64 // of the last append of the backlog, or 0
	gapsEnd       atomic.Int64 // end offset of the last gap segment
	watchers      watchers
	list          segmentSet
	reader        Reader
	consumerCache tailcache.Log
	followerCache tailcache.Log
	throughput    *Throughput
	flushWaits    atomic.Bool  // its flush.ms timer is running
	fileStale     atomic.Bool  // shard.json must be rewritten
	doubtedStart  int64        // a log start that recovery took from the first file, although segments may be missing before it
	journaled     atomic.Bool  // a journal file may name its segments
	occupied      atomic.Int32 // SubmitLong calls in progress
	truncations   atomic.Int64 // counts truncations and resets, which void all work that has read the log before
	revision      atomic.Int64 // see Revision
	compaction    compactionState
	compression   compressionState
	purged        marks.Purged
	undated       marks.Undated
	replayMark    replayMark
	movedTo       string // the data directory to which the index store says the shard was moved, or ""
	role

	// mu guards the fields below. It is never held over I/O.
	mu           sync.Mutex
	idle         *sync.Cond // signalled when writes finish or the exclusive section ends
	builder      model.Builder
	gather       *bundle // collects new appends until the writer takes it
	next         int64   // offset of the next append
	states       logstate.Set
	producers    producers.Table
	transactions txnindex.Index
	pending      []*bundle       // taken by the writer and not finished, oldest first
	syncing      int             // how many pending bundles wait for the groupCommitter
	queued       bool            // one of the parties in write_dispatch.go owns its write side
	queuedBytes  int64           // the size of gather when it was queued; that party may read it without mu
	throttled    bool            // its next write has waited at the dirtyThrottle
	loop         int             // the event loop of the last append, or noLoop
	exclusive    bool            // a truncation or a drop keeps appends out
	rollAsked    []chan struct{} // requests to seal the active segment; the writer closes each when done
	unsynced     []*segment      // segments with bytes that may not be durable, oldest first
	topicName    string

	replicatedEnd int64     // bounds the high watermark, see SetReplicatedEnd
	holds         []int64   // bound it too, each until an fsync; sorted
	committing    int       // how many published bundles wait for the groupCommitter
	waiting       []*Append // published but not acknowledged, by offset; bounded by the callers' requests in flight

	// maintain serialises retention, DeleteRecords, truncation, the drop and the replacement of segments by
	// compaction. It is held over I/O, never on an event loop and never together with mu over I/O.
	maintain   sync.Mutex
	checkpoint checkpointState

	// fileWriting is held while shard.json is replaced, since retention and checkpoints use the same temporary file.
	fileWriting sync.Mutex

	// The following fields belong to the writer, or to the holder of the exclusive section.
	active         *segment
	nextNumber     uint64
	dirMade        atomic.Bool // the directory exists
	dirEntrySynced atomic.Bool // the directory's entry in its parent is durable
	unflushed      int64       // records written since the last fsync

	fsyncedIn int64 // the last round in which the groupCommitter, which owns this field, has ruled out the journal
}

// ID returns the shard's id.
func (sh *Shard) ID() model.ShardID { return sh.id }

// Identity returns the value that seeds the checksums of the shard's appends.
func (sh *Shard) Identity() uint32 { return sh.identity }

// State reads the watermarks. It does not block or allocate.
func (sh *Shard) State() State {
	// Reading in this order keeps each value at or below the next, unless a truncation or reset intervenes.
	st := State{LogStart: sh.logStart.Load()}
	st.HighWatermark = sh.highWatermark.Load()
	st.LogStart = min(st.LogStart, st.HighWatermark)
	st.LastStable = max(min(sh.transactions.StableBound(), st.HighWatermark), st.LogStart)
	st.LogEnd = max(sh.logEnd.Load(), st.HighWatermark)
	st.LeaderEpoch = sh.leaderEpoch.Load()
	st.Deleted = sh.deleted.Load()
	st.Quarantined = sh.quarantine.Load() != nil
	return st
}

// Gone reports whether the shard was dropped or moved. It does not block or allocate.
func (sh *Shard) Gone() bool { return sh.deleted.Load() }

// SetConfig replaces the settings. c is shared and must not change afterwards; with nil the shard keeps all records.
func (sh *Shard) SetConfig(c *ShardConfig) {
	c = cmp.Or(c, &unconfigured)
	if old := sh.config.Swap(c); old != nil && old.CompressAfter != c.CompressAfter {
		signal(sh.store.compressor.wake)
	}
}

// Config returns the settings.
func (sh *Shard) Config() ShardConfig { return *sh.config.Load() }

// notify wakes the shard's watchers and observer after a change other than an append.
func (sh *Shard) notify() {
	d := deliverer{store: sh.store}
	d.advanced(sh)
	d.logMoved(sh)
	d.flush()
}

// NextOffset returns the log end including appends that are submitted but not yet written. It falls if their write fails.
func (sh *Shard) NextOffset() int64 {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.next
}

// Reader returns the reading side of the shard.
func (sh *Shard) Reader() *Reader { return &sh.reader }

// newShard makes an empty shard in memory.
func newShard(s *Store, id model.ShardID) *Shard {
	sh := &Shard{
		id:         id,
		identity:   id.Identity(),
		store:      s,
		dir:        filepath.Join(s.opts.Dir, id.String()),
		config:     new(atomic.Pointer[ShardConfig]),
		throughput: new(Throughput),
		loop:       noLoop,
	}

	sh.consumerCache.Init(s.opts.Cache)
	sh.followerCache.Init(s.opts.Cache)
	sh.idle = sync.NewCond(&sh.mu)
	sh.transactions.Init(s.index, id, s.opts.ArchiveBlock)
	sh.resetStates()

	sh.leaderEpoch.Store(-1)
	sh.list.reset()
	sh.reader.shard = sh
	sh.reader.list = &sh.list
	sh.nextNumber = 1
	sh.replicatedEnd = Unreplicated
	sh.tombstoneBound.Store(Unreplicated)
	sh.SetConfig(nil)
	return sh
}

// perShardLevel returns the level of routine log lines about a shard. Only a topic's first partitions log at info, because the
// rest would drown out warnings.
func perShardLevel(id model.ShardID) slog.Level {
	if id.Partition < 4 {
		return slog.LevelInfo
	}
	return slog.LevelDebug
}

// HasFiles reports whether the shard has a directory.
func (sh *Shard) HasFiles() bool { return sh.dirMade.Load() }

// HasLog reports whether the data directory holds anything of the shard. After a Reset, that is only the offset at which its
// empty log begins. A quarantined shard without files has lost its directory, so its offset does not count.
func (sh *Shard) HasLog() bool {
	return sh.HasFiles() || (sh.logStart.Load() > 0 && sh.quarantine.Load() == nil)
}

// Store returns the store that the shard is in.
func (sh *Shard) Store() *Store { return sh.store }

// topic returns the name of the shard's topic, for messages.
func (sh *Shard) topic() string {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.topicName
}

// beginExclusive begins the shard's exclusive section: it refuses new appends and waits for those in progress. endExclusive ends it. It
// first waits for any other holder, and fails only if the shard is already deleted.
func (sh *Shard) beginExclusive() error {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.deleted.Load() {
		return ErrShardDeleted
	}

	for sh.exclusive {
		sh.idle.Wait()
	}
	sh.exclusive = true

	for sh.busyLocked() {
		sh.idle.Wait()
	}
	return nil
}

func (sh *Shard) endExclusive() {
	sh.mu.Lock()
	sh.exclusive = false
	sh.idle.Broadcast()
	sh.mu.Unlock()
}
