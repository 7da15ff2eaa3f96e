package cli

import (
	"strings"
	"testing"

	"millrace/node/repair"
)

func TestV108DamageDoesNotHoldUpTheUpgradeThatRepairsIt(t *testing.T) {
	f := func(earlierRelease, healthy bool, advice string) {
		t.Helper()
		damage := []repair.Finding{{Topic: "orders", Offset: 3, NextGood: 5, State: "stranded"}}
		c := clusterStatus{Nodes: []nodeStatus{
			{ID: 1, State: "up", Directories: []repair.Report{{Damage: damage}}}, {ID: 2, State: "up", earlierRelease: earlierRelease}}}
		c.report(c.health(new(clusterView)).Conditions()...)
		if !healthy && c.trouble() != "node 1 has damaged records" {
			t.Errorf("--wait blames %q", c.trouble())
		}
		if c.Healthy != healthy || len(c.Advice) != 1 || !strings.Contains(c.Advice[0], advice) {
			t.Errorf("healthy %v with the advice %q, want %v with %q", c.Healthy, c.Advice, healthy, advice)
		}
	}
	f(false, false, "start the nodes that are down")
	f(true, true, "go on with the upgrade")
}
