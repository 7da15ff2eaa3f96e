package offline

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"millrace/diskio"
	"millrace/meta"
	"millrace/node/datadir"
	"millrace/node/membership"
)

// Rejoin renames the cluster state of the stopped node in dir, so that its next start gets the state from the other nodes and keeps
// its partitions. It returns the new name, or "" if there was no state. It refuses the only voter, whose state nobody can supply.
func Rejoin(ctx context.Context, dir string) (aside string, _ error) {
	if !membership.IsMember(dir) {
		return "", fmt.Errorf("%s has not run in a cluster, so there is none to rejoin; an empty directory joins by itself", dir)
	}
	fsys, err := diskio.Open(dir, diskio.Options{})
	if err != nil {
		return "", err
	}
	defer fsys.Close()
	lock, err := lockForRepair(dir, fsys)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	state := filepath.Join(dir, datadir.StateName)
	s, err := meta.ReadSurvivor(ctx, meta.Options{Dir: state, Machines: NewMachines(), Member: true})
	if err == nil && !s.FromCopy && !slices.ContainsFunc(s.Members, func(m meta.Member) bool { return m.Voter && m.ID != s.Member }) {
		return "", fmt.Errorf("node %d is the only voter of its cluster: start it as it is, and let the other nodes rejoin", s.NodeID)
	}
	aside = fmt.Sprintf("%s.old-%d", state, time.Now().UnixMilli())
	if err := fsys.Rename(state, aside); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	return aside, fsys.SyncDir(dir)
}
