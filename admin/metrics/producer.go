package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/engine/producers"
)

// Producers exports what Budgets does not say of the state of idempotent producers.
func Producers(m *producers.Metrics) prometheus.Collector {
	c := &collector{}
	c.gauge("producer_states", "States of idempotent producers: one for each producer in each replica that it has written to.", &m.States)
	c.counter("producer_states_evicted_in_use_total",
		"Producer states that a follower or a start evicted before they were idle. A retry may then be stored twice.", &m.EvictedInUse)
	return c
}
