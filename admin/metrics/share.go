package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/kafka/delivery"
	"millrace/node/queue"
)

// Shares exports the delivery to share groups, for the partitions that this node leads.
func Shares(s *delivery.Service) prometheus.Collector {
	c := &collector{}
	acknowledged := c.describe("share_acknowledged_total", "Records that members of share groups have acknowledged, by type.", "type")
	archived := c.describe("share_archived_total",
		"Records that share groups have given up, by cause: limit, reject or retention.", "cause")
	timeouts := c.describe("share_lock_timeouts_total", "Records whose lock expired.")
	locks := c.describe("share_locks", "Records currently locked by members of share groups.")
	letters := c.describe("share_dead_letters_waiting", "Records whose dead letters are not stored yet.")
	sessions := c.describe("share_sessions", "Share sessions; the limit is group.share.max.share.sessions.")
	loaded := c.describe("share_partitions_loaded", "Share-partitions in memory. Those of idle groups are unloaded.")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		t := s.Totals()
		count := func(d *prometheus.Desc, n int64, labels ...string) {
			out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), labels...)
		}
		names := map[queue.Verdict]string{queue.Accept: "accept", queue.Release: "release", queue.Reject: "reject", queue.Renew: "renew"}
		for verdict, name := range names {
			count(acknowledged, t.Acknowledged[verdict], name)
		}
		count(archived, t.Exhausted, "limit")
		count(archived, t.Acknowledged[queue.Reject], "reject")
		count(archived, t.Removed, "retention")
		count(timeouts, t.TimedOut)
		for d, n := range map[*prometheus.Desc]int64{locks: t.Locks, letters: t.DeadLetters, sessions: t.Sessions, loaded: t.Loaded} {
			out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n))
		}
	})
	c.histogram("share_state_write_seconds", "Time to store one batch of acknowledgements.", microsecond, s.WriteMicros())
	return c
}
