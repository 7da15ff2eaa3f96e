package admin

import (
	"testing"

	"millrace/kafka/group/progress"
)

func TestPartitionsWithoutAnOffsetCountOnceInAGroupsDetail(t *testing.T) {
	r := &progress.Report{Uncommitted: &progress.Uncommitted{Partitions: 2, Lag: 2000, Unknown: 1}}
	var g groupDetail
	g.setVerdict(r) // As in the cached row.
	new(view).listOffsets(&g, nil)
	g.setVerdict(r)
	if g.Uncommitted != 2 || g.lag != 2000 || g.Unknown != 1 {
		t.Errorf("got %d partitions with a lag of %d, and %d unknown ones; want %+v", g.Uncommitted, g.lag, g.Unknown, *r.Uncommitted)
	}
}
