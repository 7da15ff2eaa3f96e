package txn

import "testing"

func TestHangs(t *testing.T) {
	f := func(state string, wantSameEpoch, wantOtherEpoch bool) {
		t.Helper()
		for sameEpoch, want := range map[bool]bool{true: wantSameEpoch, false: wantOtherEpoch} {
			c := Coverage{Phase: ParsePhase(state), Listed: true, SameEpoch: sameEpoch}
			if c.Hangs() != want {
				t.Errorf("%s, %+v: got %v, want %v", state, c, c.Hangs(), want)
			}
			c.Listed = false
			if !c.Hangs() {
				t.Errorf("%s, %+v: a partition that gets no marker must hang", state, c)
			}
		}
	}
	f("Ongoing", false, true)
	f("PrepareCommit", false, false)
	f("PrepareAbort", false, false)
	f("PrepareEpochFence", false, false)
	f("CompleteCommit", true, true)
	f("CompleteAbort", true, true)
	f("Empty", true, true)
	f("Dead", true, true)
}
