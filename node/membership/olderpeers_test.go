package membership

import (
	"context"
	"testing"

	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/netio/peer"
)

func TestOlderPeerIsFoundOrRuledOutByAMajority(t *testing.T) {
	own := peer.Identity{ClusterID: "c", Member: 1}
	members := []meta.Member{{ID: 1, Voter: true}, {ID: 2, Voter: true}, {ID: 3, Voter: true}, {ID: 4}}
	f := func(wantAddress string, wantKnown bool, answers ...answer) {
		t.Helper()
		if address, known := olderPeer(own, members, answers); address != wantAddress || known != wantKnown {
			t.Errorf("got %q and known = %v, want %q and %v", address, known, wantAddress, wantKnown)
		}
	}
	current := func(member uint64) answer {
		return answer{id: peer.Identity{ClusterID: "c", Member: member}, Floor: cluster.LevelFloor}
	}
	older := func(id peer.Identity) answer { return answer{asked: "old", id: id, Floor: cluster.LevelFloor - 1} }
	silent := answer{err: context.DeadlineExceeded}

	f("", true, current(2), silent)
	f("", false, silent, silent)
	f("", false, current(1), current(4), silent)
	f("old", true, current(2), current(3), older(peer.Identity{ClusterID: "c", Member: 4}))
	f("old", true, current(2), answer{asked: "old", err: peer.ErrVersion})
	f("", true, current(2), older(peer.Identity{ClusterID: "another", Member: 3}))
	f("", true, current(2), older(peer.Identity{ClusterID: "c", Recovery: 1, Member: 3}))
}
