package cli

import (
	"strings"
	"testing"

	"millrace/node/repair"
)

func TestV108DamageThatMayBeRepairedHoldsUpARestart(t *testing.T) {
	damage := []repair.Finding{{Topic: "orders", Offset: 3, NextGood: 5, State: "stranded", Remedy: "start node 2"}}
	c := clusterStatus{Nodes: []nodeStatus{{ID: 1, State: "up", Directories: []repair.Report{{Damage: damage}}}}}
	c.report(c.health(new(clusterView)).Conditions()...)
	if subjectsOf(c.Findings) != "node 1 has damaged records" {
		t.Errorf("--wait blames %q", subjectsOf(c.Findings))
	}
	if c.Healthy || len(c.Advice) != 1 || !strings.Contains(c.Advice[0], "start node 2") {
		t.Errorf("healthy %v with the advice %q", c.Healthy, c.Advice)
	}
}
