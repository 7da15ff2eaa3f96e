package admin

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/kafka/coordinator"
	"millrace/node"
)

// Transactions exports the transaction coordinator, where it runs, and what holds up readers of the partitions led here. No
// series names a transactional id or a partition, and all are counted when they are scraped.
func Transactions(s *coordinator.Service, n *node.Node) prometheus.Collector {
	c := &collector{}
	c.transactionCoordinator(s)
	c.heldPartitions(n)
	return c
}

func gaugeOf[N int | int64 | float64](d *prometheus.Desc, n N) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n))
}

func (c *collector) transactionCoordinator(s *coordinator.Service) {
	ids := c.describe("transactional_ids", "Transactional ids that are kept.")
	idsLimit := c.describe("transactional_ids_limit", "Limit of transactional ids; beyond it the longest idle is forgotten.")
	open := c.describe("transactions_open", "Transactions that have begun and are not decided.")
	oldest := c.describe("transactions_oldest_open_seconds", "Age of the oldest of them.")
	owed := c.describe("transactions_markers_owed", "Partitions of the transactions that are decided and still lack a marker somewhere.")
	oldestOwed := c.describe("transactions_oldest_owed_seconds", "Longest time since the decision of one of them.")
	ended := c.describe("transactions_ended_total", "Transactions by outcome: commit or abort by their producer, timeout, or fenced by a new producer.", "outcome")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		m, ok := s.TransactionMetrics()
		if !ok {
			return
		}
		out <- gaugeOf(ids, m.IDs)
		out <- gaugeOf(idsLimit, m.IDsMax)
		out <- gaugeOf(open, m.Open)
		out <- gaugeOf(oldest, m.OldestOpen.Seconds())
		out <- gaugeOf(owed, m.MarkersOwed)
		out <- gaugeOf(oldestOwed, m.OldestOwed.Seconds())
		for outcome, n := range map[string]int64{"commit": m.Ends.Commit, "abort": m.Ends.Abort, "timeout": m.Ends.Timeout, "fenced": m.Ends.Fenced} {
			out <- prometheus.MustNewConstMetric(ended, prometheus.CounterValue, float64(n), outcome)
		}
	})
}

func (c *collector) heldPartitions(n *node.Node) {
	held := c.describe("transactions_held_partitions", "Partitions led here that have an open transaction.")
	oldest := c.describe("transactions_held_oldest_seconds", "Age of the oldest transaction that is open in them.")
	lag := c.describe("transactions_held_records", "Offsets from the last stable offset to the high watermark, summed over them.")
	overdue := c.describe("transactions_overdue_partitions", "Those with a transaction that has been open for longer than transaction.max.timeout.ms.")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		var age time.Duration
		var records int64
		list, late := ledHeldShards(n), 0
		for _, h := range list {
			var own time.Duration
			for _, o := range h.Open {
				own = max(own, o.Age)
			}
			age, records, late = max(age, own), records+h.HighWatermark-h.LastStable, late+oneIf(own > n.Config.TransactionTimeoutMax)
		}
		out <- gaugeOf(held, len(list))
		out <- gaugeOf(oldest, age.Seconds())
		out <- gaugeOf(lag, records)
		out <- gaugeOf(overdue, late)
	})
}
