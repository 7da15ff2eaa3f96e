package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"millrace/engine"
	"millrace/internal/escape"
	"millrace/perf"
)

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
	c.addCompression(m)
	c.gauge("engine_quarantined_shards", "Partition logs that are not served because their files are damaged.", &m.QuarantinedShards)
	return c
}

// Chunks exports the cache of decoded chunks, which all data directories share.
func Chunks(cache *engine.ChunkCache) prometheus.Collector {
	c := &collector{}
	c.counter("engine_chunks_decoded_total", "Chunks of compressed segments that were decoded for readers.", function(cache.Decodes))
	c.counter("engine_unpacked_bytes_total", "Bytes of kept batches that were decompressed for share groups, MQTT, the page and "+
		"lookups by time.", function(cache.UnpackedBytes))
	return c
}

func (c *collector) addCompression(m *engine.Metrics) {
	c.counter("engine_compression_read_bytes_total", "Bytes of records that were compressed at rest.", &m.CompressionReadBytes)
	c.counter("engine_compression_written_bytes_total", "Bytes that those records have become.", &m.CompressionWrittenBytes)
	c.counter("engine_compression_errors_total", "Compressions that failed, and are tried again.", &m.CompressionErrors)
	c.counter("engine_compression_failed_checks_total", "Chunks that stayed uncompressed because they did not decode to the same bytes.",
		&m.CompressionFailedChecks)
	c.gauge("engine_compression_waiting_bytes", "Bytes of records that are due for compression.", &m.CompressionWaitingBytes)
	c.value("engine_compression_lag_seconds", "Time for which the oldest of those records have waited for a worker.",
		prometheus.GaugeValue, 1e-3, &m.CompressionLagMillis)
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
