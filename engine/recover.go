package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"millrace/diskio"
	"millrace/engine/cuttails"
	"millrace/engine/evidence"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/producers"
	"millrace/engine/setaside"
)

// Invariants of recovery (recover_shard.go has the steps for one shard):
//
//   - A checkpoint covers only fsynced bytes, so only what follows it has to be scanned.
//   - A log ends before its first torn append. Damage in a segment that is known to have been durable is no torn write: the log
//     continues after it, and the damage is left to a repair.
//   - A read error or a newer format never ends a log, because a later start may be able to read on.
//   - Recovery does not delete the records that it cuts off. A cluster member keeps them while they may be the only intact copy, unless
//     a truncation supersedes them (recover_cuttails.go).
//   - A problem with one shard's files quarantines that shard, and lets the others start.

// recover opens the index store and recovers every shard of the data directory. The shards are orphans until EnsureShard claims them.
// endCensus waits until all stores have counted their stored producer states, and returns the rank above which those fit into memory.
func (s *Store) recover(ctx context.Context, endCensus func() producers.Rank) error {
	_, err := s.opts.IndexFS.Stat(filepath.Join(s.opts.Dir, indexstore.DirName))
	indexMissing := errors.Is(err, fs.ErrNotExist)
	index, indexRebuilt, err := indexstore.Open(ctx, s.indexOptions())
	if err != nil {
		return err
	}
	s.index = index

	catalogue, err := s.index.Load()
	if diskio.Short(err) {
		return err // a resource shortage, not damage
	}
	if err != nil {
		catalogue, err = s.replaceIndexStore(ctx, err)
		if err != nil {
			return err
		}
		indexRebuilt = true
	}

	s.producers.LoadAbove(endCensus())
	defer s.producers.LoadAll()                      // A shard that is moved here has been counted already.
	stopWatching := context.AfterFunc(ctx, s.GiveUp) // Recovery writes to the index store, which may stall too.
	defer stopWatching()
	if err := s.checkClock(catalogue); err != nil {
		return err
	}

	s.clean = !indexRebuilt && s.index.Clean()
	s.cleanMark.Store(s.clean)
	dirs, err := s.listShards()
	if err != nil {
		return err
	}
	// A directory that was never used counts as stopped cleanly. The absence of shards does not prove that on its own: a power
	// cut may have lost the only shards, with records that consumers had read.
	neverUsed := indexMissing && !indexRebuilt && len(dirs) == 0
	s.clean = s.clean || neverUsed
	if err := s.finishDrops(dirs, catalogue); err != nil {
		return err
	}

	s.syncFailedBefore = s.syncFailed()
	s.findings.indexRebuilt = indexRebuilt
	start := evidence.Start{
		Place:         s.place,
		Clean:         s.cleanMark.Load(),
		Blind:         indexMissing || indexRebuilt || s.syncFailedBefore,
		MayBeRestored: s.opts.MayBeRestored,
		ShardDirs:     dirs,
	}
	if err := s.evidence.Load(start); err != nil {
		return err
	}

	// Try repeats the replay for as long as it fails for a shortage of resources, such as disk space.
	if err := s.index.Fence.Try(s.replayJournal); err != nil {
		return err
	}
	for id := range catalogue {
		if _, ok := dirs[id]; !ok {
			s.missingShard(id, catalogue[id])
		}
	}
	if err := s.recoverShards(ctx, dirs, catalogue); err != nil {
		return err
	}

	s.evidence.EndRecovery()
	s.forgetSyncFailed()
	return nil
}

// Limits on how far the clock may be from the time of the newest append. A host that has lost its time is usually off by years,
// while a broker that was merely stopped for months should start without complaint.
const (
	clockBehindMax = 24 * time.Hour
	clockAheadMax  = 366 * 24 * time.Hour
)

// checkClock compares the clock with the time of the newest recorded append. It runs before any age-based cleanup.
func (s *Store) checkClock(catalogue map[model.ShardID]*indexstore.ShardRecord) error {
	newest := int64(0)
	for _, k := range catalogue {
		for i := range k.Segments {
			newest = max(newest, k.Segments[i].LastWritten)
		}
	}
	if newest == 0 || !s.opts.CheckClock {
		return nil
	}

	now := s.opts.Now().Round(0)
	last := time.UnixMilli(newest)
	ahead := now.Sub(last)
	if ahead < -clockBehindMax || ahead > clockAheadMax {
		return fmt.Errorf("%w: it says %s, and the newest ones in %s were written at %s", ErrClock,
			now.UTC().Format(time.RFC3339), s.opts.Dir, last.UTC().Format(time.RFC3339))
	}
	return nil
}

// replaceIndexStore sets an index store aside that opened but cannot be read. It opens an empty one in its place, and returns that
// one's catalogue.
func (s *Store) replaceIndexStore(ctx context.Context, cause error) (map[model.ShardID]*indexstore.ShardRecord, error) {
	s.index.Close()
	dir := s.index.Dir
	s.index = nil // keeps Open from closing it again if a later step fails
	aside := fmt.Sprintf("%s.damaged-%d", dir, s.opts.Now().UnixMilli())
	s.log.Error("index store cannot be read: set aside and rebuilt from the segments", "dir", dir,
		"aside", aside, "err", cause)

	if err := s.opts.IndexFS.Rename(dir, aside); err != nil {
		return nil, fmt.Errorf("set index store %s aside: %w", dir, err)
	}

	x, _, err := indexstore.Open(ctx, s.indexOptions())
	if err != nil {
		return nil, err
	}
	s.index = x
	return s.index.Load()
}

// listShards returns the shards' directories, and schedules the removal of those left by drops and interrupted moves. Logs that an
// earlier run has set aside are registered with s.setAside.
func (s *Store) listShards() (map[model.ShardID]string, error) {
	names, err := s.fs.List(s.opts.Dir)
	if err != nil {
		return nil, fmt.Errorf("list data directory %s: %w", s.opts.Dir, err)
	}

	dirs := make(map[model.ShardID]string)
	for _, name := range names {
		path := filepath.Join(s.opts.Dir, name)
		if id, ok := ondisk.ParseShardName(name); ok {
			dirs[id] = path
			continue
		}

		first, _, _ := strings.Cut(name, ".")
		id, ok := ondisk.ParseShardName(first)
		if !ok {
			continue
		}
		switch filepath.Ext(name) {
		case setaside.DamagedSuffix, setaside.MovedSuffix, setaside.DivergedSuffix, setaside.OrphanSuffix:
			s.setAside.Add(setaside.Log{ID: id, Dir: path})
		case deletedSuffix:
			s.fileReaper.remove(path, true /* tree */, 0 /* delay */)
		case futureSuffix:
			// Rename it first, or its removal could race with the shard's next move.
			renamed := s.asideName(path, deletedSuffix)
			if err := s.fs.Rename(path, renamed); err != nil {
				return nil, fmt.Errorf("set aside %s, left by an interrupted move: %w", path, err)
			}
			s.fileReaper.remove(renamed, true /* tree */, 0 /* delay */)
		}
	}
	return dirs, nil
}

// missingShard handles a shard that is in the index store but has no directory. If segments of it are recorded, it is
// quarantined. If only a log start is, then either nothing was appended (see ShardSpec.Record), or a power cut lost the
// directory before any of it was durable. The shard then starts empty at that offset, since lower offsets must not be reused.
func (s *Store) missingShard(id model.ShardID, k *indexstore.ShardRecord) {
	if len(k.Segments) == 0 && k.LogStart < 0 {
		return
	}

	sh := newEmptyShard(s, id, k.LogStart)
	sh.movedTo = k.MovedTo
	// Restart stores the producers of an empty log, which has no directory yet.
	if onlyInherited(k) {
		if err := sh.loadStates(k); err != nil {
			sh.setQuarantine(err)
		}
	}

	s.mu.Lock()
	s.orphans[id] = sh
	s.mu.Unlock()
	if len(k.Segments) > 0 {
		sh.setQuarantine(fmt.Errorf("directory %s is missing; %s without its records", sh.dir, s.lostFilesRemedy()))
	}
}

// lostFilesRemedy returns the advice for a shard that has lost files. The caller ends the sentence with what is given up.
func (s *Store) lostFilesRemedy() string {
	const repair = "`millrace inspect --repair` brings the shard back"
	if s.evidence.Member() {
		return "the replica is copied again once another leads; only if none can, with all nodes up, " + repair
	}
	return repair
}

// newEmptyShard makes a shard without records whose log begins at an offset.
func newEmptyShard(s *Store, id model.ShardID, start int64) *Shard {
	sh := newShard(s, id)
	start = max(start, 0)
	sh.logStart.Store(start)
	sh.logEnd.Store(start)
	sh.highWatermark.Store(start)
	sh.next = start
	return sh
}

// recoveryDepth is how many shards are recovered at once on a host with fewer CPUs. A small shard costs a few dependent
// reads, which miss the page cache when there are many shards, so recovery waits for the disk rather than the CPU.
const recoveryDepth = 32

// recoverShards recovers all shards, in the order of their ids, which keeps a topic's inodes and index keys together. It adds them to
// s.orphans, also those that end up quarantined, and fails only if ctx is cancelled.
func (s *Store) recoverShards(
	ctx context.Context, dirs map[model.ShardID]string, catalogue map[model.ShardID]*indexstore.ShardRecord,
) error {
	s.progress.begin(s, len(dirs))
	defer s.progress.end()

	work := make(chan model.ShardID)
	var group sync.WaitGroup
	var faults []error
	workers := min(max(runtime.GOMAXPROCS(0), recoveryDepth), s.handles.syncMax(), len(dirs))
	for range workers {
		group.Go(func() {
			for id := range work {
				k := catalogue[id]
				if k == nil {
					k = &indexstore.ShardRecord{LogStart: -1}
				}
				sh, err := s.recoverShard(ctx, id, k)

				s.mu.Lock()
				if err != nil {
					faults = append(faults, err)
				} else {
					s.orphans[id] = sh
				}
				s.mu.Unlock()
				s.progress.shards.Add(1)
			}
		})
	}

	for _, id := range slices.SortedFunc(maps.Keys(dirs), ondisk.CompareShardIDs) {
		work <- id
	}
	close(work)
	group.Wait()
	return errors.Join(faults...)
}

// recoveryProgress logs the progress of a long recovery.
type recoveryProgress struct {
	store  *Store
	total  int
	start  time.Time
	shards atomic.Int64
	bytes  atomic.Int64
	stop   chan struct{}
	ended  sync.WaitGroup
}

const progressInterval = 2 * time.Second

// begin starts a goroutine that logs the progress every progressInterval, until end is called.
func (p *recoveryProgress) begin(s *Store, shards int) {
	p.store = s
	p.total = shards
	p.start = time.Now()
	p.stop = make(chan struct{})

	p.ended.Go(func() {
		ticker := time.NewTicker(progressInterval)
		defer ticker.Stop()
		for {
			select {
			case <-p.stop:
				return
			case <-ticker.C:
				s.log.Info("recovery in progress", "shards", p.shards.Load(), "of", p.total, "scanned_bytes", p.bytes.Load())
			}
		}
	})
}

func (p *recoveryProgress) scanned(bytes int64) {
	p.bytes.Add(bytes)
	p.store.metrics.RecoveredBytes.Add(bytes)
}

func (p *recoveryProgress) end() {
	close(p.stop)
	p.ended.Wait()
	p.store.log.Info("shards recovered", "shards", p.total, "clean", p.store.Clean(), "scanned_bytes", p.bytes.Load(),
		"took_ms", time.Since(p.start).Milliseconds())
}

// indexOptions configures the index store. Producer states may not fit into memory, so loading only shows them to VisitBulk, which
// finds the most recent ones that fit. Watch receives a probe that says why the index store's writes wait.
func (s *Store) indexOptions() *indexstore.Options {
	o := &s.opts
	return &indexstore.Options{
		Dir:        o.Dir,
		FS:         o.IndexFS,
		CacheBytes: o.IndexCacheBytes,
		StateKeys:  stateKeys(),
		Logger:     o.Logger,
		Now:        o.Now,
		BulkKey:    producers.Key,
		VisitBulk:  o.Producers.CountStored,
		Watch:      o.Watch,
		OnFail:     func(err error) { s.fail(err) },
	}
}

// recoveryFindings is the damage that this run's start has found.
type recoveryFindings struct {
	journalFaults []string
	indexRebuilt  bool
	garbled       atomic.Int64 // shards whose logs it cut at invalid bytes
	cutTails      cuttails.Set
}

// RecoveryFindings describes the damage found by this run's start that a power cut could also explain. It does not block.
func (s *Store) RecoveryFindings() []string {
	findings := slices.Clone(s.findings.journalFaults)
	if n := s.findings.garbled.Load(); n > 0 {
		findings = append(findings, fmt.Sprintf("%d of its logs ended in damaged or torn bytes", n))
	}
	if s.findings.indexRebuilt {
		findings = append(findings, "its index store was damaged")
	}
	return findings
}
