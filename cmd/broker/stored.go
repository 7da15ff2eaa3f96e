package broker

import (
	"context"
	"path/filepath"

	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/node/datadir"
)

// isNew reports whether no start has got past checkOrphans with this state. The first meta.copy has a feature level, but no broker.
func isNew(image *cluster.Image) bool {
	return len(image.Brokers()) == 0 && image.Level == cluster.LevelAlone
}

// storedImage reads the cluster state of a data directory, whether or not a broker runs on it. It returns nil if it cannot.
func storedImage(ctx context.Context, dir string) *cluster.Image {
	o := meta.Options{Dir: filepath.Join(dir, datadir.StateName), Machines: newMachines()}
	if meta.Peek(ctx, o) != nil {
		return nil
	}
	return o.Machines[clusterMachine].(*cluster.Machine).Image()
}
