package datadir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"millrace/internal/sys"
)

// Both files are stored next to the cluster state, not in it, so that they survive when it is replaced by an older copy.
const (
	// HoldName stops retention and compaction for as long as it exists. Only the operator removes it.
	HoldName = "retention.hold"
	// configsName records the version of the cluster state in which configs last changed.
	configsName = "configs.json"
)

type configsFile struct {
	StateVersion uint64 `json:"state_version"`
}

// HoldPath returns the path of the file that stops retention and compaction.
func (d *Set) HoldPath() string { return filepath.Join(d.list[0].path, HoldName) }

// RetentionHeld reports whether the file at HoldPath exists. It may block.
func (d *Set) RetentionHeld() bool {
	_, err := sys.Lstat(d.HoldPath())
	return err == nil
}

// Hold stops retention and compaction, for use when the cluster state may be missing config changes. dir is the data directory
// that holds the cluster state.
func Hold(dir string) error {
	return writeJSON(filepath.Join(dir, HoldName), map[string]string{"reason": "the cluster state may be missing config changes"})
}

// NoteConfigChange durably records that configs changed in a version of the cluster state.
func (d *Set) NoteConfigChange(stateVersion uint64) error {
	return writeJSON(filepath.Join(d.list[0].path, configsName), configsFile{stateVersion})
}

// HoldIfConfigsWereLost stops retention and compaction if the cluster state is older than the last config change, or if that
// cannot be determined. Otherwise an older retention limit or cleanup policy would apply again and could delete records.
func (d *Set) HoldIfConfigsWereLost(stateVersion uint64) error {
	content, err := sys.ReadFile(filepath.Join(d.list[0].path, configsName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var noted configsFile
	if err == nil && json.Unmarshal(content, &noted) == nil && noted.StateVersion <= stateVersion {
		return nil
	}
	if err := Hold(d.list[0].path); err != nil {
		return err
	}
	return d.NoteConfigChange(stateVersion)
}
