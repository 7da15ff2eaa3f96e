package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/meta"
	"millrace/meta/cluster"
)

// Meta exports the Raft group and the size of the cluster state.
func Meta(n *meta.Node, machine *cluster.Machine) prometheus.Collector {
	m, c := n.Metrics(), &collector{}
	c.counter("meta_proposals_total", "Raft proposals accepted.", &m.Proposals)
	c.counter("meta_proposal_bytes_total", "Bytes of Raft proposals.", &m.ProposalsBytes)
	c.gauge("meta_proposals_waiting", "Raft proposals waiting for their result.", &m.Waiting)
	c.gauge("meta_applied_index", "Index of the last applied Raft entry.", &m.Applied)
	c.counter("meta_log_writes_total", "Writes to the Raft log.", &m.Writes)
	c.value("raft_step_seconds_max", "CPU time of the longest step of the Raft goroutine since the node started.",
		prometheus.GaugeValue, 1e-9, &m.StepMax)
	c.counter("meta_snapshots_total", "Raft snapshots taken.", &m.Snapshots)
	c.gauge("meta_snapshot_bytes", "Size of the last Raft snapshot.", &m.SnapshotBytes)
	c.gauge("meta_log_entries", "Raft log entries since the last snapshot.", &m.LogEntries)
	c.gauge("meta_log_bytes", "Bytes of Raft log entries since the last snapshot.", &m.LogBytes)
	c.gauge("meta_leader", "1 while this node is the Raft leader.", function(func() int64 {
		if n.IsLeader() {
			return 1
		}
		return 0
	}))
	c.gauge("cluster_topics", "Topics in the cluster.", function(func() int64 { return int64(machine.Image().TopicCount()) }))
	c.gauge("cluster_partitions", "Partitions in the cluster.", function(func() int64 { return int64(machine.Image().PartitionCount()) }))
	c.gauge("cluster_partitions_limit", "Limit of partitions in the cluster.", function(func() int64 { return cluster.PartitionsMax }))
	c.gauge("cluster_brokers", "Registered brokers.", function(func() int64 { return int64(len(machine.Image().Brokers())) }))
	return c
}
