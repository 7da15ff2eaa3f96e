package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/admin/census"
	"millrace/kafka/coordinator"
	"millrace/node"
)

// Transactions exports the transaction coordinator, on the node where it runs, and the open transactions in the partitions that
// this node leads. No series names a transactional id or a partition, and all are computed at each scrape.
func Transactions(s *coordinator.Service, n *node.Node) prometheus.Collector {
	c := &collector{}
	c.transactionCoordinator(s)
	c.heldPartitions(n)
	return c
}

func (c *collector) transactionCoordinator(s *coordinator.Service) {
	ids := c.describe("transactional_ids", "Transactional ids that the coordinator stores.")
	idsLimit := c.describe("transactional_ids_limit", "Limit of transactional ids; beyond it the one idle for longest is evicted.")
	open := c.describe("transactions_open", "Transactions that have begun and are not decided.")
	oldest := c.describe("transactions_oldest_open_seconds", "Age of the oldest open transaction.")
	owed := c.describe("transactions_markers_owed", "Partitions of the transactions that are decided and still lack a marker somewhere.")
	oldestOwed := c.describe("transactions_oldest_owed_seconds", "Longest time that a decided transaction has waited for its markers.")
	ended := c.describe("transactions_ended_total",
		"Transactions by outcome: commit or abort by their producer, timeout, or fenced by a new producer.", "outcome")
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
		ends := map[string]int64{"commit": m.Ends.Commit, "abort": m.Ends.Abort, "timeout": m.Ends.Timeout, "fenced": m.Ends.Fenced}
		for outcome, n := range ends {
			out <- prometheus.MustNewConstMetric(ended, prometheus.CounterValue, float64(n), outcome)
		}
	})
}

func (c *collector) heldPartitions(n *node.Node) {
	held := c.describe("transactions_held_partitions", "Partitions led by this node that have an open transaction.")
	oldest := c.describe("transactions_held_oldest_seconds", "Age of the oldest open transaction in a partition led by this node.")
	lag := c.describe("transactions_held_records",
		"Offsets from the last stable offset to the high watermark, summed over the partitions led by this node.")
	overdue := c.describe("transactions_overdue_partitions",
		"Partitions led by this node with a transaction open for longer than transaction.max.timeout.ms.")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		var age time.Duration
		var records int64
		list, late := census.LedHeldShards(n), 0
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
