package engine

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// Evidence rates how much a replica still has of the records that it confirmed under a broker epoch. Higher is better.
type Evidence uint8

// The levels of Evidence. The values are stored on disk and must not change.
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

// evidenceKeeper maintains a store's evidence file. It writes nothing to a directory that was never registered with a cluster.
type evidenceKeeper struct {
	store  *Store
	active atomic.Bool // the directory has been registered, in this run or before
	open   atomic.Bool // recovery is over
	killed bool        // the last stop was not clean, but the page cache survived it
	// revoked means that the directory was registered, but has no evidence file, as after a failure of its disk.
	revoked bool

	// What this run's start has found.
	journalFaults []string
	indexRebuilt  bool
	garbled       atomic.Int64 // shards whose logs it cut at invalid bytes
	cutTails      sync.Map     // model.ShardID to *cut tails

	mu         sync.Mutex // held over I/O
	file       evidenceFile
	changed    bool
	registered bool             // the directory has been registered in this run
	traces     []*shardRecovery // recoveries whose clearTraces must wait until the evidence is saved
}

// Evidence returns the evidence level of a shard, or of the directory alone if the shard is not in this store. It may block.
func (s *Store) Evidence(id model.ShardID, brokerEpoch int64) Evidence {
	if sh := s.Shard(id); s.Failed() != nil || sh != nil && sh.damaged() != nil {
		return Lost
	}
	w := &s.evidence
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file.BrokerEpoch != brokerEpoch || w.file.Lost[id.String()] {
		return Lost
	}
	return w.file.Level
}

// MayBeSnapshot reports whether a member's directory has been through a power failure or was copied while in use, and has not been
// registered since. A restored snapshot looks like either. It may block.
func (s *Store) MayBeSnapshot() bool {
	w := &s.evidence
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.active.Load() && w.file.Level < Intact
}

// HasFiles reports whether the shard has a directory.
func (sh *Shard) HasFiles() bool { return sh.dirMade.Load() }

// HasLog reports whether the data directory holds anything of the shard. After a Reset, that is only the offset at which its
// empty log begins. A quarantined shard without files has lost its directory, so its offset does not count.
func (sh *Shard) HasLog() bool {
	return sh.HasFiles() || sh.logStart.Load() > 0 && sh.quarantine.Load() == nil
}

func (w *evidenceKeeper) path(names ...string) string {
	return filepath.Join(w.store.opts.Dir, filepath.Join(names...))
}

// load reads the evidence file and lowers its level according to how the last run ended. It runs before the shards are
// recovered. blind means that recovery cannot detect missing data.
func (w *evidenceKeeper) load(blind bool, dirs map[model.ShardID]string) error {
	s, f := w.store, &w.file
	b, err := ondisk.ReadFile(s.fs, w.path(ondisk.EvidenceName), evidenceBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = s.fs.List(w.path(writtenName))
		w.revoked = err == nil
		return nil
	} else if diskio.Short(err) {
		return err
	}
	w.active.Store(true)
	if err != nil || json.Unmarshal(b, f) != nil || f.Version != evidenceVersion || f.Level > Intact {
		*f, w.changed = evidenceFile{Version: evidenceVersion}, true
	}
	level, sameCache := f.Level, f.BootID != "" && f.BootID == s.opts.BootID && f.Device == s.place.Device
	clean := s.cleanMark.Load()
	copied := f.Inode != s.place.Inode ||
		s.opts.MayBeRestored //rule: a restored node is not trusted; off: false
	switch {
	case blind, copied && (!clean || f.Crashed): // It may be a copy of a running broker's directory.
		level = Lost
	case clean:
	case sameCache:
		w.killed = true
	default:
		level = min(level, Synced) //rule: a reboot lowers the evidence
	}
	w.changed = w.changed || level != f.Level || !sameCache || f.Inode != s.place.Inode
	f.Level, f.BootID, f.Device, f.Inode = level, s.opts.BootID, s.place.Device, s.place.Inode
	return w.findRemoved(dirs)
}

// findRemoved finds shards that have a marker file in writtenName but no directory. After a power cut, that proves nothing.
func (w *evidenceKeeper) findRemoved(dirs map[model.ShardID]string) error {
	names, err := w.store.fs.List(w.path(writtenName))
	if diskio.Short(err) {
		return err
	}
	var removed []model.ShardID
	for _, name := range names {
		if id, ok := ondisk.ParseShardName(name); ok && dirs[id] == "" {
			removed = append(removed, id)
			if w.killed {
				w.lose(id)
			}
		}
	}
	w.save()
	for _, id := range removed {
		w.unmark(id)
	}
	return nil
}

// recovered ends recovery and saves the evidence of all shards at once.
func (w *evidenceKeeper) recovered() {
	w.save()
	w.open.Store(true)
	for _, r := range w.traces {
		r.clearTraces()
	}
	w.traces = nil
}

// closing runs before the clean-stop mark is set. A start that has refused an old copy must not make it look like a complete one.
func (w *evidenceKeeper) closing() {
	w.mu.Lock()
	if w.active.Load() && !w.registered && !w.store.clean && !w.file.Crashed {
		w.file.Crashed, w.changed = true, true
	}
	w.mu.Unlock()
	w.save()
}

// mark records that a shard has files. Errors are ignored, because they must not fail the append.
func (w *evidenceKeeper) mark(id model.ShardID) {
	if w.active.Load() && w.store.fs.MkdirAll(w.path(writtenName)) == nil {
		if f, err := w.store.fs.Create(w.path(writtenName, id.String())); err == nil {
			f.Close()
		}
	}
}

func (w *evidenceKeeper) unmark(id model.ShardID) {
	if w.active.Load() || w.revoked {
		w.removeMarker(id)
	}
}

func (w *evidenceKeeper) removeMarker(id model.ShardID) {
	_ = w.store.fs.Remove(w.path(writtenName, id.String())) // a leftover marker can only lower the evidence, which is safe
}

// lose notes that a shard may lack records. save makes that durable.
func (w *evidenceKeeper) lose(id model.ShardID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file.Lost == nil {
		w.file.Lost = make(map[string]bool)
	}
	if name := id.String(); w.active.Load() && !w.file.Lost[name] {
		w.file.Lost[name], w.changed = true, true
	}
}

// healed clears the loss of a shard that was reset or dropped, unless the loss has not been reported to the cluster yet.
func (w *evidenceKeeper) healed(id model.ShardID) {
	if !w.active.Load() {
		return
	}
	w.mu.Lock()
	if name := id.String(); w.registered && w.file.Lost[name] {
		delete(w.file.Lost, name)
		w.changed = true
	}
	w.mu.Unlock()
	w.save()
}

// saveIfOpen is save, except during recovery, which saves once for all shards.
func (w *evidenceKeeper) saveIfOpen() {
	if w.open.Load() {
		w.save()
	}
}

func (w *evidenceKeeper) save() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.saveLocked(); err != nil {
		w.store.log.Warn("replicas of this directory will count as incomplete after a restart", "err", err)
	}
}

func (w *evidenceKeeper) saveLocked() error {
	if !w.changed {
		return nil
	}
	w.changed = false
	b, err := json.Marshal(&w.file)
	if err == nil {
		err = ondisk.ReplaceFile(w.store.fs, w.path(ondisk.EvidenceName), append(b, '\n'), true)
	}
	err = errors.Join(err, w.store.Failed())
	if err == nil {
		return nil
	}
	if at := (*fs.PathError)(nil); errors.As(err, &at) && at.Op == "sync" && at.Path == w.store.opts.Dir {
		w.store.fail(err) // directory entries of new shards may be lost, and no later fsync would report that
	}
	w.revoke()
	return fmt.Errorf("write %s: %w: %w", w.path(ondisk.EvidenceName), ErrStorage, err)
}

// revoke removes the file, which needs no free space and makes the whole directory Lost at the next start.
func (w *evidenceKeeper) revoke() {
	if s := w.store; w.active.Load() && s.fs.Remove(w.path(ondisk.EvidenceName)) == nil {
		if err := s.fs.SyncDir(s.opts.Dir); err != nil && !diskio.Short(err) {
			s.fail(err)
		}
	}
}
