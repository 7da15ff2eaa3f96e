package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"millrace/internal/sleep"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/netio/peer"
)

// FindOlderPeer returns the address of a running node whose program would serve below cluster.LevelFloor, or "" if there is none. It
// waits until it finds one, or a majority of the voters has answered. Such a node may serve at higher levels too, so the answer matters
// only while the cluster is below the floor.
func (a *Agent) FindOlderPeer(ctx context.Context) (address string, err error) {
	defer a.options.OnWait(nil)
	for {
		members := a.Meta.Members()
		answers := a.survey(ctx, a.list, addresses(members))
		if older, known := olderPeer(peer.Identity(a.Meta.Identity()), members, answers); known {
			return older, nil
		}

		a.wait(fmt.Errorf("the feature level is raised once a majority of the voters answers: %s", absentees(answers, a.Meta.ClusterID())))
		if !sleep.For(ctx, 5*pollInterval) {
			return "", context.Cause(ctx)
		}
	}
}

// olderPeer judges one survey. A silent node counts as stopped only beside a majority that has answered, since the silent ones
// could otherwise be a cluster that serves.
func olderPeer(own peer.Identity, members []meta.Member, answers []answer) (address string, known bool) {
	var current []uint64
	for _, r := range answers {
		ours := r.err == nil && r.id.ClusterID == own.ClusterID && r.id.Recovery == own.Recovery
		if errors.Is(r.err, peer.ErrVersion) || (ours && r.Floor < cluster.LevelFloor) {
			return r.asked, true
		}
		if ours {
			current = append(current, r.id.Member)
		}
	}

	voters, answered := 0, 0
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if m.ID == own.Member || slices.Contains(current, m.ID) {
			answered++
		}
	}
	return "", answered > voters/2
}
