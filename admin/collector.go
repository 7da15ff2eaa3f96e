package admin

import (
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"millrace/engine"
	"millrace/internal/escape"
	"millrace/internal/logs"
	"millrace/kafka"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/netio"
	"millrace/node"
	"millrace/perf"
)

// collector is a prometheus.Collector that reads the broker's plain counters at each scrape.
type collector struct {
	labels       prometheus.Labels // Added to every series.
	descriptions []*prometheus.Desc
	reads        []func(emit chan<- prometheus.Metric)
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range c.descriptions {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	for _, read := range c.reads {
		collectSafely(read, out)
	}
}

// number is the source of a counter or gauge, such as an *atomic.Int64.
type number interface{ Load() int64 }

// function adapts a function to the interface number.
type function func() int64

// Load calls the function.
func (f function) Load() int64 { return f() }

func (c *collector) describe(name, help string, labels ...string) *prometheus.Desc {
	d := prometheus.NewDesc("millrace_"+name, help, labels, c.labels)
	c.descriptions = append(c.descriptions, d)
	return d
}

// counter exports a number that only grows; names end in _total.
func (c *collector) counter(name, help string, n number) {
	c.value(name, help, prometheus.CounterValue, 1, n)
}

func (c *collector) gauge(name, help string, n number) {
	c.value(name, help, prometheus.GaugeValue, 1, n)
}

func (c *collector) value(name, help string, kind prometheus.ValueType, unit float64, n number) {
	d := c.describe(name, help)
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		out <- prometheus.MustNewConstMetric(d, kind, float64(n.Load())*unit)
	})
}

// histogram exports a histogram with power-of-two buckets, multiplying each value by unit.
func (c *collector) histogram(name, help string, unit float64, h *engine.Histogram) {
	d := c.describe(name, help)
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		buckets := map[float64]uint64{}
		var count uint64
		for i := range h.Buckets {
			count += uint64(h.Buckets[i].Load())
			// Bucket i counts integers below 1<<i, so its inclusive upper bound is one less.
			buckets[float64(uint64(1)<<i-1)*unit] = count
		}
		out <- prometheus.MustNewConstHistogram(d, count, float64(h.Sum.Load())*unit, buckets)
	})
}

const microsecond = 1e-6

// build exports the program's version as the label of a gauge that is always 1.
func build(version string) prometheus.Collector {
	c := &collector{labels: prometheus.Labels{"version": version}}
	c.gauge("build_info", "Always 1; the label version holds the version of millrace.", function(func() int64 { return 1 }))
	return c
}

// logDrops exports how many log lines were lost.
func logDrops(log *slog.Logger) prometheus.Collector {
	c := &collector{}
	c.counter("log_lines_dropped_total", "Log lines dropped because standard error was blocked or not writable.",
		function(func() int64 { return logs.Dropped(log) }))
	return c
}

// Pool exports the buffer pool.
func Pool(p *perf.Pool) prometheus.Collector {
	c := &collector{}
	c.gauge("pool_leased_bytes", "Bytes of pooled buffers in use.", function(p.Leased))
	c.gauge("pool_idle_bytes", "Bytes of pooled buffers kept for reuse.", function(p.Idle))
	return c
}

// Net exports connections, frames and back-pressure.
func Net(m *netio.Metrics) prometheus.Collector {
	c := &collector{}
	c.gauge("net_connections", "Open connections.", &m.ConnectionsOpen)
	c.gauge("net_connections_limit", "Effective limit of open connections.", &m.ConnectionsMax)
	c.counter("net_connections_total", "Connections accepted.", &m.ConnectionsTotal)
	c.counter("net_connections_refused_total", "Connections refused because the broker was at its connection limit.", &m.RefusedTotal)
	c.counter("net_connections_refused_address_total",
		"Connections refused because their address was at its connection limit.", &m.RefusedPerAddress)
	c.counter("net_connections_refused_rate_total",
		"Connections refused because their address far exceeded its connection_creation_rate.", &m.RefusedRate)
	c.counter("net_connections_held_total",
		"Connections delayed because their address exceeded its connection_creation_rate.", &m.ConnectionsHeld)
	c.counter("net_connections_moved_total", "Moves of connections between event loops, as the load changes.", &m.ConnectionsMoved)
	c.gauge("net_connections_muted", "Connections that are muted because they exceeded a quota.", &m.ConnectionsMuted)
	c.counter("net_accept_pauses_total", "Times accepting paused for lack of file descriptors or memory.", &m.AcceptPauses)
	c.counter("net_accept_holds_total", "Times accepting waited for max.connection.creation.rate.", &m.AcceptHolds)
	c.gauge("net_connection_rate_limit", "Limit of new connections per second; 0 if there is none.", &m.ConnectionRateMax)
	c.counter("net_received_bytes_total", "Bytes received.", &m.BytesIn)
	c.counter("net_sent_bytes_total", "Bytes sent.", &m.BytesOut)
	c.counter("net_frames_total", "Request frames received.", &m.FramesIn)
	c.gauge("net_inflight_bytes", "Bytes of requests being received or answered.", &m.InflightBytes)
	c.gauge("net_outbound_bytes", "Bytes of responses waiting to be sent.", &m.OutboundBytes)
	c.gauge("net_connections_waiting", "Connections paused because queued.max.request.bytes is used up.", &m.ConnectionsWaiting)
	c.counter("net_pauses_inflight_total", "Times a connection was paused because queued.max.request.bytes was used up.", &m.PausesInflight)
	c.counter("net_pauses_outbound_total",
		"Times a connection was paused because it had too many unsent response bytes.", &m.PausesOutbound)
	c.counter("net_pauses_exchanges_total",
		"Times a connection was paused because it had too many requests in progress.", &m.PausesExchanges)
	closed := c.describe("net_connections_closed_total", "Connections closed, by cause.", "cause")
	open := c.describe("net_listener_connections", "Open connections, by listener.", "listener")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for name, n := range m.ByListener {
			sendGauge(out, open, n.Load(), escape.Label(name))
		}
		for _, cause := range netio.Causes() {
			out <- prometheus.MustNewConstMetric(closed, prometheus.CounterValue, float64(m.Closed(cause)), cause.String())
		}
	})
	return c
}

// Engine exports the appends, disk I/O and recovery of one data directory. If the broker has several, directory names this one
// and becomes a label on each series.
func Engine(m *engine.Metrics, limits func() engine.Limits, failed func() error, directory string) prometheus.Collector {
	c := &collector{}
	limit := func(name, help string, of func(engine.Limits) int64) {
		c.gauge(name, help, function(func() int64 { return of(limits()) }))
	}
	if directory != "" {
		c.labels = prometheus.Labels{"directory": escape.Label(directory)}
	}
	c.gauge("engine_failed", "1 when the data directory accepts no more writes or could not be opened.", function(func() int64 {
		if failed() != nil {
			return 1
		}
		return 0
	}))
	c.counter("engine_appends_total", "Appends (producer batches) written and added to a log.", &m.Appends)
	c.counter("engine_records_total", "Records written and added to a log.", &m.Records)
	c.counter("engine_append_bytes_total", "Bytes of appends added to a log, as stored.", &m.AppendBytes)
	c.counter("engine_append_errors_total", "Appends that failed after they were queued for writing.", &m.AppendErrors)
	c.counter("engine_duplicate_appends_total", "Duplicate appends from idempotent producers that retried.", &m.DuplicateAppends)
	c.counter("engine_backpressure_total", "Appends refused because too many bytes were waiting to be written.", &m.Backpressured)
	c.gauge("engine_gathered_bytes", "Bytes waiting to be written or fsynced.", &m.GatheredBytes)
	limit("engine_gathered_limit_bytes", "Limit of bytes waiting to be written or fsynced.",
		func(l engine.Limits) int64 { return l.GatheredBytes })
	c.counter("engine_write_batches_total", "Groups of writes that were acknowledged together.", &m.WriteBatches)
	c.counter("engine_writes_total", "Segment writes.", &m.Writes)
	byPath := func(name, what string, ring, plain *perf.Counter) {
		written := c.describe(name, what+", through io_uring (ring) or with plain system calls (plain).", "path")
		c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
			out <- prometheus.MustNewConstMetric(written, prometheus.CounterValue, float64(ring.Load()), "ring")
			out <- prometheus.MustNewConstMetric(written, prometheus.CounterValue, float64(plain.Load()), "plain")
		})
	}
	byPath("engine_written_bytes_total", "Bytes of appends written", &m.RingBytes, &m.PlainBytes)
	byPath("engine_journal_written_bytes_total", "Bytes written to the journal", &m.JournalRingBytes, &m.JournalPlainBytes)
	c.counter("engine_stalled_writes_total",
		"Plain writes that took over 5 ms, so that another goroutine took over the partitions waiting behind them.", &m.StalledWrites)
	c.counter("engine_throttled_writes_total", "Writes that waited for writeback, because the disk is saturated.", &m.ThrottledWrites)
	c.counter("engine_writeback_bytes_total", "Bytes whose writeback the broker started before the kernel would have.", &m.WritebackBytes)
	c.gauge("engine_disk_bytes_per_second", "The speed that writeback and reads from disk have lately reached.", &m.DiskSpeed)
	c.value("engine_disk_wait_seconds_total", "Time for which reads from disk and background work have waited for their turn.",
		prometheus.CounterValue, 1e-9, &m.DiskWaitNanos)
	c.counter("engine_write_errors_total", "Segment writes that failed.", &m.WriteErrors)
	c.histogram("engine_write_batch_bytes", "Bytes in one group of writes.", 1, &m.WriteBatchBytes)
	c.histogram("engine_write_seconds", "Duration of one write.", microsecond, &m.WriteDuration)
	c.counter("engine_syncs_total", "Fsyncs of files.", &m.Syncs)
	c.counter("engine_sync_errors_total", "Fsyncs that failed; the data directory then accepts no more writes.", &m.SyncErrors)
	c.counter("engine_early_syncs_total", "Batches of fsyncs done early to stay within the limit of open segment files.", &m.EarlySyncs)
	c.histogram("engine_sync_seconds", "Duration of one batch of fsyncs.", microsecond, &m.SyncDuration)
	c.counter("engine_journal_syncs_total", "Fsyncs of the journal.", &m.JournalSyncs)
	c.counter("engine_journal_entries_total", "Journal entries, each in place of an fsync of a segment.", &m.JournalEntries)
	c.gauge("engine_journal_bytes", "Size of the journal files.", &m.JournalSize)
	c.gauge("engine_space_low", "1 while appends are refused for lack of disk space.", &m.SpaceLow)
	c.gauge("engine_segments_open", "Open segment files.", &m.SegmentsOpen)
	limit("engine_segments_open_limit", "Limit of open segment files; beyond it the least recently used one is closed.",
		func(l engine.Limits) int64 { return l.SegmentsOpen })
	c.counter("engine_segment_evictions_total", "Segment files evicted from the cache of open files.", &m.SegmentEvictions)
	c.gauge("engine_mappings", "Memory mappings of segments.", &m.Mappings)
	limit("engine_mappings_limit", "Limit of memory mappings of segments.", func(l engine.Limits) int64 { return l.Mappings })
	c.counter("engine_segments_rolled_total", "Segments sealed.", &m.SegmentsRolled)
	c.counter("engine_segments_deleted_total", "Segments deleted.", &m.SegmentsDeleted)
	c.counter("engine_index_entries_total", "Entries written to the index.", &m.IndexEntries)
	c.counter("engine_index_flushes_total", "Batches written to the index.", &m.IndexFlushes)
	c.counter("engine_index_rebuilds_total", "Segments whose index was rebuilt.", &m.IndexRebuilds)
	c.counter("engine_checkpoints_total", "Checkpoints of partition logs.", &m.Checkpoints)
	c.counter("engine_retention_held_total", "Retention checks held back, "+
		"because the clock jumped or the data directory contains the file retention.hold.", &m.RetentionHeld)
	c.counter("engine_producers_evicted_total", "Producer states evicted because there were too many.", &m.ProducersEvicted)
	c.counter("engine_reads_not_resident_total", "Reads that had to wait for the disk.", &m.ReadsNotResident)
	c.value("engine_recovery_seconds", "Duration of log recovery at startup.", prometheus.GaugeValue, 1e-9, &m.RecoveryNanos)
	c.gauge("engine_recovered_bytes", "Bytes scanned by log recovery at startup.", &m.RecoveredBytes)
	c.addCompaction(m, limits)
	c.gauge("engine_quarantined_shards", "Partition logs that are not served because their files are damaged.", &m.QuarantinedShards)
	return c
}

func (c *collector) addCompaction(m *engine.Metrics, limits func() engine.Limits) {
	c.counter("engine_cleanings_total", "Completed compactions of partition logs.", &m.Cleanings)
	c.counter("engine_clean_errors_total", "Compactions that failed.", &m.CleanErrors)
	c.value("engine_clean_seconds_total", "Time spent in compactions.", prometheus.CounterValue, 1e-9, &m.CleanNanos)
	c.counter("engine_clean_read_bytes_total", "Bytes read by compaction.", &m.CleanReadBytes)
	c.counter("engine_clean_written_bytes_total", "Bytes written by compaction.", &m.CleanWrittenBytes)
	c.counter("engine_cleaned_records_total", "Records removed by compaction.", &m.CleanedRecords)
	c.counter("engine_clean_keys_full_total",
		"Compactions cut short because their keys filled log.cleaner.dedupe.buffer.size.", &m.CleanMapFull)
	c.gauge("engine_clean_keys_bytes", "Memory for the keys of the running compaction.", &m.CleanMapBytes)
	c.gauge("engine_clean_keys_limit_bytes", "Limit of memory for the keys of a compaction.",
		function(func() int64 { return limits().CleanMapBytes }))
	c.gauge("engine_uncleanable_shards", "Partition logs that are no longer compacted because they are damaged.", &m.UncleanableShards)
	c.value("engine_dirtiest_ratio", "Highest fraction of a partition log that was written since its last compaction.",
		prometheus.GaugeValue, 1e-3, &m.DirtiestPermille)
}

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

// Kafka exports requests by API.
func Kafka(s *kafka.Server, host *node.Node) prometheus.Collector {
	m, c := s.Metrics(), &collector{}
	c.counter("kafka_refused_total", "Requests that were refused by closing their connection.", &m.Refused)
	c.counter("kafka_unsupported_requests_total", "Requests that were refused because their API or version is not served.", &m.Unsupported)
	c.counter("kafka_old_requests_total", "Requests served in a version that Kafka 4 has removed.", &m.OldRequests)
	c.counter("kafka_produced_bytes_total", "Bytes of batches accepted, as on the wire.", &m.ProducedBytes)
	c.counter("kafka_produces_left_total", "Produce requests moved from an event loop to a worker.", &m.ProducesLeft)
	c.counter("kafka_fetched_bytes_total", "Bytes of batches sent.", &m.FetchedBytes)
	c.counter("kafka_fetched_records_total", "Records sent.", &m.FetchedRecords)
	c.counter("kafka_fetch_padding_bytes_total", "Bytes of Fetch responses that were filled with zeros instead of records.", &m.FetchPadding)
	c.counter("kafka_fetch_streamed_batches_total", "Large batches that were sent piece by piece, for lack of memory.", &m.StreamedBatches)
	c.counter("kafka_fetch_partitions_total", "Partitions that Fetch requests looked at.", &m.FetchPartitions)
	c.counter("kafka_fetches_blocking_total", "Fetch requests moved from an event loop to a worker.", &m.FetchesBlocking)
	c.counter("kafka_fetches_waited_total", "Fetch requests that waited for records (long polls).", &m.FetchesWaited)
	c.counter("kafka_slow_requests_total", "Requests that took the broker longer than millrace.log.slow.request.ms, "+
		"not counting the waits of long polls.", &m.SlowRequests)
	c.counter("kafka_slow_clients_total",
		"Requests that exceeded millrace.log.slow.request.ms only because the client was slow to send or receive.", &m.SlowClients)
	c.counter("kafka_corrupt_reads_total", "Reads that found damaged or unreadable data.", &m.CorruptReads)
	c.gauge("kafka_fetch_sessions", "Incremental fetch sessions.", function(func() int64 { return int64(s.SessionCount()) }))
	running := c.describe("kafka_workers", "Requests running on workers, by kind of worker.", "kind")
	most := c.describe("kafka_workers_limit", "Limit of concurrent requests on workers, by kind of worker.", "kind")
	waiting := c.describe("kafka_workers_waiting", "Requests waiting for a worker.", "kind")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for _, w := range host.Work.Loads() {
			out <- prometheus.MustNewConstMetric(running, prometheus.GaugeValue, float64(w.Running), w.Kind)
			out <- prometheus.MustNewConstMetric(most, prometheus.GaugeValue, float64(w.Max), w.Kind)
			out <- prometheus.MustNewConstMetric(waiting, prometheus.GaugeValue, float64(w.Waiting), w.Kind)
		}
	})
	throttled := c.describe("kafka_throttled_total", "Requests after which the client was throttled, by the quota exceeded.", "quota")
	waits := c.describe("kafka_throttled_seconds_total", "Time for which clients were throttled, by the quota exceeded.", "quota")
	measured := c.describe("kafka_quota_clients", "Clients tracked for quotas, counted once for each kind of quota.")
	measuredLimit := c.describe("kafka_quota_clients_limit",
		"Limit of clients tracked for quotas; further clients share one meter per quota.")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for key := range m.Throttled {
			t, name := &m.Throttled[key], cluster.QuotaKey(key).String()
			out <- prometheus.MustNewConstMetric(throttled, prometheus.CounterValue, float64(t.Count.Load()), name)
			out <- prometheus.MustNewConstMetric(waits, prometheus.CounterValue, float64(t.Micros.Load())*microsecond, name)
		}
		n, most := host.Quotas.Measured()
		out <- prometheus.MustNewConstMetric(measured, prometheus.GaugeValue, float64(n))
		out <- prometheus.MustNewConstMetric(measuredLimit, prometheus.GaugeValue, float64(most))
	})
	c.requests(s)
	return c
}

// requests exports the latency and the errors of each API. An error has a series once it has occurred.
func (c *collector) requests(s *kafka.Server) {
	m := s.Metrics()
	requests := c.describe("kafka_request_seconds", "Time from the last byte of a request to its response.", "api")
	failures := c.describe("kafka_request_errors_total",
		"Error codes in responses, counted for each topic, partition or other item that has one.", "api", "error")
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		for key := range m.Requests {
			name, ok := s.APIName(key)
			if !ok {
				continue
			}
			r := &m.Requests[key]
			buckets := map[float64]uint64{}
			var count uint64
			for i := range r.Below {
				count += uint64(r.Below[i].Load())
				if i+1 < len(r.Below) { // the last bucket is unbounded
					buckets[kafka.LatencyBound(i).Seconds()] = count
				}
			}
			out <- prometheus.MustNewConstHistogram(requests, count, float64(r.Micros.Load())*microsecond, buckets, name)
			for code, n := range r.Errors.All {
				out <- prometheus.MustNewConstMetric(failures, prometheus.CounterValue, float64(n), name, errcode.Name(code))
			}
		}
	})
}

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
	lags := groupLags(c, server)
	c.reads = append(c.reads, func(out chan<- prometheus.Metric) {
		_, committed := s.GroupStore().Sizes()
		out <- prometheus.MustNewConstMetric(offsets, prometheus.GaugeValue, float64(committed))
		m, ok := s.GroupMetrics()
		if !ok {
			return
		}
		lags(out)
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
