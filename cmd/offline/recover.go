package offline

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"millrace/internal/sys"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/node/datadir"
	"millrace/node/membership"
)

// Recover makes the stopped node in dir the only voter of its cluster. It first passes the node's stored state to report, and
// changes nothing unless apply is set. An old copy of a node or of a single broker also uses it to take over its object store.
// It fails if enough voters are running to form a majority with this node.
func Recover(ctx context.Context, dir string, apply bool, report func(*meta.Survivor)) error {
	if _, err := sys.Stat(filepath.Join(dir, datadir.LockName)); err != nil {
		return fmt.Errorf("%s is not a broker's data directory: %w", dir, err)
	}
	unlock, err := lockOffline(dir)
	if err != nil {
		return err
	}
	defer unlock()
	o := meta.Options{Dir: filepath.Join(dir, datadir.StateName), Machines: NewMachines(), Member: membership.IsMember(dir)}
	survivor, err := meta.ReadSurvivor(ctx, o)
	if err != nil {
		return err
	}
	report(survivor)
	if err := checkMajorityLost(ctx, survivor); err != nil || !apply {
		return err
	}
	// The store has records that are newer than this state, and a retention that was raised since would delete them.
	if image := storedImage(ctx, dir); image == nil || image.Store.Epoch > 0 {
		if err := datadir.Hold(dir); err != nil {
			return err
		}
	}
	o.Machines = NewMachines()
	return meta.Recover(ctx, o, survivor, func() { o.Machines[ClusterMachine].(*cluster.Machine).Recover(survivor.NodeID) })
}

func checkMajorityLost(ctx context.Context, s *meta.Survivor) error {
	var running []string
	voters, own := 0, 0
	for _, m := range s.Members {
		if !m.Voter && !s.FromCopy { // the copy does not say who votes
			continue
		}
		voters++
		if m.ID == s.Member {
			own = 1
		} else if c, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", m.Address); err == nil {
			c.Close()
			running = append(running, fmt.Sprintf("node %d at %s", m.NodeID, m.Address))
		}
	}
	if len(running) == 0 || len(running)+own <= voters/2 {
		return nil
	}
	return fmt.Errorf("the majority does not look lost, since these are running: %s; start this node instead or, if they have lost "+
		"their cluster state, stop them first", strings.Join(running, ", "))
}
