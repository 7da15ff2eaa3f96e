package broker

import (
	"context"

	"millrace/cmd/offline"
	"millrace/diskio"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/datadir"
)

// This file keeps the released names for work on stored state, which cmd/offline implements.

type (
	// RestoreOptions say which cluster to restore, and into which data directories.
	RestoreOptions = offline.RestoreOptions
	// Restoration is a planned restore. Its method Apply writes it to the data directories.
	Restoration = offline.Restoration
	// Role says whether a data directory holds the cluster state or only partitions.
	Role = datadir.Role
)

// RoleOf reads the role of a data directory.
func RoleOf(path string) (Role, error) { return datadir.RoleOf(path) }

// PlanRestore reads the newest backup in an object store. It changes nothing.
func PlanRestore(ctx context.Context, o RestoreOptions) (*Restoration, error) {
	return offline.PlanRestore(ctx, o)
}

// Recover makes the stopped node in dir the only voter of its cluster. See [offline.Recover].
func Recover(ctx context.Context, dir string, apply bool, report func(*meta.Survivor)) error {
	return offline.Recover(ctx, dir, apply, report)
}

// Repair reports the damage in a data directory and, if apply is set, repairs it. See [offline.Repair].
func Repair(ctx context.Context, dir string, fsys diskio.FS, apply bool, report func(string)) error {
	return offline.Repair(ctx, dir, fsys, apply, report)
}

// SkipEntry drops a Raft log entry that keeps the broker from starting. See [offline.SkipEntry].
func SkipEntry(ctx context.Context, dir string, fsys diskio.FS, index uint64, apply bool, report func(string)) error {
	return offline.SkipEntry(ctx, dir, fsys, index, apply, report)
}

// Running reports whether a broker is running on the data directories. See [offline.Running].
func Running(ctx context.Context, dataDirs []string) (stateDir string, brokers []*cluster.Broker, running bool) {
	return offline.Running(ctx, dataDirs)
}

// StoredImage returns the cluster state stored in the data directories, or nil if none can be read.
func StoredImage(ctx context.Context, dataDirs []string) *cluster.Image {
	return offline.StoredImage(ctx, dataDirs)
}

// StoredTopicConfigs returns a lookup of the topic configs stored in the data directories. See [offline.StoredTopicConfigs].
func StoredTopicConfigs(ctx context.Context, static *config.Broker) func(topic string) *config.Topic {
	return offline.StoredTopicConfigs(ctx, static)
}
