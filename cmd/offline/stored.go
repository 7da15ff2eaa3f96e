package offline

import (
	"context"
	"path/filepath"

	"millrace/diskio"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/datadir"
	"millrace/node/membership"
)

// IsNew reports whether no broker has ever finished starting on this cluster state. Such a state may already have a feature
// level, but has no registered broker.
func IsNew(image *cluster.Image) bool {
	return len(image.Brokers()) == 0 && image.Level == cluster.LevelAlone
}

// storedImage reads the cluster state of a data directory, whether or not a broker runs on it. It returns nil if it cannot.
func storedImage(ctx context.Context, dir string) *cluster.Image {
	o := meta.Options{Dir: filepath.Join(dir, datadir.StateName), Machines: NewMachines()}
	if meta.Peek(ctx, o) != nil {
		return nil
	}
	return o.Machines[ClusterMachine].(*cluster.Machine).Image()
}

// BackedUpImage returns the cluster state in a backup.
func BackedUpImage(state []byte) (*cluster.Image, error) {
	machines := NewMachines()
	err := meta.LoadBackup(state, machines)
	return machines[ClusterMachine].(*cluster.Machine).Image(), err
}

// Running reports whether a broker runs on the data directories. If its cluster state can be read, it also returns the directory
// of that state and the brokers that are registered in it.
func Running(ctx context.Context, dataDirs []string) (stateDir string, brokers []*cluster.Broker, running bool) {
	for _, dir := range datadir.Siblings(dataDirs...) {
		if !diskio.LockOwned(filepath.Join(dir, datadir.LockName)) {
			continue
		}
		running = true
		for range 3 { // the broker may replace a file while it is read
			if image := storedImage(ctx, dir); image != nil {
				return dir, image.Brokers(), true
			}
		}
	}
	return "", nil, running
}

// StoredImage returns the cluster state in one of the data directories, nil if none can be read.
func StoredImage(ctx context.Context, dataDirs []string) (image *cluster.Image) {
	dataDirs = datadir.Siblings(dataDirs...)
	for i := 0; image == nil && i < len(dataDirs); i++ {
		image = storedImage(ctx, dataDirs[i])
	}
	return image
}

// StoredSettings returns the settings that are in force for a broker on its data directories, or nil if no cluster state can be read.
func StoredSettings(ctx context.Context, static *config.Broker) *config.Resolver {
	image := StoredImage(ctx, static.DataDirs)
	if image == nil {
		return nil
	}
	id, recorded := membership.RecordedNodeID(static.DataDirs)
	if !recorded {
		id = static.NodeID
	}
	return image.Settings(static, id)
}
