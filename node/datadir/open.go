package datadir

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"

	"millrace/diskio"
	"millrace/engine"
	"millrace/engine/producers"
	"millrace/internal/sys"
	"millrace/meta/config"
)

// Find creates any missing data directories, locks them, probes their file systems and checks their identity. It fails if the
// directory that holds the cluster state cannot be used, or none for records can; any other unusable directory is left offline.
func (d *Set) Find(ctx context.Context, settings *config.Broker, log *slog.Logger) error {
	d.log = log
	if settings.MetadataIgnored != "" {
		log.Warn("metadata.log.dir is ignored", "origin", settings.MetadataSetting.Origin, "reason", settings.MetadataIgnored)
	}
	for _, dir := range settings.DataDirs {
		if err := CheckNotKafka(dir); err != nil {
			return err
		}
	}
	paths, err := stateFirst(settings.DataDirs)
	if err != nil {
		return err
	}
	for _, path := range paths {
		d.list = append(d.list, &directory{path: absolute(path)})
	}
	d.list[0].stateOnly = settings.MetadataOnly
	d.stateApart = settings.MetadataOnly && countShards(paths[0]) == 0 // It has some if it was in log.dirs once.

	disk := diskio.Options{Backend: settings.IOBackend, RingBytesMin: settings.GivenRingBytesMin(),
		BesideOthers: len(d.forRecords()) > 1, Logger: log}
	opened := make([]bool, len(paths))
	for i, at := range d.list {
		err := at.open(disk, i > 0)
		if err != nil && (i == 0 || errors.Is(err, diskio.ErrLocked)) {
			return err
		}
		at.cause, opened[i] = err, err == nil
	}
	var known []bool
	var missing []error
	err = AwaitSpace(ctx, log, func() (err error) {
		known, missing, err = identify(settings.NodeID, paths, opened)
		return err
	})
	if err != nil {
		return err
	}

	for i, at := range d.list {
		at.known = known[i]
		if at.cause == nil {
			at.cause = missing[i]
		}
		if at.cause != nil {
			log.Error("data directory cannot be used: its partitions answer KAFKA_STORAGE_ERROR "+
				"until it is repaired and the broker restarts", "dir", at.path, "err", at.cause)
			continue
		}
		at.identified = true
		at.lookForHold()
	}
	if err := d.checkUsable(); err != nil {
		return err
	}
	return AwaitSpace(ctx, log, d.restoreMember)
}

// checkUsable refuses a start without any directory for records. The node would serve nothing, and yet be given new partitions.
func (d *Set) checkUsable() error {
	var causes []error
	for _, at := range d.forRecords() {
		if at.cause == nil {
			return nil
		}
		causes = append(causes, fmt.Errorf("%s: %w", at.path, at.cause))
	}
	return fmt.Errorf("no data directory can be used: %w", errors.Join(causes...))
}

// open creates, probes and locks the directory.
func (at *directory) open(o diskio.Options, further bool) error {
	dir := at.path
	if err := diskio.MakeHostDir(dir); err != nil {
		return fmt.Errorf("data directory: %w; set log.dirs (--data-dir) to one that can be written", err)
	}
	fs, err := diskio.Open(dir, o)
	if err != nil {
		return unwritable(dir, fmt.Errorf("data directory: %w", err))
	}
	at.fs = fs
	at.lock, err = fs.Lock(filepath.Join(dir, LockName))
	switch {
	case errors.Is(err, diskio.ErrLocked) && further:
		return fmt.Errorf("data directory %s is in use by another broker, or is listed in log.dirs under a second path: %w; "+
			"give each broker its own directories, and list each once", dir, err)
	case errors.Is(err, diskio.ErrLocked):
		return fmt.Errorf("data directory %s is in use by another broker; stop that one, or start this one with another --data-dir: %w",
			dir, err)
	case err != nil:
		return unwritable(dir, fmt.Errorf("data directory: lock: %w", err))
	}
	return nil
}

// unwritable adds a remedy to err if it means that the data directory is not writable.
func unwritable(dir string, err error) error {
	if errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("%w; give %s and what is in it to the user that runs the broker (chown -R), mount it writable, "+
			"or set log.dirs (--data-dir) to another directory", err, dir)
	}
	return err
}

// Add adds a directory on a given file system, without locking or identifying it. It is an alternative to Find.
func (d *Set) Add(path string, fs diskio.FS) {
	d.list = append(d.list, &directory{path: path, fs: fs, known: len(d.list) > 0})
	if d.log == nil {
		d.log = slog.New(slog.DiscardHandler)
	}
}

// EngineOptions returns the engine options for one directory, with the broker-wide limits divided among the directories.
func (d *Set) EngineOptions(settings *config.Broker) engine.Options {
	usable := 0
	for _, at := range d.list {
		if at.cause == nil {
			usable++
		}
	}
	d.Producers = producers.NewBudget(settings.Memory.Producers, settings.Memory.ProducerIdleMin, usable)
	o := engine.Options{
		Producers:              d.Producers,
		Chunks:                 engine.NewChunkCache(settings.Memory.Chunks),
		CheckClock:             settings.ClockCheck,
		RetentionCheckInterval: settings.RetentionCheckInterval,
		ReserveBytes:           settings.DiskFreeBytesMin,
		Upkeep:                 d.upkeep(settings.Upkeep),
		Held:                   d.RetentionHeld,
		ScrubbedStores:         []string{StateName},
	}
	// Each partition keeps up to two blocks of ended transactions in memory.
	const archiveBlock, limitPerTransaction = 512, 2 << 20
	o.ArchiveBlock = int(settings.Memory.Fit(archiveBlock, limitPerTransaction))
	if n := len(d.forRecords()); n > 1 {
		o.HasSiblings = true
		o.EnsureDefaults()
		o.OpenSegmentsMax = max(o.OpenSegmentsMax/n, 16)
		o.MappingsMax = o.OpenSegmentsMax
		o.GatherBytesMax = max(o.GatherBytesMax/int64(n), 16<<20)
		o.DirtyBytesMax /= int64(n)
		o.BurstBytesMax /= int64(n)
	}
	return o
}

// Open opens the stores in parallel. A directory that fails goes offline, unless it is the first, or the last one for records.
func (d *Set) Open(ctx context.Context, o engine.Options) error {
	// The manual has the operator move the cluster state out of a restored directory, so its absence is the sign of a restore.
	_, err := sys.Stat(d.StateDir())
	o.MayBeRestored = errors.Is(err, os.ErrNotExist)
	errs := make([]error, len(d.list))
	var opening sync.WaitGroup
	for i, at := range d.list {
		opening.Go(func() {
			mine := o
			mine.Dir, mine.FS, mine.BootID = at.path, at.fs, diskio.PageCacheID(at.path)
			if o.CompactCommand != nil {
				mine.CompactCommand = func() *exec.Cmd {
					cmd := o.CompactCommand()
					diskio.ShareLock(at.lock, cmd)
					return cmd
				}
			}
			if at.cause == nil {
				at.store, at.cause = engine.Open(ctx, mine)
			}
			if at.cause == nil {
				return
			}
			if errors.Is(at.cause, engine.ErrClock) {
				errs[i] = fmt.Errorf("%w; set the clock, or, if it is correct, start with --set millrace.clock.check=false", at.cause)
				return
			}
			if i == 0 || ctx.Err() != nil {
				errs[i] = at.cause
				return
			}
			at.store = engine.OpenOffline(mine, at.cause)
		})
	}
	opening.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return d.checkUsable()
}
