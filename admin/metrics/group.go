package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/kafka"
	"millrace/kafka/group"
)

// Groups exports the coordinator of groups.
func Groups(server *kafka.Server) prometheus.Collector {
	s := server.Groups()
	c := &collector{}
	counters := []struct {
		name, help string
		read       func(*group.Metrics) int64
	}{
		{"group_rebalances_total", "Rebalances begun.", func(m *group.Metrics) int64 { return m.Rebalances }},
		{"group_commits_total", "Offsets committed.", func(m *group.Metrics) int64 { return m.Commits }},
		{"group_offsets_expired_total", "Offsets deleted because they expired.", func(m *group.Metrics) int64 { return m.Expired }},
		{"group_members_expired_total", "Members removed because they timed out.",
			func(m *group.Metrics) int64 { return m.MembersExpired }},
		{"group_refused_total", "Requests refused by a limit on groups or members.", func(m *group.Metrics) int64 { return m.Refused }},
	}
	descriptions := make([]*prometheus.Desc, len(counters))
	for i, counter := range counters {
		descriptions[i] = c.describe(counter.name, counter.help)
	}
	members := c.describe("group_members", "Members of all groups, including member ids that were issued but not used yet.")
	membersLimit := c.describe("group_members_limit", "Limit of members of all groups.")
	kept := c.describe("group_kept_bytes", "Bytes of member metadata and assignments.")
	keptLimit := c.describe("group_kept_limit_bytes", "Limit of bytes of member metadata and assignments; beyond it members are refused.")
	states := c.describe("groups", "Groups by type and state.", "type", "state")
	offsets := c.describe("group_offsets", "Committed offsets stored.")
	lags, verdicts := groupLags(c, server), groupVerdicts(c, s)
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		_, committed := s.GroupStore().Sizes()
		out <- prometheus.MustNewConstMetric(offsets, prometheus.GaugeValue, float64(committed))
		m, ok := s.GroupMetrics()
		if !ok {
			return
		}
		lags(out)
		verdicts(out)
		for i, counter := range counters {
			out <- prometheus.MustNewConstMetric(descriptions[i], prometheus.CounterValue, float64(counter.read(&m)))
		}
		out <- prometheus.MustNewConstMetric(members, prometheus.GaugeValue, float64(m.Members))
		out <- prometheus.MustNewConstMetric(membersLimit, prometheus.GaugeValue, float64(m.MembersMax))
		out <- prometheus.MustNewConstMetric(kept, prometheus.GaugeValue, float64(m.KeptBytes))
		out <- prometheus.MustNewConstMetric(keptLimit, prometheus.GaugeValue, float64(m.KeptBytesMax))
		for state, n := range m.States {
			out <- prometheus.MustNewConstMetric(states, prometheus.GaugeValue, float64(n), state.Type, state.State)
		}
	})
	return c
}
