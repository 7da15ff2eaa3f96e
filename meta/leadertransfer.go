package meta

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
)

// TransferLeadership hands the leadership to another voter and waits until one leads. It does nothing on a follower, or if no other
// voter is alive. It polls, and starts a failed transfer again, until ctx ends.
func (n *Node) TransferLeadership(ctx context.Context) error {
	for begun := false; ; begun = true {
		waits := make(chan bool, 1)
		advance := func(l *loop) {
			transferring := l.handOver()
			waits <- transferring || (begun && l.awaitsHeir())
		}
		if err := n.post(ctx, advance); err != nil {
			return err
		}

		wait, err := receive(ctx, n, waits)
		if !wait {
			return err
		}
		if _, err := receive(ctx, n, time.After(callPause/2)); err != nil {
			return err
		}
	}
}

// awaitsHeir reports whether the target of the last transfer may still be campaigning.
func (l *loop) awaitsHeir() bool {
	return l.raft.BasicStatus().Lead == raft.None && l.alive(l.office.heir)
}

// handOver starts a leadership transfer and reports whether one is in progress. It returns false on a follower, and if no other
// voter is alive and staying.
func (l *loop) handOver() bool {
	status := l.raft.BasicStatus()
	if status.LeadTransferee != raft.None {
		return true
	}
	if status.RaftState != raft.StateLeader {
		return false
	}

	heirs := slices.DeleteFunc(l.candidates(), func(c candidate) bool {
		return c.leader || !slices.Contains(l.conf.Voters, c.ID) || !c.alive || c.Leaving
	})
	if len(heirs) == 0 {
		return false
	}

	// The best heir is not stopping, is caught up, and was heard from last.
	slices.SortStableFunc(heirs, func(a, b candidate) int {
		return cmp.Or(
			oneIf(a.stopped)-oneIf(b.stopped),
			oneIf(b.fit)-oneIf(a.fit),
			l.heard[b.ID].Compare(l.heard[a.ID]),
		)
	})
	heir := heirs[0].ID
	if heir == l.office.heir && len(heirs) > 1 {
		heir = heirs[1].ID // The last transfer went to the best one, and has failed.
	}

	l.office.heir = heir
	l.raft.TransferLeader(heir)
	return true
}
