package verdict

import (
	"slices"
	"testing"

	"millrace/meta/cluster"
)

func TestScriptedLinkIsLostOnlyWhileThePeersKeepNamingAnotherController(t *testing.T) {
	const self, none = 1, cluster.NoLeader
	var l ControllerLink
	f := func(when string, logHealthy bool, named []int32, want ...int32) {
		t.Helper()
		var got []int32
		for range want {
			l.Observe(self, named, logHealthy)
			got = append(got, l.Lost())
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: round after round, the lost controller is %v, want %v", when, got, want)
		}
	}
	f("without a quorum", true, []int32{none, none}, none, none, none, none)
	f("while the peers still name this node", true, []int32{self}, none, none, none, none)
	f("with a lost link", true, []int32{none, 0}, none, none, 0, 0)
	f("after an election", true, []int32{3, 3}, none, none, 3)
	f("with a lease", true, nil, none)
	f("without it again", true, []int32{3}, none, none, 3)
	f("while the Raft log waits", false, []int32{3}, none, none, none, none)
}
