package datadir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Both files lie beside the cluster state, so that they stay when it is replaced by an older one.
const (
	// HoldName stops retention and compaction for as long as it exists. Only the operator removes it.
	HoldName = "retention.hold"
	// configsName has the version of the cluster state in which configs last changed.
	configsName = "configs.json"
)

type configsFile struct {
	StateVersion uint64 `json:"state_version"`
}

// HoldPath returns the path of the file that stops retention and compaction.
func (d *Set) HoldPath() string { return filepath.Join(d.list[0].path, HoldName) }

// RetentionHeld reports whether the file at HoldPath exists. It may block.
func (d *Set) RetentionHeld() bool {
	_, err := os.Lstat(d.HoldPath())
	return err == nil
}

// Hold stops retention and compaction in the data directory that has the cluster state, which may lack changes of configs.
func Hold(dir string) error {
	return writeJSON(filepath.Join(dir, HoldName), map[string]string{"reason": "the cluster state may lack changes of configs"})
}

// NoteConfigChange durably records that configs changed in a version of the cluster state.
func (d *Set) NoteConfigChange(stateVersion uint64) error {
	return writeJSON(filepath.Join(d.list[0].path, configsName), configsFile{stateVersion})
}

// HoldIfConfigsWereLost stops retention and compaction if the cluster state is older than the last change of configs, or if that
// cannot be told. A limit that was raised, or a policy that was changed, would otherwise be back in force.
func (d *Set) HoldIfConfigsWereLost(stateVersion uint64) error {
	content, err := os.ReadFile(filepath.Join(d.list[0].path, configsName))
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
