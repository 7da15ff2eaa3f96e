package engine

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

// Evidence rates how much a replica still has of the records that it confirmed under a broker epoch. Higher is better.
type Evidence uint8

// The levels of evidence. The values are stored on disk and must not change.
const (
	Lost   Evidence = iota // any record may be missing
	Synced                 // nothing proves a loss of fsynced records, but damage to the newest ones looks like a torn write
	Intact                 // all records are present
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
	Level       Evidence        `json:"level"`
	Lost        map[string]bool `json:"lost_shards,omitempty"`
	// Crashed means that the registered run did not stop cleanly, although a later one, which never registered, has.
	Crashed bool `json:"crashed,omitempty"`
	// Attempts holds the incarnations, in hex, of the runs that have set out to replace the registration of BrokerEpoch.
	Attempts []string `json:"attempts,omitempty"`
}

// evidenceOptions connect a Keeper to its data directory.
type evidenceOptions struct {
	FS     diskio.FS
	Dir    string
	BootID string // changes whenever the page cache is lost; empty if unknown
	Logger *slog.Logger
	// Fail stops all writes to the directory after a failed fsync. It may call Revoke, and nothing else of the Keeper.
	Fail func(error) error
	// Failed returns why the directory takes no more writes, or nil.
	Failed func() error
}

// evidenceStart is what a start knows of its directory before it recovers the shards.
type evidenceStart struct {
	Place         diskio.Place
	Clean         bool // the clean-stop mark is there
	Blind         bool // recovery cannot detect missing data
	MayBeRestored bool // the directory may be an old copy
	ShardDirs     map[model.ShardID]string
}

// evidenceKeeper maintains a store's evidence file. It writes nothing to a directory that was never registered with a cluster.
type evidenceKeeper struct {
	opts   evidenceOptions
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

// newKeeper returns a keeper that knows nothing until Load.
func newKeeper(o evidenceOptions) *evidenceKeeper { return &evidenceKeeper{opts: o} }

// Member reports whether the directory was ever registered with a cluster, so that its logs may have other replicas.
func (w *evidenceKeeper) Member() bool { return w.active.Load() || w.revoked }

// Active reports whether evidence is kept: the start has found its file, or the directory has been registered since.
func (w *evidenceKeeper) Active() bool { return w.active.Load() }

// Killed reports whether the last stop was not clean, but the page cache has survived it.
func (w *evidenceKeeper) Killed() bool { return w.killed }

// Recovering reports whether EndRecovery has yet to be called.
func (w *evidenceKeeper) Recovering() bool { return !w.open.Load() }

// Level returns the evidence for what a shard has confirmed under a broker epoch.
func (w *evidenceKeeper) Level(id model.ShardID, brokerEpoch int64) Evidence {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file.BrokerEpoch != brokerEpoch || w.file.Lost[id.String()] {
		return Lost
	}
	return w.file.Level
}

// Lowered reports whether the level of the whole directory has fallen since its last registration.
func (w *evidenceKeeper) Lowered() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.active.Load() && w.file.Level < Intact
}

// IsLost reports whether a shard is Lost whatever the broker epoch.
func (w *evidenceKeeper) IsLost(id model.ShardID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.file.Level == Lost || w.file.Lost[id.String()]
}

func (w *evidenceKeeper) path(names ...string) string {
	return filepath.Join(w.opts.Dir, filepath.Join(names...))
}

// Load reads the evidence file and lowers its level according to how the last run ended. It runs before the shards are
// recovered.
func (w *evidenceKeeper) Load(start evidenceStart) error {
	w.place = start.Place
	f := &w.file
	b, err := ondisk.ReadFile(w.opts.FS, w.path(ondisk.EvidenceName), evidenceBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = w.opts.FS.List(w.path(writtenName))
		w.revoked = err == nil
		return nil
	} else if diskio.Short(err) {
		return err
	}
	w.active.Store(true)
	if err != nil || json.Unmarshal(b, f) != nil || f.Version != evidenceVersion || f.Level > Intact {
		*f, w.changed = evidenceFile{Version: evidenceVersion}, true
	}
	level, sameCache := f.Level, f.BootID != "" && f.BootID == w.opts.BootID && f.Device == w.place.Device
	copied := f.Inode != w.place.Inode ||
		start.MayBeRestored //rule: a restored node is not trusted; off: false
	switch {
	case start.Blind, copied && (!start.Clean || f.Crashed): // It may be a copy of a running broker's directory.
		level = Lost
	case start.Clean:
	case sameCache:
		w.killed = true
	default:
		level = min(level, Synced) //rule: a reboot lowers the evidence
	}
	w.changed = w.changed || level != f.Level || !sameCache || f.Inode != w.place.Inode
	f.Level, f.BootID, f.Device, f.Inode = level, w.opts.BootID, w.place.Device, w.place.Inode
	return w.findRemoved(start.ShardDirs)
}

// findRemoved finds shards that have a marker file in writtenName but no directory. After a power cut, that proves nothing.
func (w *evidenceKeeper) findRemoved(dirs map[model.ShardID]string) error {
	names, err := w.opts.FS.List(w.path(writtenName))
	if diskio.Short(err) {
		return err
	}
	var removed []model.ShardID
	for _, name := range names {
		if id, ok := ondisk.ParseShardName(name); ok && dirs[id] == "" {
			removed = append(removed, id)
			if w.killed {
				w.Lose(id)
			}
		}
	}
	w.Save()
	for _, id := range removed {
		w.Unmark(id)
	}
	return nil
}

// AfterRecovery has EndRecovery call a function that removes the signs of a loss, once the evidence is saved.
func (w *evidenceKeeper) AfterRecovery(clearTraces func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.traces = append(w.traces, clearTraces)
}

// EndRecovery ends recovery and saves the evidence of all shards at once.
func (w *evidenceKeeper) EndRecovery() {
	w.Save()
	w.open.Store(true)
	for _, clearTraces := range w.traces {
		clearTraces()
	}
	w.traces = nil
}

// Closing runs before the clean-stop mark is set. A start that has refused an old copy must not make it look like a complete one.
func (w *evidenceKeeper) Closing(startedClean bool) {
	w.mu.Lock()
	if w.active.Load() && !w.registered && !startedClean && !w.file.Crashed {
		w.file.Crashed, w.changed = true, true
	}
	w.mu.Unlock()
	w.Save()
}

// Mark records that a shard has files. Errors are ignored, because they must not fail the append.
func (w *evidenceKeeper) Mark(id model.ShardID) {
	if w.active.Load() && w.opts.FS.MkdirAll(w.path(writtenName)) == nil {
		if f, err := w.opts.FS.Create(w.path(writtenName, id.String())); err == nil {
			f.Close()
		}
	}
}

// Marked reports whether a shard is recorded to have files.
func (w *evidenceKeeper) Marked(id model.ShardID) bool {
	_, err := w.opts.FS.Size(w.path(writtenName, id.String()))
	return err == nil
}

// Unmark records that a shard has no files any more.
func (w *evidenceKeeper) Unmark(id model.ShardID) {
	if w.Member() {
		w.RemoveMarker(id)
	}
}

// RemoveMarker is Unmark for the time before Load.
func (w *evidenceKeeper) RemoveMarker(id model.ShardID) {
	_ = w.opts.FS.Remove(w.path(writtenName, id.String())) // a leftover marker can only lower the evidence, which is safe
}

// Lose notes that a shard may lack records. Save makes that durable.
func (w *evidenceKeeper) Lose(id model.ShardID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file.Lost == nil {
		w.file.Lost = make(map[string]bool)
	}
	if name := id.String(); w.active.Load() && !w.file.Lost[name] {
		w.file.Lost[name], w.changed = true, true
	}
}

// Healed clears the loss of a shard that was reset or dropped, unless the loss has not been reported to the cluster yet.
func (w *evidenceKeeper) Healed(id model.ShardID) {
	if !w.active.Load() {
		return
	}
	w.mu.Lock()
	if name := id.String(); w.registered && w.file.Lost[name] {
		delete(w.file.Lost, name)
		w.changed = true
	}
	w.mu.Unlock()
	w.Save()
}

// SaveUnlessRecovering is Save, except during recovery, which saves once for all shards.
func (w *evidenceKeeper) SaveUnlessRecovering() {
	if w.open.Load() {
		w.Save()
	}
}

// Save makes the changes durable. If it cannot, it revokes the evidence.
func (w *evidenceKeeper) Save() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.saveLocked(); err != nil {
		w.opts.Logger.Warn("replicas of this directory will count as incomplete after a restart", "err", err)
	}
}

func (w *evidenceKeeper) saveLocked() error {
	if !w.changed {
		return nil
	}
	w.changed = false
	b, err := json.Marshal(&w.file)
	if err == nil {
		err = ondisk.ReplaceFile(w.opts.FS, w.path(ondisk.EvidenceName), append(b, '\n'), true)
	}
	err = errors.Join(err, w.opts.Failed())
	if err == nil {
		return nil
	}
	if at := (*fs.PathError)(nil); errors.As(err, &at) && at.Op == "sync" && at.Path == w.opts.Dir {
		w.opts.Fail(err) // directory entries of new shards may be lost, and no later fsync would report that
	}
	w.Revoke()
	return fmt.Errorf("write %s: %w: %w", w.path(ondisk.EvidenceName), ErrStorage, err)
}

// Revoke removes the file, which needs no free space and makes the whole directory Lost at the next start.
func (w *evidenceKeeper) Revoke() {
	if w.active.Load() && w.opts.FS.Remove(w.path(ondisk.EvidenceName)) == nil {
		if err := w.opts.FS.SyncDir(w.opts.Dir); err != nil && !diskio.Short(err) {
			w.opts.Fail(err)
		}
	}
}
