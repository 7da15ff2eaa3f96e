package membership

import (
	"context"
	"testing"

	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/netio/peer"
)

func floorMembers() (own peer.Identity, members []meta.Member) {
	return peer.Identity{ClusterID: "c", Member: 1}, []meta.Member{{ID: 1, Voter: true}, {ID: 2, Voter: true}, {ID: 3, Voter: true}, {ID: 4}}
}

func TestOlderPeerIsFoundOrRuledOutByAMajority(t *testing.T) {
	own, members := floorMembers()
	f := func(wantAddress string, wantKnown bool, answers ...answer) {
		t.Helper()
		if found, awaited := judgeFloor(own, config.KeepNever, members, answers); found.Older != wantAddress || (awaited == "") != wantKnown {
			t.Errorf("got %q and a wait for %q, want %q and known = %v", found.Older, awaited, wantAddress, wantKnown)
		}
	}
	current := func(member uint64) answer {
		return answer{id: peer.Identity{ClusterID: "c", Member: member}, Floor: cluster.LevelFloor, Keep: config.KeepNever}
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

func TestLowestKeepAwaitsEveryMemberThatCouldLowerIt(t *testing.T) {
	own, members := floorMembers()
	// The first value is this node's, and the members beyond the last are silent. A want of "" is a wait.
	f := func(want config.Keep, keeps ...config.Keep) {
		t.Helper()
		var answers []answer
		for i, keep := range keeps[1:] {
			answers = append(answers, answer{id: peer.Identity{ClusterID: "c", Member: uint64(i + 2)}, Floor: cluster.LevelFloor, Keep: keep})
		}
		if found, awaited := judgeFloor(own, keeps[0], members, answers); found.Keep != want || (awaited != "") != (want == "") {
			t.Errorf("%v: got %q and a wait for %q, want %q", keeps, found.Keep, awaited, want)
		}
	}
	f("true", "true", "true", "true", "true")
	f("auto", "true", "true", "true", "auto")
	f("auto", "auto", "true", "true", "true")
	f("", "auto", "auto", "auto")
	f("false", "auto", "false")
	f("false", "false", "true")
}
