package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/admin/census"
	"millrace/node"
	"millrace/node/replica"
	"millrace/node/replication"
)

// Cluster exports replication and Raft without asking any other node. A single broker exports the same names, so that one
// set of alert rules fits both.
func Cluster(n *node.Node) prometheus.Collector {
	c := &collector{}
	c.partitions(n)
	c.replication(n)
	c.raft(n)
	c.gauge("cluster_brokers_fenced", "Registered brokers that are stopped, down or cut off.", function(func() (fenced int64) {
		for _, b := range n.Image().Brokers() {
			fenced += int64(oneIf(b.Fenced))
		}
		return fenced
	}))
	c.gauge("cluster_brokers_unprotected",
		"Brokers that lack logins or ACLs which another broker enforces, or still let anonymous clients be super users.",
		function(func() int64 { return int64(len(n.Unprotected())) }))
	c.counter("cluster_unclean_elections_total", "Elections by this node of a leader that may lack acknowledged records.",
		function(func() int64 {
			if !n.Clustered() {
				return 0
			}
			return n.Control.UncleanElections.Load()
		}))
	c.gauge("cluster_lease", "1 while this node is in contact with a controller. Otherwise its view of the cluster may be stale.",
		function(func() int64 { return int64(oneIf(!n.Clustered() || n.Control.Leased())) }))
	return c
}

func (c *collector) partitions(n *node.Node) {
	gauges := map[*prometheus.Desc]func(*census.Partitions) int{}
	gauge := func(name, help string, read func(*census.Partitions) int) { gauges[c.describe(name, help)] = read }
	gauge("cluster_partitions_offline", "Partitions without a leader, and those that this node leads but cannot open.",
		func(s *census.Partitions) int { return s.All.Offline })
	gauge("cluster_partitions_under_replicated", "Partitions with a leader and a replica missing from the ISR.",
		func(s *census.Partitions) int { return s.All.UnderReplicated })
	gauge("cluster_partitions_at_min_isr", "Under-replicated partitions with exactly min.insync.replicas in sync.",
		func(s *census.Partitions) int { return s.All.AtMinISR })
	gauge("cluster_partitions_under_min_isr", "Under-replicated partitions that refuse acks=all.",
		func(s *census.Partitions) int { return s.All.UnderMinISR })
	gauge("cluster_partitions_reassigning", "Partitions that are being reassigned.",
		func(s *census.Partitions) int { return s.All.Reassigning })
	gauge("cluster_partitions_too_few_racks", "Partitions whose replicas could be in more racks.",
		func(s *census.Partitions) int { return s.All.TooFewRacks })
	gauge("replication_leaders", "Partitions that this node leads.", func(s *census.Partitions) int { return s.Leaders[n.ID] })
	gauge("replication_replicas", "Replicas on this node.", func(s *census.Partitions) int { return s.Replicas[n.ID] })
	gauge("replication_replicas_in_sync", "Replicas on this node that are in their ISR.",
		func(s *census.Partitions) int { return s.InSync[n.ID] })
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		unserved := census.Corruption{}
		for _, p := range n.Unserved() {
			unserved[p.ID] = census.Offline
		}
		s := census.Take(n.Image(), unserved)
		for d, read := range gauges {
			out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(read(s)))
		}
	})
}

func (c *collector) replication(n *node.Node) {
	m := &replication.Metrics{}
	if n.Clustered() {
		m = &n.Replication.Metrics
	}
	c.counter("replication_sent_bytes_total", "Bytes sent to followers.", &m.SentBytes)
	c.counter("replication_unencrypted_bytes_total", "Bytes sent to followers without TLS.", &m.UnencryptedBytes)
	c.counter("replication_received_bytes_total", "Bytes received from leaders.", &m.ReceivedBytes)
	c.counter("replication_isr_shrinks_total", "ISR shrinks in partitions that this node leads.", &m.ISRShrinks)
	c.counter("replication_isr_expands_total", "ISR expansions in partitions that this node leads.", &m.ISRExpands)
	c.exits(n, &m.Exits)
	c.compression(&m.Compression)
	c.counter("replication_truncations_total", "Truncations of a local replica to match its leader.", &m.Truncations)
	c.counter("replication_resets_total", "Times a local replica was emptied to be copied again from its leader.", &m.Resets)
	records := c.describe("replication_lag_records",
		"Records that a follower lacks, summed over the partitions that this node leads.", "replica")
	seconds := c.describe("replication_lag_seconds",
		"Longest time since a follower was caught up in a partition that this node leads.", "replica")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for id, lag := range census.LedLags(n) {
			out <- prometheus.MustNewConstMetric(records, prometheus.GaugeValue, float64(lag.Records), strconv.Itoa(int(id)))
			out <- prometheus.MustNewConstMetric(seconds, prometheus.GaugeValue, lag.Seconds, strconv.Itoa(int(id)))
		}
	})
}

func (c *collector) compression(m *replication.CompressionMetrics) {
	c.counter("replication_cross_rack_bytes_total", "Bytes sent to followers in other racks, before compression.", &m.CrossRackBytes)
	c.counter("replication_cross_rack_wire_bytes_total", "Bytes sent to followers in other racks, after compression and without TLS.",
		&m.CrossRackWireBytes)
	skipped := c.describe("replication_compression_skipped_bytes_total", "Bytes sent uncompressed on links that may compress.", "reason")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for reason := replica.NoSkip + 1; reason < replica.Skips; reason++ {
			out <- prometheus.MustNewConstMetric(skipped, prometheus.CounterValue, float64(m.SkippedBytes[reason].Load()), reason.String())
		}
	})
}

func (c *collector) exits(n *node.Node, exits *replication.Exits) {
	c.counter("replication_isr_unplanned_exits_total",
		"Followers that left the ISR of a partition that this node leads, other than by a stop, restart or reassignment.", &exits.Unplanned)
	byFollower := c.describe("replication_isr_exits_total",
		"Times a follower left the ISR of a partition that this node leads, other than by a reassignment.", "replica")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		// Every broker has a series from the start, because Prometheus sees no change in a series' first sample.
		for _, b := range n.Image().Brokers() {
			out <- prometheus.MustNewConstMetric(byFollower, prometheus.CounterValue, float64(exits.Of(b.NodeID)), strconv.Itoa(int(b.NodeID)))
		}
	})
}

func (c *collector) raft(n *node.Node) {
	members := func(voter bool) function {
		return func() (count int64) {
			for _, m := range n.Raft.Members() {
				count += int64(oneIf(m.Voter == voter))
			}
			return count
		}
	}
	m := n.Raft.Metrics()
	c.gauge("meta_term", "The Raft term.", &m.Term)
	c.gauge("meta_leader_id", "Node id of the Raft leader; -1 if none is known.",
		function(func() int64 { return int64(census.RaftLeader(n)) }))
	c.gauge("meta_voters", "Raft members that vote.", members(true))
	c.gauge("meta_learners", "Raft members that do not vote.", members(false))
	c.gauge("meta_commit_index", "Index of the last Raft entry known to be committed.", &m.Commit)
	c.counter("meta_leader_changes_total", "Changes of the Raft leader that this node has seen.", &m.LeaderChanges)
	c.counter("meta_leader_handovers_total", "Changes of the Raft leader after which the previous one stopped cleanly.", &m.LeaderHandovers)
	c.counter("meta_proposals_forwarded_total", "Proposals sent to the Raft leader.", &m.Forwarded)
	c.counter("meta_messages_sent_total", "Raft messages sent.", &m.MessagesSent)
	c.counter("meta_messages_dropped_total", "Raft messages dropped because a member's queue was full.", &m.MessagesDropped)
	c.counter("meta_snapshots_sent_total", "Snapshots sent to other members.", &m.SnapshotsSent)
	c.counter("meta_snapshots_received_total", "Snapshots received from the leader.", &m.SnapshotsReceived)
	c.counter("meta_audits_total", "Hashes of other voters' cluster state compared with this node's.", &m.Audits)
	c.counter("meta_audit_mismatches_total", "Hashes of the cluster state that differed.", &m.AuditMismatches)
}
