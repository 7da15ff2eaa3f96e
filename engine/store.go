package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"millrace/diskio"
	"millrace/engine/diskdelay"
	"millrace/engine/evidence"
	"millrace/engine/freespace"
	"millrace/engine/indexstore"
	"millrace/engine/iosched/gate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/producers"
	"millrace/engine/readahead"
	"millrace/engine/rewrite/worker"
	"millrace/engine/setaside"
	"millrace/engine/writable"
	"millrace/internal/combine"
	"millrace/internal/logs"
	"millrace/perf"
)

// Invariants of a store:
//
//   - The clean-stop mark is removed before the first append or truncation and set after the last checkpoint, because a start that
//     finds it skips the recovery scan.
//   - A failed write of appends, or a failed fsync of a segment, stops all writes until a restart, since it is unknown which bytes
//     reached the disk. A write that meets a temporary shortage, such as a full disk, only refuses appends while that lasts
//     (store_failure.go).
//   - A shard found on disk is an orphan until EnsureShard claims it. Only the cluster state can say whether it may be deleted.
//   - A move between stores leaves a complete copy in at least one of them at every step, so that a crash loses nothing.

// Store manages one data directory: its shards, its index store, and the goroutines that write, fsync and clean up.
type Store struct {
	opts    Options
	clock   perf.SteadyClock // filters jumps out of opts.Now
	fs      diskio.FS
	pool    *perf.Pool
	log     *slog.Logger
	metrics *Metrics
	upkeep  atomic.Pointer[Upkeep]

	lock      io.Closer
	place     diskio.Place // device and inode of the directory
	index     *indexstore.Store
	handles   handleCache
	readAhead readahead.Pool
	bundles   bundlePool
	loops     atomic.Pointer[[]loopEntry]
	evidence  *evidence.Keeper
	findings  recoveryFindings
	clean     bool // the previous run stopped cleanly, or the directory is new
	offline   bool // see OpenOffline

	writers        []*writer
	writersStop    chan struct{}
	stalledWriters atomic.Int64 // goroutines stuck in a write, whose writer has continued on a new goroutine
	ringBytesMin   int64
	opener         *opener
	committers     []*groupCommitter
	syncEnded      *sync.Cond // signalled when a batch of fsyncs ends; its lock guards segment.syncs
	flushTimer     *flushTimer
	fileReaper     *fileReaper
	indexer        *indexer
	io             *gate.Gate
	preallocator   *preallocator
	writeback      *writeback
	throttle       dirtyThrottle
	jobsStop       chan struct{}
	checkpointer   *checkpointer
	expirer        *expirer
	sizeLimiter    *sizeLimiter
	evictor        *producerEvictor
	workerDir      worker.Directory
	compaction     *compactionScheduler
	compressor     *compressor
	space          *freespace.Monitor
	locator        *damageLocator
	scrubber       *scrubber
	replayer       *replayer
	setAside       *setaside.Set
	progress       recoveryProgress
	coldReads      diskdelay.Reads
	stall          stallFlags
	refusals       writable.Refusals
	deliverers     sync.Pool      // for callers without a deliverer of their own
	tasks          sync.WaitGroup // the goroutines that write
	helpers        sync.WaitGroup // all other goroutines

	producers *producers.Directory

	journal *journalSet
	// firstNumber is the lowest segment number for a new shard. It keeps the journal entries of a dropped shard from fitting
	// the segments of a later one with the same id. It changes under catalogue.
	firstNumber atomic.Uint64

	appendWarnings logs.Limiter
	openWarnings   logs.Limiter
	damageWarnings logs.Limiter

	failed  atomic.Pointer[error] // set once a write or fsync has failed permanently
	refused atomic.Pointer[error] // set while the last segment write failed for a temporary shortage
	closing atomic.Bool
	// stopping is set by GiveUp. Long-running work is then left to the next start.
	stopping atomic.Bool
	// cleanMark means that the clean-stop mark is on disk. It must be removed before anything is written.
	cleanMark        atomic.Bool
	markMu           sync.Mutex
	tailLost         atomic.Bool // a shard ends earlier than its last checkpoint says
	syncFailedBefore bool        // an fsync failed in the previous run; see noteSyncFailed

	// catalogue is held while committing a change to a shard's segment list, so that no checkpoint restores what a truncation
	// or deletion removed.
	catalogue sync.Mutex
	// scanRoom keeps the chunks that the scans of recovery decode at once within the size of the cache, which is still empty then.
	scanRoom *semaphore.Weighted

	// Concurrent deletions share their checkpoint, and concurrent edits their commit, since each fsync takes long on a saturated disk.
	deletionCheckpoints combine.Group[*Shard]
	editCommits         combine.Group[shardEdit]

	mu           sync.RWMutex
	shards       map[model.ShardID]*Shard
	orphans      map[model.ShardID]*Shard // found on disk, not ensured
	leftoverDirs map[model.ShardID]bool   // dropped, but the directory is still in place
	unrecorded   []*Shard                 // created with ShardSpec.Record since the last SyncRecords
}

// loopEntry holds the sink and the ring writer of one event loop.
type loopEntry struct {
	sink Sink
	ring *ringWriter
}

// cpusPerHelper is how many CPUs share a goroutine for group commit, and one for preallocation. These mostly
// wait for the disk, and a second committer on a small host only splits the batches.
const cpusPerHelper = 4

// Open opens the data directory, which no other process may have open, and recovers every shard found in
// it. It logs progress of long work. Stores that share a producers.Budget wait for each other, so they must be opened concurrently.
func Open(ctx context.Context, o Options) (*Store, error) {
	o.EnsureDefaults()
	endCensus := sync.OnceValue(o.Producers.EndCensus)
	defer endCensus() // The other stores wait for this one, even if it fails.
	if err := o.Validate(); err != nil {
		return nil, fmt.Errorf("options of the shard store: %w", err)
	}

	start := time.Now()
	if err := diskio.MakeDir(o.FS, o.Dir); err != nil {
		return nil, fmt.Errorf("make data directory %s: %w", o.Dir, err)
	}
	lock, err := o.FS.Lock(filepath.Join(o.Dir, ondisk.LockName))
	if err != nil {
		if errors.Is(err, diskio.ErrLocked) {
			return nil, fmt.Errorf("data directory %s is in use: %w", o.Dir, err)
		}
		return nil, fmt.Errorf("lock data directory %s: %w", o.Dir, err)
	}

	s := newStore(o, lock)
	o.Producers.Join(s.producers)
	s.ringBytesMin = o.FS.RingBytesMin()
	s.place, err = o.FS.Place(o.Dir)
	if err == nil {
		err = s.recover(ctx, endCensus)
	}
	if err != nil {
		o.Producers.Leave(s.producers)
		s.handles.closeAll()
		if s.index != nil {
			s.index.Close()
		}
		lock.Close()
		return nil, err
	}

	s.space.Check()
	s.metrics.RecoveryNanos.Store(int64(time.Since(start)))
	o.Producers.EndRecovery(s.nowMillis())
	s.start()
	return s, nil
}

// OpenOffline returns a placeholder store for a data directory that cannot be opened. It has no files and no goroutines. All
// operations, including those on its ensured shards, fail with ErrStorage and the cause.
func OpenOffline(o Options, cause error) *Store {
	o.EnsureDefaults()
	s := newStore(o, nil)
	s.offline = true
	s.clean = true // The real state is read from the disk once the directory can be opened.
	s.fail(cause)
	return s
}

// newStore builds a store in memory. It touches no file and starts no goroutine. lock is the directory's lock, or nil for a store
// without files.
func newStore(o Options, lock io.Closer) *Store {
	s := &Store{
		opts:      o,
		fs:        o.FS,
		pool:      o.Pool,
		log:       o.Logger,
		metrics:   new(Metrics),
		lock:      lock,
		scanRoom:  semaphore.NewWeighted(o.Chunks.limit),
		shards:    make(map[model.ShardID]*Shard),
		orphans:   make(map[model.ShardID]*Shard),
		syncEnded: sync.NewCond(new(sync.Mutex)),
	}
	s.evidence = evidence.New(evidence.Options{FS: s.fs, Dir: o.Dir, BootID: o.BootID, Logger: s.log, Fail: s.fail, Failed: s.Failed})
	s.leftoverDirs = make(map[model.ShardID]bool)
	s.deliverers.New = func() any { return &deliverer{store: s} }
	s.upkeep.Store(&o.Upkeep)
	s.SetSinks(o.Sinks)

	s.handles.store = s
	s.handles.max = o.OpenSegmentsMax
	s.handles.mappingsMax = int64(o.MappingsMax)

	s.writersStop = make(chan struct{})
	s.jobsStop = make(chan struct{})
	s.journal = newJournalSet(s)
	s.opener = newOpener(s)
	for i := range o.Writers {
		s.writers = append(s.writers, newWriter(s, i))
	}
	for range max(1, o.Writers/cpusPerHelper) {
		s.committers = append(s.committers, newGroupCommitter(s))
	}
	s.flushTimer = newFlushTimer(s)
	s.fileReaper = newFileReaper(s)
	s.indexer = newIndexer(s)

	meters := gate.Meters{Appended: &s.metrics.AppendBytes, Speed: &s.metrics.DiskSpeed, WaitNanos: &s.metrics.DiskWaitNanos}
	s.io = gate.New(o.Thresholds.DiskPieceMin, o.Thresholds.DiskPieceMax, meters)
	s.preallocator = newPreallocator(s.jobsStop)
	s.writeback = newWriteback(s)
	s.throttle.store = s

	s.checkpointer = newCheckpointer(s)
	s.expirer = newExpirer(s)
	s.workerDir = worker.Directory{FS: s.fs, Lock: lock, Log: s.log, Command: o.CompactCommand}
	s.compaction = newCompactionScheduler(s)
	s.compressor = newCompressor(s)
	s.sizeLimiter = newSizeLimiter(s)
	s.space = newSpaceMonitor(s)
	s.locator = newDamageLocator()
	s.scrubber = newScrubber(s)
	s.evictor = &producerEvictor{store: s, stop: make(chan struct{})}
	s.replayer = newReplayer(s)

	s.producers = newProducerDirectory(s)
	s.setAside = setaside.New(setaside.Options{
		FS:        s.fs,
		Logger:    s.log,
		LogLevel:  perShardLevel,
		NewReader: func() setaside.Reader { return &backgroundIO{store: s} },
		Added:     func() { signal(s.locator.found) },
	})
	return s
}

// start runs the goroutines.
func (s *Store) start() {
	for range s.committers {
		s.helpers.Go(s.preallocator.run)
	}
	for range writebackWorkers {
		s.helpers.Go(s.writeback.run)
	}
	s.helpers.Go(func() { s.space.Run(s.jobsStop) })
	for _, task := range s.backgroundTasks() {
		s.helpers.Go(task.run)
	}
}

// backgroundTask is a goroutine that runs until stop is closed.
type backgroundTask struct {
	run  func()
	stop chan struct{}
}

// backgroundTasks lists the store's goroutines, except the writers, which must stop first, and those of preallocation,
// writeback and the free space, which jobsStop stops.
func (s *Store) backgroundTasks() []backgroundTask {
	tasks := []backgroundTask{
		{run: s.flushTimer.run, stop: s.flushTimer.stop},
		{run: s.journal.run, stop: s.journal.stop},
		{run: s.fileReaper.run, stop: s.fileReaper.stop},
		{run: s.indexer.run, stop: s.indexer.stop},
		{run: s.checkpointer.run, stop: s.checkpointer.stop},
		{run: s.expirer.run, stop: s.expirer.stop},
		{run: s.sizeLimiter.run, stop: s.sizeLimiter.stop},
		{run: s.evictor.run, stop: s.evictor.stop},
		{run: s.compaction.run, stop: s.compaction.stop},
		{run: s.compressor.run, stop: s.compressor.stop},
		{run: s.locator.run, stop: s.locator.stop},
		{run: s.scrubber.run, stop: s.scrubber.stop},
		{run: s.replayer.run, stop: s.replayer.stop},
	}
	for _, c := range s.committers {
		tasks = append(tasks, backgroundTask{run: c.run, stop: c.stop})
	}
	return tasks
}

// Clean reports whether the last stop was clean and no log has lost its tail since. If not, the caller must raise the leader
// epochs before making shards leaders, because consumers may have read lost records whose offsets will be reused.
func (s *Store) Clean() bool { return s.clean && !s.tailLost.Load() }

// Offline reports whether the directory could not be opened.
func (s *Store) Offline() bool { return s.offline }

// Dir returns the data directory.
func (s *Store) Dir() string { return s.opts.Dir }

// Metrics returns the counters.
func (s *Store) Metrics() *Metrics { return s.metrics }

// SetAside returns the logs that are out of service, but may hold the only copy of a record.
func (s *Store) SetAside() *setaside.Set { return s.setAside }

// SetSinks sets the sinks that receive completed appends, one per event loop. The results for a loop without a sink are
// discarded. Calls must not overlap. The io_uring of a sink that is replaced or removed is closed, which waits for its writes in
// flight.
func (s *Store) SetSinks(sinks []Sink) {
	var before []loopEntry
	if p := s.loops.Load(); p != nil {
		before = *p
	}

	loops := make([]loopEntry, len(sinks))
	for i, sink := range sinks {
		if i < len(before) && before[i].sink == sink {
			loops[i] = before[i]
		} else {
			loops[i] = loopEntry{sink: sink, ring: newRingWriter(s, sink)}
		}
	}
	s.loops.Store(&loops)

	for i, old := range before {
		if i >= len(loops) || loops[i] != old {
			old.ring.close()
		}
	}
}

// SetUpkeep changes the settings of background work. A running compaction adopts the new rate limit at once.
func (s *Store) SetUpkeep(u Upkeep) {
	u.EnsureDefaults()
	s.upkeep.Store(&u)
	for _, changed := range []chan struct{}{s.compaction.reconfigured, s.expirer.reconfigured, s.scrubber.reconfigured} {
		signal(changed)
	}
}

func (s *Store) loopList() []loopEntry { return *s.loops.Load() }

func (s *Store) nowMillis() int64 { return s.clock.Millis(s.opts.Now()) }

// AppendTime converts a result of time.Now to the timestamp that the broker assigns to records. It does not immediately follow
// a clock that is set back, because if that clock were wrong, retention would treat those records as old.
func (s *Store) AppendTime(now time.Time) int64 { return s.clock.Latest(now) }

// markUnclean removes the clean-stop mark before the first change. It waits for an fsync, and an error stops all writes of the store.
func (s *Store) markUnclean() error {
	if !s.cleanMark.Load() {
		return nil
	}

	s.markMu.Lock()
	defer s.markMu.Unlock()
	if !s.cleanMark.Load() {
		return nil
	}

	if err := s.index.SetClean(false); err != nil {
		return s.fail(err)
	}
	s.cleanMark.Store(false)
	return nil
}

// GiveUp aborts operations that are waiting for disk space, which makes the stop unclean, and cuts DropShards short. It is the
// first step of a shutdown.
func (s *Store) GiveUp() {
	s.stopping.Store(true)
	if !s.offline {
		s.index.Fence.GiveUp()
	}
}

// Close writes and fsyncs all accepted appends, checkpoints every shard, and sets the clean-stop mark. From then on Submit
// returns ErrClosed. Appends that still wait for the high watermark fail with ErrClosed. It blocks.
func (s *Store) Close() error {
	if s.closing.Swap(true) {
		return ErrClosed
	}
	if s.offline {
		return nil
	}

	s.GiveUp()
	s.stopWriting()
	close(s.jobsStop)
	for _, task := range s.backgroundTasks() {
		close(task.stop)
	}
	s.helpers.Wait()
	s.opts.Producers.Leave(s.producers)
	s.readAhead.Stop()

	for _, sh := range s.all() {
		sh.FailWaiting(ErrClosed, nil)
	}
	s.journal.round(true /* all */)

	err := s.closeClean()
	s.fileReaper.releaseTails()
	s.handles.closeAll()
	return errors.Join(err, s.index.Close(), s.lock.Close())
}

// stopWriting waits until all accepted appends are written. No new ones are accepted once closing is set.
func (s *Store) stopWriting() {
	for _, l := range s.loopList() {
		l.ring.close()
	}
	for _, sh := range s.all() {
		sh.awaitReleased()
	}
	close(s.writersStop)
	s.tasks.Wait()
}

// closeClean checkpoints all shards and sets the clean-stop mark, which lets the next start skip the recovery scan. It returns an error
// instead if the store has failed or the index store is stalled.
func (s *Store) closeClean() error {
	if err := s.Failed(); err != nil {
		return err
	}
	if err := s.index.Fence.Waiting(); err != nil {
		return fmt.Errorf("%w: the index store cannot be written; the next start scans what is new: %w", ErrStorage, err)
	}

	s.indexer.flush()
	if s.cleanMark.Load() {
		return nil // nothing was written
	}

	if err := s.checkpointer.checkpointAll(s.all()); err != nil {
		return err
	}
	s.evidence.Closing(s.clean) //rule: a refused start is no clean stop
	return s.index.SetClean(true)
}
