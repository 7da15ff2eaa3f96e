package cli

import (
	"context"
	"fmt"
	"slices"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/node/repair"
)

// awaitVerified waits until a node has removed the logs that were moved away from one of its directories, or from all with "".
// Until then they may hold the only intact copy of a record, so the disk must stay.
func awaitVerified(ctx context.Context, a *base.App, s *remote.Session, node int32, dir string) error {
	return await(ctx, a, func() (string, bool, error) {
		v, err := readView(ctx, s)
		if err != nil || !v.up(node) {
			return fmt.Sprintf("node %d has stopped", node), true, err
		}
		nodes := []nodeStatus{{ID: node, State: "up"}}
		addDirectories(ctx, s, nodes)
		if !nodes[0].describesDirs {
			return fmt.Sprintf("waiting for node %d to answer", node), false, nil
		}
		if line := verifying(node, dir, nodes[0].Directories); line != "" {
			return line, false, nil
		}
		return fmt.Sprintf("node %d has removed the moved logs", node), true, nil
	})
}

// verifying describes what awaitVerified waits for, or returns "".
func verifying(node int32, dir string, reports []repair.Report) string {
	logs, why := 0, ""
	for _, r := range reports {
		if dir != "" && r.Dir != dir {
			continue
		}
		logs += r.Moved
		if len(r.Kept) > 0 && why == "" {
			why = "; " + escape.Text(r.Kept[0].Advice())
		}
	}
	if logs == 0 {
		return ""
	}
	return fmt.Sprintf("node %d keeps %s until the new replicas have verified the records%s", node, base.Count(int64(logs), "moved log"), why)
}

// checkNotNeeded refuses to remove a node that is down while others wait for a copy of damaged records, since it may have that.
func checkNotNeeded(ctx context.Context, s *remote.Session, v *clusterView, node int32) error {
	var nodes []nodeStatus
	for _, b := range v.brokers {
		if v.up(b.NodeID) {
			nodes = append(nodes, nodeStatus{ID: b.NodeID, State: "up"})
		}
	}
	addDirectories(ctx, s, nodes)
	for _, n := range nodes {
		for _, r := range n.Directories {
			if i := slices.IndexFunc(r.Damage, func(d repair.Finding) bool { return !d.Lost() }); i >= 0 {
				d := &r.Damage[i]
				return fmt.Errorf("node %d may have the only intact copy of offsets %d to %d of %s:%d, which are damaged on node %d: "+
					"start it until `millrace cluster status` shows no damage, or give them up with --lose-damaged-records",
					node, d.Offset, d.NextGood-1, d.Topic, d.Partition, n.ID)
			}
		}
	}
	return nil
}
