package evidence

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Level rates how much a replica still has of the records that it confirmed under a broker epoch. Higher is better.
type Level uint8

// The levels of evidence. The values are stored on disk and must not change.
const (
	Lost   Level = iota // any record may be missing
	Synced              // nothing proves a loss of fsynced records, but damage to the newest ones looks like a torn write
	Intact              // all records are present
)

const (
	evidenceVersion  = 1
	evidenceBytesMax = 256 << 20
	// writtenName is a directory that holds an empty marker file for each shard that has files. Without costing an fsync, it
	// reveals the removal of a shard that no checkpoint has recorded yet.
	writtenName = "written"
)

// evidenceFile is the content of ondisk.EvidenceName. Between two registrations of the broker, its Level can only fall.
type evidenceFile struct {
	Version     int             `json:"version"`
	BrokerEpoch int64           `json:"broker_epoch"`
	BootID      string          `json:"boot_id"`
	Device      uint64          `json:"device"`
	Inode       uint64          `json:"inode"`
	Level       Level           `json:"level"`
	Lost        map[string]bool `json:"lost_shards,omitempty"`
	// Crashed means that the registered run did not stop cleanly, although a later one, which never registered, has.
	Crashed bool `json:"crashed,omitempty"`
	// Attempts holds the incarnations, in hex, of the runs that have set out to replace the registration of BrokerEpoch.
	Attempts []string `json:"attempts,omitempty"`
}

// Options connect a Keeper to its data directory.
type Options struct {
	FS     diskio.FS
	Dir    string
	BootID string // changes whenever the page cache is lost; empty if unknown
	Logger *slog.Logger
	// Fail stops all writes to the directory after a failed fsync. It may call Revoke, and nothing else of the Keeper.
	Fail func(error) error
	// Failed returns why the directory takes no more writes, or nil.
	Failed func() error
}

// Start is what a start knows of its directory before it recovers the shards.
type Start struct {
	Place         diskio.Place
	Clean         bool // the clean-stop mark is there
	Blind         bool // recovery cannot detect missing data
	MayBeRestored bool // the directory may be an old copy
	ShardDirs     map[model.ShardID]string
}

// Keeper maintains a store's evidence file. It writes nothing to a directory that was never registered with a cluster.
type Keeper struct {
	opts   Options
	place  diskio.Place
	active atomic.Bool // the directory has been registered, in this run or before
	open   atomic.Bool // recovery is over
	killed bool        // the last stop was not clean, but the page cache survived it
	// revoked means that the directory was registered, but has no evidence file, as after a failure of its disk.
	revoked bool

	mu         sync.Mutex // held over I/O
	file       evidenceFile
	changed    bool
	registered bool     // the directory has been registered in this run
	traces     []func() // see AfterRecovery
}

// New returns a keeper that knows nothing until Load.
func New(o Options) *Keeper { return &Keeper{opts: o} }

// Member reports whether the directory was ever registered with a cluster, so that its logs may have other replicas.
func (k *Keeper) Member() bool { return k.active.Load() || k.revoked }

// Active reports whether evidence is kept: the start has found its file, or the directory has been registered since.
func (k *Keeper) Active() bool { return k.active.Load() }

// Killed reports whether the last stop was not clean, but the page cache has survived it.
func (k *Keeper) Killed() bool { return k.killed }

// Recovering reports whether EndRecovery has yet to be called.
func (k *Keeper) Recovering() bool { return !k.open.Load() }

// Level returns the evidence for what a shard has confirmed under a broker epoch.
func (k *Keeper) Level(id model.ShardID, brokerEpoch int64) Level {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.file.BrokerEpoch != brokerEpoch || k.file.Lost[id.String()] {
		return Lost
	}
	return k.file.Level
}

// Lowered reports whether the level of the whole directory has fallen since its last registration.
func (k *Keeper) Lowered() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.active.Load() && k.file.Level < Intact
}

// IsLost reports whether a shard is Lost whatever the broker epoch.
func (k *Keeper) IsLost(id model.ShardID) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.file.Level == Lost || k.file.Lost[id.String()]
}

func (k *Keeper) path(names ...string) string {
	return filepath.Join(k.opts.Dir, filepath.Join(names...))
}

// Load reads the evidence file and lowers its level according to how the last run ended. It runs before the shards are
// recovered. A file that is unreadable or invalid makes the directory Lost, and only a shortage of resources is an error. Without a
// file, the keeper stays inactive. Otherwise the result is saved before Load returns.
func (k *Keeper) Load(start Start) error {
	k.place = start.Place
	f := &k.file
	b, err := ondisk.ReadFile(k.opts.FS, k.path(ondisk.EvidenceName), evidenceBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = k.opts.FS.List(k.path(writtenName))
		k.revoked = err == nil
		return nil
	}
	if diskio.Short(err) {
		return err
	}

	k.active.Store(true)
	if err == nil {
		err = json.Unmarshal(b, f)
	}
	if err != nil || f.Version != evidenceVersion || f.Level > Intact {
		*f = evidenceFile{Version: evidenceVersion, Level: Lost}
		k.changed = true
	}

	level := f.Level
	sameCache := f.BootID != "" && f.BootID == k.opts.BootID && f.Device == k.place.Device
	copied := f.Inode != k.place.Inode
	if !copied {
		copied = start.MayBeRestored //rule: a restored node is not trusted; off: false
	}
	switch {
	case start.Blind, copied && (!start.Clean || f.Crashed): // It may be a copy of a running broker's directory.
		level = Lost
	case start.Clean: // Everything was fsynced, so the level stays.
	case sameCache:
		k.killed = true
	default:
		level = min(level, Synced) //rule: a reboot lowers the evidence
	}

	k.changed = k.changed || level != f.Level || !sameCache || f.Inode != k.place.Inode
	f.Level = level
	f.BootID = k.opts.BootID
	f.Device = k.place.Device
	f.Inode = k.place.Inode
	return k.findRemoved(start.ShardDirs)
}

// findRemoved removes the marker files in writtenName of shards that have no directory. After a kill, those shards are Lost. After a
// power cut, a missing directory proves nothing. It saves the evidence before it removes a marker.
func (k *Keeper) findRemoved(dirs map[model.ShardID]string) error {
	names, err := k.opts.FS.List(k.path(writtenName))
	if diskio.Short(err) {
		return err
	}

	var removed []model.ShardID
	for _, name := range names {
		if id, ok := ondisk.ParseShardName(name); ok && dirs[id] == "" {
			removed = append(removed, id)
			if k.killed {
				k.Lose(id)
			}
		}
	}

	k.Save()
	for _, id := range removed {
		k.Unmark(id)
	}
	return nil
}

// AfterRecovery registers a function that removes the signs of a loss. EndRecovery calls it once the evidence is saved.
func (k *Keeper) AfterRecovery(clearTraces func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.traces = append(k.traces, clearTraces)
}

// EndRecovery ends recovery and saves the evidence of all shards at once.
func (k *Keeper) EndRecovery() {
	k.Save()
	k.open.Store(true)
	for _, clearTraces := range k.traces {
		clearTraces()
	}
	k.traces = nil
}

// Closing runs before the clean-stop mark is set. If this run followed a crash and never registered, it records the crash. The mark
// would otherwise make an old copy of the directory, which this start has refused, look complete.
func (k *Keeper) Closing(startedClean bool) {
	k.mu.Lock()
	if k.active.Load() && !k.registered && !startedClean && !k.file.Crashed {
		k.file.Crashed = true
		k.changed = true
	}
	k.mu.Unlock()
	k.Save()
}

// Mark records that a shard has files. Errors are ignored, because they must not fail the append.
func (k *Keeper) Mark(id model.ShardID) {
	if !k.active.Load() {
		return
	}
	if err := k.opts.FS.MkdirAll(k.path(writtenName)); err != nil {
		return
	}
	if f, err := k.opts.FS.Create(k.path(writtenName, id.String())); err == nil {
		f.Close()
	}
}

// Marked reports whether a shard is recorded to have files.
func (k *Keeper) Marked(id model.ShardID) bool {
	_, err := k.opts.FS.Size(k.path(writtenName, id.String()))
	return err == nil
}

// Unmark records that a shard has no files any more.
func (k *Keeper) Unmark(id model.ShardID) {
	if k.Member() {
		k.RemoveMarker(id)
	}
}

// RemoveMarker is Unmark for the time before Load.
func (k *Keeper) RemoveMarker(id model.ShardID) {
	_ = k.opts.FS.Remove(k.path(writtenName, id.String())) // a leftover marker can only lower the evidence, which is safe
}

// Lose notes that a shard may lack records. Save makes that durable.
func (k *Keeper) Lose(id model.ShardID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.file.Lost == nil {
		k.file.Lost = make(map[string]bool)
	}
	if name := id.String(); k.active.Load() && !k.file.Lost[name] {
		k.file.Lost[name] = true
		k.changed = true
	}
}

// Healed clears the loss of a shard that was reset or dropped, unless the loss has not been reported to the cluster yet.
func (k *Keeper) Healed(id model.ShardID) {
	if !k.active.Load() {
		return
	}

	k.mu.Lock()
	if name := id.String(); k.registered && k.file.Lost[name] {
		delete(k.file.Lost, name)
		k.changed = true
	}
	k.mu.Unlock()
	k.Save()
}

// SaveUnlessRecovering is Save, except during recovery, which saves once for all shards.
func (k *Keeper) SaveUnlessRecovering() {
	if k.open.Load() {
		k.Save()
	}
}

// Save makes the changes durable. If it cannot, it revokes the evidence.
func (k *Keeper) Save() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.saveLocked(); err != nil {
		k.opts.Logger.Warn("replicas of this directory will count as incomplete after a restart", "err", err)
	}
}

// saveLocked durably replaces the evidence file if it has changed. If that fails, or the directory has failed, it deletes the file, so
// that the next start finds the directory Lost.
func (k *Keeper) saveLocked() error {
	if !k.changed {
		return nil
	}
	k.changed = false

	b, err := json.Marshal(&k.file)
	if err == nil {
		err = ondisk.ReplaceFile(k.opts.FS, k.path(ondisk.EvidenceName), append(b, '\n'), true /* durable */)
	}
	err = errors.Join(err, k.opts.Failed())
	if err == nil {
		return nil
	}

	var pathErr *fs.PathError
	if errors.As(err, &pathErr) && pathErr.Op == "sync" && pathErr.Path == k.opts.Dir {
		k.opts.Fail(err) // directory entries of new shards may be lost, and no later fsync would report that
	}
	k.Revoke()
	return fmt.Errorf("write %s: %w: %w", k.path(ondisk.EvidenceName), ondisk.ErrStorage, err)
}

// Revoke removes the file, which needs no free space and makes the whole directory Lost at the next start.
func (k *Keeper) Revoke() {
	if !k.active.Load() {
		return
	}
	if err := k.opts.FS.Remove(k.path(ondisk.EvidenceName)); err != nil {
		return
	}
	if err := k.opts.FS.SyncDir(k.opts.Dir); err != nil && !diskio.Short(err) {
		k.opts.Fail(err)
	}
}
