package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"millrace/meta"
	"millrace/netio/peer"
)

// checkReturn returns an error if a node that has a Raft log must not resume its membership: because it is already running
// elsewhere, --cluster lists another cluster, or the cluster has continued without it.
func (a *Agent) checkReturn(ctx context.Context, id meta.Identity, answers []answer) error {
	var elsewhere []string
	for _, r := range answers {
		for _, m := range r.Members {
			if r.id.ClusterID == id.ClusterID && m.ID == id.Member && m.Address != a.self.Address && m.Address != a.record.Address {
				elsewhere = append(elsewhere, m.Address)
			}
		}
	}
	for _, r := range append(a.survey(ctx, elsewhere), answers...) {
		if !r.self && r.id == peer.Identity(id) {
			return fmt.Errorf("node %d is already running at %s, and %s is a copy of its directory (DUPLICATE_BROKER_REGISTRATION); "+
				"stop that node first, or give a new node an empty --data-dir", id.NodeID, r.asked, a.dataDir())
		}
	}
	return cmp.Or(a.checkList(id.ClusterID, answers), a.checkStanding(id, answers))
}

// checkList refuses a --cluster list that names a node of another cluster. Addresses of known peers are exempt: if a foreign
// node answers at one, that node is misconfigured, not this one.
func (a *Agent) checkList(clusterID string, answers []answer) error {
	for _, r := range answers {
		if r.id.ClusterID != "" && r.id.ClusterID != clusterID &&
			slices.Contains(a.list, r.asked) && !slices.Contains(a.record.Peers, r.asked) {
			return fmt.Errorf("%s belongs to cluster %s, but %s in --cluster belongs to cluster %s (INCONSISTENT_CLUSTER_ID); "+
				"correct --cluster, or join with an empty --data-dir", a.dataDir(), clusterID, r.asked, r.id.ClusterID)
		}
	}
	return nil
}

// checkStanding returns an error if this member was removed, or the cluster was recovered without it.
func (a *Agent) checkStanding(id meta.Identity, answers []answer) error {
	for _, r := range answers {
		switch {
		case r.id.ClusterID != id.ClusterID || r.id.Recovery < id.Recovery:
		case r.id.Recovery > id.Recovery:
			return fmt.Errorf("%s reports that the cluster was recovered without this node (`millrace cluster recover`); %s",
				r.asked, meta.RejoinAdvice(a.options.Meta.Dir))
		case r.Former:
			return a.errRemoved()
		}
	}
	return nil
}

func (a *Agent) errRemoved() error {
	return fmt.Errorf("%w, or another took its place as node %d; to add it again with the partitions that it has, "+
		"stop that other node, move %s/meta away and start this one; `millrace topic elect --unclean` then brings back what is offline",
		meta.ErrRemoved, a.self.NodeID, a.dataDir())
}

// checkSoleVoter refuses to start from a backup taken before the cluster grew, which would lead a second cluster with the same
// id. A genuine sole voter knows every member and every log entry.
func (a *Agent) checkSoleVoter() error {
	id, view := a.Meta.Identity(), a.Meta.Membership()
	for _, r := range a.firstSurvey {
		if !a.Meta.IsLeader() || r.id.ClusterID != id.ClusterID || r.id.Recovery != id.Recovery || len(r.Members) == 0 {
			continue
		}
		known := slices.Contains(view.Former, r.id.Member) ||
			slices.ContainsFunc(view.Members, func(m meta.Member) bool { return m.ID == r.id.Member })
		if !known || r.Applied >= a.Meta.Metrics().Applied.Load() {
			dir := a.options.Meta.Dir
			return fmt.Errorf("%s is an old copy: %s knows a later state of the cluster; %s", dir, r.asked, meta.RejoinAdvice(dir))
		}
	}
	return nil
}
