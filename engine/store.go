package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"millrace/diskio"
	"millrace/engine/evidence"
	"millrace/engine/indexstore"
	"millrace/engine/iosched/gate"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/producers"
	"millrace/engine/setaside"
	"millrace/internal/logs"
	"millrace/perf"
)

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
	readAhead readAhead
	chunks    chunkPool
	loops     atomic.Pointer[[]loopEntry]
	evidence  *evidence.Keeper
	findings  recoveryFindings
	clean     bool
	offline   bool // see OpenOffline

	writers      []*writer
	writersStop  chan struct{}
	stalled      atomic.Int64 // goroutines stuck in a write, whose writer has continued on a new goroutine
	ringBytesMin int64
	opener       *opener
	committers   []*groupCommitter
	syncEnded    *sync.Cond // signalled when a batch of fsyncs ends; its lock guards segment.syncs
	flushTimer   *flushTimer
	fileReaper   *fileReaper
	indexer      *indexer
	io           *gate.Gate
	preallocator *preallocator
	writeback    *writeback
	throttle     dirtyThrottle
	jobsStop     chan struct{}
	checkpointer *checkpointer
	expirer      *expirer
	evictor      *producerEvictor
	compaction   *compactionScheduler
	space        *spaceMonitor
	verifier     *verifier
	scrubber     *scrubber
	replayer     *replayer
	setAside     *setaside.Set
	progress     progress
	loads        loads
	stall        stall
	refusals     refusals
	deliverers   sync.Pool      // for callers without a deliverer of their own
	tasks        sync.WaitGroup // the goroutines that write
	helpers      sync.WaitGroup // all other goroutines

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
	cleanMark atomic.Bool
	markMu    sync.Mutex
	lost      atomic.Bool // a shard ends earlier than its last checkpoint says
	unsaved   bool        // an fsync failed in the previous run; see noteSyncFailed

	// catalogue is held while committing a change to a shard's segment list, so that no checkpoint restores what a truncation
	// or deletion removed.
	catalogue sync.Mutex

	// Concurrent deletions share their checkpoint and their commit, since each fsync takes long on a saturated disk.
	deletionCheckpoints combiner[*Shard]
	deletionCommits     combiner[newStart]

	mu      sync.RWMutex
	shards  map[model.ShardID]*Shard
	orphans map[model.ShardID]*Shard // found on disk, not ensured
	remains map[model.ShardID]bool   // dropped, but the directory is still in place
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
// it. It logs progress of long work.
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
	s.space.check()
	s.metrics.RecoveryNanos.Store(int64(time.Since(start)))
	o.Producers.Settle(s.nowMillis())
	s.start()
	return s, nil
}

func newStore(o Options, lock io.Closer) *Store {
	s := &Store{
		opts: o, fs: o.FS, pool: o.Pool, log: o.Logger, metrics: new(Metrics), lock: lock,
		shards: make(map[model.ShardID]*Shard), orphans: make(map[model.ShardID]*Shard), syncEnded: sync.NewCond(new(sync.Mutex)),
	}
	s.evidence = evidence.New(evidence.Options{FS: s.fs, Dir: o.Dir, BootID: o.BootID, Logger: s.log, Fail: s.fail, Failed: s.Failed})
	s.remains = make(map[model.ShardID]bool)
	s.deliverers.New = func() any { return &deliverer{store: s} }
	s.upkeep.Store(&o.Upkeep)
	s.SetSinks(o.Sinks)
	s.handles.store, s.handles.max, s.handles.mappingsMax = s, o.OpenSegmentsMax, int64(o.MappingsMax)
	s.writersStop, s.jobsStop = make(chan struct{}), make(chan struct{})
	s.journal = newJournalSet(s)
	s.opener = newOpener(s)
	for i := range o.Writers {
		s.writers = append(s.writers, newWriter(s, i))
	}
	for range max(1, o.Writers/cpusPerHelper) {
		s.committers = append(s.committers, newGroupCommitter(s))
	}
	s.flushTimer, s.fileReaper, s.indexer = newFlushTimer(s), newFileReaper(s), newIndexer(s)
	meters := gate.Meters{Appended: &s.metrics.AppendBytes, Speed: &s.metrics.DiskSpeed, WaitNanos: &s.metrics.DiskWaitNanos}
	s.io = gate.New(o.Thresholds.DiskPieceMin, o.Thresholds.DiskPieceMax, meters)
	s.preallocator, s.writeback = newPreallocator(s.jobsStop), newWriteback(s)
	s.throttle.store = s
	s.checkpointer, s.expirer = newCheckpointer(s), newExpirer(s)
	s.compaction, s.space, s.verifier = newCompactionScheduler(s), newSpaceMonitor(s), newVerifier()
	s.scrubber, s.evictor = newScrubber(s), &producerEvictor{store: s, stop: make(chan struct{})}
	s.replayer = newReplayer(s)
	s.producers = newProducerDirectory(s)
	s.setAside = setaside.New(setaside.Options{
		FS:        s.fs,
		Logger:    s.log,
		LogLevel:  perShardLevel,
		NewReader: func() setaside.Reader { return &backgroundIO{store: s} },
		Added:     func() { signal(s.verifier.found) },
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
	for _, task := range s.backgroundTasks() {
		s.helpers.Go(task.run)
	}
}

// backgroundTask is a goroutine that runs until stop is closed.
type backgroundTask struct {
	run  func()
	stop chan struct{}
}

// backgroundTasks lists the store's goroutines, except the writers, which must stop first, and those of preallocation and
// writeback, which jobsStop stops.
func (s *Store) backgroundTasks() []backgroundTask {
	tasks := []backgroundTask{
		{s.flushTimer.run, s.flushTimer.stop},
		{s.journal.run, s.journal.stop},
		{s.fileReaper.run, s.fileReaper.stop},
		{s.indexer.run, s.indexer.stop},
		{s.checkpointer.run, s.checkpointer.stop},
		{s.expirer.run, s.expirer.stop},
		{s.evictor.run, s.evictor.stop},
		{s.compaction.run, s.compaction.stop},
		{s.space.run, s.space.stop},
		{s.verifier.run, s.verifier.stop},
		{s.scrubber.run, s.scrubber.stop},
		{s.replayer.run, s.replayer.stop},
	}
	for _, c := range s.committers {
		tasks = append(tasks, backgroundTask{c.run, c.stop})
	}
	return tasks
}

// Clean reports whether the last stop was clean and no log has lost its tail since. If not, the caller must raise the leader
// epochs before making shards leaders, because consumers may have read lost records whose offsets will be reused.
func (s *Store) Clean() bool { return s.clean && !s.lost.Load() }

// Metrics returns the counters.
func (s *Store) Metrics() *Metrics { return s.metrics }

// SetAside returns the logs that are out of service, but may hold the only copy of a record.
func (s *Store) SetAside() *setaside.Set { return s.setAside }

// SetSinks sets the sinks that receive completed appends, one per event loop. The results for a loop without a sink are
// discarded. Calls must not overlap.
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
			loops[i] = loopEntry{sink, newRingWriter(s, sink)}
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

// Failed returns the reason why the directory accepts no more writes, or nil. After a failed write or fsync it is unknown which
// bytes reached the disk. Reads continue.
func (s *Store) Failed() error {
	if p := s.failed.Load(); p != nil {
		return *p
	}
	return nil
}

// fail stops all writes permanently, and returns the error that later appends get.
func (s *Store) fail(err error) error {
	wrapped := fmt.Errorf("%w: writes to %s have stopped until a restart, even if its disk recovers first: %w",
		ErrStorage, s.opts.Dir, err)
	if s.failed.CompareAndSwap(nil, &wrapped) {
		s.log.Error("data directory takes no more writes: repair or mount its disk, and restart the broker",
			"dir", s.opts.Dir, "err", err)
		if !diskio.Short(err) {
			s.evidence.Revoke()
		}
	}
	return s.Failed()
}

// checkPlace stops all writes if the directory has vanished from its path or been replaced, as after an unmount. New files
// would otherwise be created where the next start does not find them.
func (s *Store) checkPlace() error {
	place, err := s.fs.Place(s.opts.Dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return s.fail(err)
	case err == nil && place != s.place:
		return s.fail(errors.New("it was replaced by another directory"))
	}
	return nil
}

// writeFailed handles a failed segment write. It fails the store, unless the cause is a temporary shortage such as a full disk.
func (s *Store) writeFailed(err error) {
	if !diskio.Short(err) {
		s.fail(err)
		return
	}
	refused := fmt.Errorf("%s: the last write was refused, and each append tries again: %w", s.opts.Dir, err)
	s.refused.Store(&refused) // not logged here: warnAppend logs the failed appends
	s.NoteRefusal(err)
}

// writeTaken records a successful segment write, which clears refused.
func (s *Store) writeTaken() {
	if s.refused.Load() != nil {
		s.refused.Store(nil)
	}
}

// Waiting returns the temporary shortage, such as a full disk, for which appends are refused or index store changes are
// stalled, or nil if there is none. It does not block.
func (s *Store) Waiting() error {
	if s.offline {
		return nil
	}
	var full error
	if s.metrics.SpaceLow.Load() != 0 {
		full = fmt.Errorf("%s: %w, and appends are refused until there is room", s.opts.Dir, errSpaceLow)
	}
	var refused error
	if p := s.refused.Load(); p != nil && full == nil {
		refused = *p
	}
	return errors.Join(full, refused, s.index.Fence.Waiting())
}

// refusal returns the reason why the store cannot accept appends now, or nil.
func (s *Store) refusal() error {
	if p := s.failed.Load(); p != nil {
		return *p
	}
	if s.closing.Load() {
		return ErrClosed
	}
	if err := s.blocked(); err != nil {
		return err
	}
	if s.metrics.GatheredBytes.Exceeds(min(s.opts.GatherBytesMax, s.space.gatherMax.Load())) {
		s.metrics.Backpressured.Add(1)
		return ErrBackpressure
	}
	return nil
}

// blocked returns the resource shortage that blocks appends, or nil. It clears by itself, without a write being attempted.
func (s *Store) blocked() error {
	if s.metrics.SpaceLow.Load() != 0 {
		return errSpaceLow
	}
	if err := s.index.Fence.Waiting(); err != nil {
		return fmt.Errorf("%w: the index store is stalled: %w", ErrStorage, err)
	}
	return nil
}

// markUnclean removes the clean-stop mark before the first change.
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
// returns ErrClosed. It blocks.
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
	s.readAhead.stop()
	for _, sh := range s.all() {
		sh.FailWaiting(ErrClosed, nil)
	}
	s.journal.round(true)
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

// closeClean sets the clean-stop mark, which lets the next start skip the recovery scan.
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
