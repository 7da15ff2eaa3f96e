package datadir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"millrace/internal/sys"
)

// HoldName stops a broker's retention and compaction for as long as any of its data directories has it. Only the operator removes it.
const HoldName = "retention.hold"

type configsFile struct {
	StateVersion uint64 `json:"state_version"`
}

// configChanges tracks how far the configsFile lags behind the cluster state.
type configChanges struct {
	changed atomic.Uint64 // the version of the state in which configs last changed
	chore   chore

	writing sync.Mutex
	written uint64 // the value of changed at the last write
}

// Holds returns the paths of the files that stop retention and compaction. For a further directory that does not answer, its last
// answer counts. It may block.
func (d *Set) Holds() (paths []string) {
	d.list[0].lookForHold()
	d.inFurther(HoldName, (*directory).lookForHold)
	for _, at := range d.list {
		if at.held.Load() {
			paths = append(paths, filepath.Join(at.path, HoldName))
		}
	}
	return paths
}

// HadHold reports whether a data directory had the file at the last look. It does not block.
func (d *Set) HadHold(dir string) bool {
	return slices.ContainsFunc(d.list, func(at *directory) bool { return at.path == dir && at.held.Load() })
}

func (at *directory) lookForHold() {
	_, err := sys.Lstat(filepath.Join(at.path, HoldName))
	at.held.Store(err == nil)
}

// RetentionHeld reports whether there are Holds. It may block.
func (d *Set) RetentionHeld() bool { return len(d.Holds()) > 0 }

// Hold stops retention and compaction, for use when the cluster state may be missing config changes.
func Hold(dir string) error {
	return writeJSON(filepath.Join(dir, HoldName), map[string]string{"reason": "the cluster state may be missing config changes"})
}

// RemoveHolds lets retention and compaction go on at the broker that dir belongs to.
func RemoveHolds(dir string) error {
	for _, path := range Siblings(dir) {
		if err := sys.Remove(filepath.Join(path, HoldName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// NoteConfigChange records in the background that configs changed in a version of the cluster state. It does not block, because
// all offset commits wait while Raft applies the change.
func (d *Set) NoteConfigChange(stateVersion uint64) {
	d.configs.changed.Store(stateVersion)
	d.configs.chore.start(&d.chores, d.SyncConfigChanges)
}

// SyncConfigChanges returns once the changes given to NoteConfigChange are durably recorded, or the failure is logged. Call it
// before a change is acknowledged to a client. It waits for the copies as long as UpdateCopies does.
func (d *Set) SyncConfigChanges() {
	d.configs.writing.Lock()
	defer d.configs.writing.Unlock()

	version := d.configs.changed.Load()
	if version == d.configs.written {
		return
	}
	if err := d.writeConfigsFile(version); err != nil {
		d.log.Warn("a repair of the cluster state would not notice the loss of this change of configs", "err", err)
	}
	d.configs.written = version
}

func (d *Set) writeConfigsFile(stateVersion uint64) error {
	if err := writeJSON(filepath.Join(d.list[0].path, configsName), configsFile{stateVersion}); err != nil {
		return err
	}
	d.UpdateCopies(configsName)
	return nil
}

// HoldIfConfigsWereLost stops retention and compaction if the cluster state is older than the last config change, or if that
// cannot be determined. Otherwise an older retention limit or cleanup policy would apply again and could delete records. Call it
// before this start changes the state.
func (d *Set) HoldIfConfigsWereLost(stateVersion uint64) error {
	var noted uint64
	if content, err := sys.ReadFile(filepath.Join(d.list[0].path, configsName)); !errors.Is(err, fs.ErrNotExist) {
		noted = notedVersion(content)
	}
	lost := noted > stateVersion
	for _, content := range d.Copies(configsName) {
		//rule: an old state volume holds retention; off: false
		wentBack := notedVersion(content) > noted // A copy is written after its original.
		lost = lost || wentBack
	}
	if !lost {
		d.UpdateCopies(configsName)
		return nil
	}

	if err := Hold(d.list[0].path); err != nil {
		return err
	}
	d.list[0].held.Store(true)
	// The broker's registration makes the next version. Noting that one exposes the same old state if it is put back again.
	return d.writeConfigsFile(stateVersion + 1)
}

// notedVersion returns the version in a configsFile, or the highest possible one if it is damaged.
func notedVersion(content []byte) uint64 {
	var noted configsFile
	if json.Unmarshal(content, &noted) != nil {
		return math.MaxUint64
	}
	return noted.StateVersion
}
