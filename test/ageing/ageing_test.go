package ageing

import (
	"testing"

	bt "millrace/test/brokertest"
)

// The budgets are small, so that a small pile overfills each. What is asserted are counts, since times depend on the host.
func TestN120FullBudgetsHarmNoApplicationThatIsRunning(t *testing.T) {
	bt.Long(t)
	c := start(t, func(*bt.Node) {}, "millrace.producers.bytes.max=1000000", "millrace.groups.bytes.max=1000000",
		"millrace.mqtt.retained.index.bytes.max=200000")
	left, refused := pile{producerStates: 20_000, groups: 3_000, retained: 10_000}, pile{}
	c.beside(func() { refused = c.leave(left) })
	if refused.groups == 0 || refused.groups == left.groups || refused.retained == 0 || refused.retained == left.retained {
		t.Errorf("of %+v, the cluster has refused %+v", left, refused)
	}
	if c.highest(`millrace_budget_evictions_total{budget="producers"}`) == 0 {
		t.Error("no producer was evicted")
	}
	c.check(left, refused)
	c.restart()
	c.beside(func() {})
	c.check(left, refused)
}
