package metrics

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/admin/census"
	"millrace/internal/escape"
	"millrace/kafka/coordinator"
	"millrace/kafka/group/progress"
)

// groupVerdicts returns a function that exports the verdicts of up to census.LagsMax groups, the worst first. Only partitions that
// are in trouble have series of their own, and the reports limit those to as many. A group in trouble that is beyond that limit
// has one series without a partition.
func groupVerdicts(c *collector, s *coordinator.Service) func(out chan<- prometheus.Metric) {
	verdict := c.describe("group_verdict", "1 for a group's verdict, which is that of its worst partition.", "group", "verdict")
	behind := c.describe("group_lag_seconds", "Age of a group's oldest unread record, by the time of its arrival.", "group")
	trouble := c.describe("group_trouble",
		"1 for a partition in which a group is in trouble. Topic and partition are empty for a group that has none yet.",
		"group", "topic", "partition", "verdict")
	expiry := c.describe("group_expiry_seconds",
		"Time until retention deletes unread records at the present rates, in a partition in which a group is in trouble.",
		"group", "topic", "partition")
	skipped := c.describe("group_skipped_records",
		"Records that were deleted before a group read them, in a partition where that has happened in the last 15 minutes.",
		"group", "topic", "partition")

	return func(out chan<- prometheus.Metric) {
		send := func(d *prometheus.Desc, value float64, labels ...string) {
			out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
		}
		reports, now := s.Reports(coordinator.ReportsQuery{Detail: progress.OfTroubled}), time.Now()
		for _, r := range reports[:min(len(reports), census.LagsMax)] {
			group := groupLabel(escape.ParseID(r.Group))
			send(verdict, 1, group, string(r.Verdict))
			if r.BehindSeconds != nil {
				send(behind, *r.BehindSeconds, group)
			}
			if r.Trouble && len(r.Partitions) == 0 {
				send(trouble, 1, group, "", "", string(r.Verdict))
			}

			for _, p := range r.Partitions {
				number := strconv.Itoa(int(p.Partition))
				send(trouble, 1, group, p.Topic, number, string(p.Verdict))
				if p.ExpiresInSeconds != nil && !r.MaySkip {
					send(expiry, *p.ExpiresInSeconds, group, p.Topic, number)
				}
				if p.SkippedLately(now) && !r.MaySkip {
					send(skipped, float64(p.Skipped), group, p.Topic, number)
				}
			}
		}
	}
}
