package datadir

import (
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/diskio"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/producers"
	"millrace/internal/sys"
	"millrace/meta/config"
)

// The names of entries in a data directory that are not shards.
const (
	LockName  = "broker.lock"
	StateName = "meta" // the cluster state
	indexName = "index"
)

// Set is a broker's data directories. The one that holds the cluster state comes first, and the others follow in the order of
// log.dirs. Call Find, Open, Close and Release in that order; the last two may be called even if one of the first two failed.
type Set struct {
	// Producers is the budget that the stores share. EngineOptions sets it.
	Producers *producers.Budget

	list       []*directory
	stateApart bool // see StateApart
	log        *slog.Logger
	chores     sync.WaitGroup
	configs    configChanges

	mu sync.Mutex // Guards preferred, and the fields of each directory from looked on.

	preferred map[model.ShardID]*engine.Store // see Prefer

	moves    moves
	dropping sync.Map // model.ShardID to a channel that closes when its Drop ends
}

// directory is one data directory.
type directory struct {
	path  string
	fs    diskio.FS // nil if the directory cannot be opened
	lock  io.Closer
	store *engine.Store
	known bool  // it may hold partitions from before the start
	cause error // why it cannot be opened

	stateOnly  bool // it is metadata.log.dir, and not in log.dirs
	identified bool // Find has locked it, and it is this broker's

	held   atomic.Bool // it had HoldName at the last look
	chores sync.Map    // the name of a file to its *chore

	looked time.Time // when the following four were last measured
	spare  int64     // what can be written before the directory is full
	total  int64     // the size of its file system, or 0 if that is not known
	room   int64     // spare, less one segment for each shard that has none yet
	shards int

	cordoned bool // it gets no new partitions

	probing atomic.Bool // see Set.Unwritable
}

// StateApart reports whether the first directory is for the cluster state alone. Its store has no shards, and serves only to watch
// and scrub that volume.
func (d *Set) StateApart() bool { return d.stateApart }

// forRecords returns the directories that have or get partitions.
func (d *Set) forRecords() []*directory {
	if d.stateApart {
		return d.list[1:]
	}
	return d.list
}

// Subdirectory returns the path of a subdirectory for records that the broker has once: where it exists, or else in the first
// directory for records. The error says that it may be in a directory that cannot be used.
func (d *Set) Subdirectory(name string) (string, error) {
	for _, at := range slices.Concat(d.forRecords(), d.list[:1]) {
		path := filepath.Join(at.path, name)
		if _, err := sys.Lstat(path); err == nil {
			return path, nil
		}
	}
	for _, at := range d.list {
		if d.stateApart && at.known && !at.identified {
			return filepath.Join(at.path, name), at.cause
		}
	}
	usable := slices.IndexFunc(d.forRecords(), func(at *directory) bool { return at.cause == nil })
	return filepath.Join(d.forRecords()[usable].path, name), nil
}

// Shard returns a shard that Ensure has opened, or nil. It does not block or allocate.
func (d *Set) Shard(id model.ShardID) *engine.Shard {
	// A move to an earlier directory can slip past one pass, but not past two.
	for {
		begun := d.moves.begun.Load()
		for range min(len(d.list), 2) {
			for _, at := range d.list {
				if sh := at.store.Shard(id); sh != nil {
					return sh.Current()
				}
			}
		}
		if d.moves.begun.Load() == begun {
			return nil
		}
	}
}

// Stores returns the store of each directory.
func (d *Set) Stores() []*engine.Store {
	stores := make([]*engine.Store, len(d.list))
	for i, at := range d.list {
		stores[i] = at.store
	}
	return stores
}

// Ensure returns the shard from the directory that holds it, or creates it. before says that the shard existed before this
// start; if it is not found, it is then assumed to be in an offline directory, if there is one. Ensure waits for a running Drop
// of the same shard.
func (d *Set) Ensure(id model.ShardID, spec engine.ShardSpec, before bool) (*engine.Shard, error) {
	if done, ok := d.dropping.Load(id); ok {
		<-done.(chan struct{})
	}
	if sh := d.Shard(id); sh != nil { // Asking its store could race with a move and create a duplicate.
		sh.SetConfig(spec.Config)
		return sh, nil
	}
	var at *directory
	for _, a := range d.list {
		if a.store.Holds(id) || at == nil && before && a.known && a.store.Offline() {
			at = a
		}
	}
	if at == nil {
		at = d.pick(id, spec.Config.SegmentBytes)
		spec.Record = len(d.forRecords()) > 1
	}
	return at.store.EnsureShard(id, spec)
}

// Drop deletes shards from whichever directories hold them. Those that have moved to other brokers are set aside.
func (d *Set) Drop(ids []model.ShardID, moved map[model.ShardID]bool) error {
	done := make(chan struct{})
	for _, id := range ids {
		d.dropping.Store(id, done)
	}
	defer func() {
		for _, id := range ids {
			d.dropping.CompareAndDelete(id, done)
		}
		close(done)
	}()
	var errs []error
	retired := slices.DeleteFunc(slices.Clone(ids), func(id model.ShardID) bool { return !moved[id] })
	deleted := slices.DeleteFunc(slices.Clone(ids), func(id model.ShardID) bool { return moved[id] })
	for range len(d.list) { // Repeat, since a shard may move to a directory that was already visited.
		for _, at := range d.list {
			errs = append(errs, at.store.DropShards(deleted...), at.store.RetireShards(retired...))
		}
	}
	return errors.Join(errs...)
}

// SyncRecords durably records which directory each new shard is in. If a record is lost in a crash, the next start
// assumes that the shard is in an offline directory, if there is one.
func (d *Set) SyncRecords(log *slog.Logger) {
	if len(d.forRecords()) == 1 {
		return
	}
	for _, at := range d.list {
		if err := at.store.SyncRecords(); err != nil {
			log.Warn("the placement of new shards could not be fsynced", "dir", at.path, "err", err)
		}
	}
}

// Clean reports whether the last stop was clean in every directory.
func (d *Set) Clean() bool {
	return !slices.ContainsFunc(d.list, func(at *directory) bool { return !at.store.Clean() })
}

// Failed returns the errors of the directories that have failed. If all those for records have, nothing can be served.
func (d *Set) Failed() (errs []error, all bool) {
	for _, at := range d.list {
		if err := at.store.Failed(); err != nil {
			errs = append(errs, err)
		}
	}
	return errs, d.allFailed()
}

func (d *Set) allFailed() bool {
	return !slices.ContainsFunc(d.forRecords(), func(at *directory) bool { return at.store.Failed() == nil })
}

// OnlyStateLeft reports whether all directories for records have failed beside one for the cluster state alone. It does not block.
func (d *Set) OnlyStateLeft() bool { return d.stateApart && d.allFailed() }

// upkeep returns one directory's share of the broker-wide compaction limits.
func (d *Set) upkeep(u config.Upkeep) engine.Upkeep {
	n := int64(len(d.forRecords()))
	part := engine.Upkeep{CleanInterval: u.CleanInterval, CleanMemoryBytes: max(u.CleanMemoryBytes/n, 1<<20),
		CleanBytesPerSecond: u.CleanBytesPerSecond, ProducerExpiration: u.ProducerIDExpiration, ScrubPeriod: u.ScrubPeriod}
	if part.CleanBytesPerSecond != 0 {
		part.CleanBytesPerSecond = max(part.CleanBytesPerSecond/n, 1)
	}
	return part
}

// Close closes the stores in parallel, since each of them fsyncs.
func (d *Set) Close() error {
	errs := make([]error, len(d.list))
	var closing sync.WaitGroup
	for i, at := range d.list {
		if at.store != nil {
			closing.Go(func() { errs[i] = at.store.Close() })
		}
	}
	closing.Wait()
	return errors.Join(errs...)
}

// Release closes the directories' file systems and releases their locks.
func (d *Set) Release() error {
	d.chores.Wait()
	var errs []error
	for _, at := range d.list {
		if at.fs != nil {
			errs = append(errs, at.fs.Close())
		}
		if at.lock != nil {
			errs = append(errs, at.lock.Close())
		}
	}
	return errors.Join(errs...)
}

// Configure applies the dynamic settings: cordons, the rate limit of moves, compaction and producer expiry.
func (d *Set) Configure(r *config.Resolver) {
	d.moves.rate.Store(r.MoveRate())
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, at := range d.list {
		at.cordoned = at.stateOnly || r.Cordoned(at.path)
		at.store.SetUpkeep(d.upkeep(r.Upkeep()))
	}
}

// GiveUp ends the stores' waits for disk space; see engine.Store.GiveUp.
func (d *Set) GiveUp() {
	for _, at := range d.list {
		if at.store != nil {
			at.store.GiveUp()
		}
	}
}
