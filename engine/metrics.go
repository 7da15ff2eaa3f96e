package engine

import (
	"math/bits"
	"sync/atomic"
	"time"

	"millrace/engine/iosched"
	"millrace/perf"
)

// Metrics are the counters and gauges of a store. All may be read at any time.
type Metrics struct {
	Appends           perf.Counter // appends published
	Records           perf.Counter // records published
	RecordsIn         perf.Counter // those of them that were submitted here, and not copied from another replica
	AppendBytes       perf.Counter // bytes published, in stored format
	AppendErrors      atomic.Int64 // appends that failed after Submit accepted them
	DuplicateAppends  atomic.Int64
	Backpressured     atomic.Int64 // appends refused because too much data was waiting to be written
	GatheredBytes     perf.Gauge   // gauge: bytes waiting to be written or fsynced
	WriteBatches      perf.Counter // batches of writes by the writers and rings
	Writes            perf.Counter // segment writes in those batches
	RingBytes         perf.Counter // bytes written through io_uring
	PlainBytes        perf.Counter // bytes written by ordinary system calls
	ThrottledWrites   atomic.Int64 // writes that waited for writeback
	PausedWriteNanos  atomic.Int64 // spent in writes so slow that the kernel has probably paused them
	StalledWrites     atomic.Int64 // ordinary writes so slow that a new goroutine took over the writer's queue
	DirtyBytes        perf.Gauge   // gauge: estimated bytes written whose writeback or fsync has not begun
	WritebackBytes    atomic.Int64 // bytes whose writeback was started early
	DiskSpeed         atomic.Int64 // gauge: bytes per second that writeback and cold reads have lately reached
	DiskWaitNanos     atomic.Int64 // how long cold reads and background work have waited for their turn at the disk
	WriteErrors       atomic.Int64
	WriteBatchBytes   Histogram    // bytes per batch of writes
	WriteDuration     Histogram    // microseconds per write
	Syncs             atomic.Int64 // files fsynced
	SyncErrors        atomic.Int64
	EarlySyncs        atomic.Int64 // batches of fsyncs that made room in the cache of open files
	SyncDuration      Histogram    // microseconds per batch of fsyncs
	JournalEntries    perf.Counter // each stands in for an fsync of a segment
	JournalSyncs      atomic.Int64
	JournalRingBytes  perf.Counter // bytes written to the journal through io_uring, with zeros and repeated blocks
	JournalPlainBytes perf.Counter // bytes written to the journal by ordinary system calls
	JournalSize       atomic.Int64 // gauge: bytes in journal files
	SpaceLow          atomic.Int64 // 1 while appends are refused for lack of disk space
	SegmentsOpen      atomic.Int64 // gauge: open segment files
	SegmentEvictions  atomic.Int64 // files evicted from the cache of open files
	Mappings          atomic.Int64 // gauge: memory mappings of segments
	SegmentsRolled    atomic.Int64
	SegmentsDeleted   atomic.Int64
	IndexEntries      atomic.Int64 // entries written to the index store
	IndexFlushes      atomic.Int64
	IndexRebuilds     atomic.Int64 // segments whose index was rebuilt by a scan
	Checkpoints       atomic.Int64 // shard checkpoints committed
	RetentionHeld     atomic.Int64 // retention checks held back by a clock jump or by Options.Held
	ProducersEvicted  atomic.Int64 // producer states evicted because of ProducersMax or the producers.Budget
	ReadsNotResident  atomic.Int64 // reads that returned ErrNeedsLoad
	RecoveryNanos     atomic.Int64 // duration of recovery in Open
	RecoveredBytes    atomic.Int64 // bytes scanned by recovery
	QuarantinedShards atomic.Int64 // gauge
	DamageFound       atomic.Int64 // ranges of segments that failed verification
	ScrubbedBytes     atomic.Int64
	DamageRepaired    atomic.Int64
	Cleanings         atomic.Int64 // compactions completed
	CleanErrors       atomic.Int64 // compactions that failed
	CleanNanos        atomic.Int64 // time spent in compactions
	CleanReadBytes    atomic.Int64
	CleanWrittenBytes atomic.Int64
	CleanedRecords    atomic.Int64 // records removed by compaction
	CleanMapFull      atomic.Int64 // compactions cut short because the key map was full
	CleanMapBytes     atomic.Int64 // gauge: memory of the key map
	UncleanableShards atomic.Int64 // gauge: shards excluded from compaction because of corrupt data
	DirtiestPermille  atomic.Int64 // gauge: the highest dirty ratio of any shard at the last check, in thousandths

	CompressionReadBytes    atomic.Int64 // log bytes that were compressed
	CompressionWrittenBytes atomic.Int64 // the disk bytes that they have become
	CompressionErrors       atomic.Int64
	CompressionFailedChecks atomic.Int64 // chunks that did not decode to their appends, and stayed plain
	CompressionWaitingBytes atomic.Int64 // gauge: plain bytes that are due
	CompressionLagMillis    atomic.Int64 // gauge: how long the oldest of them have been due
}

// noteWrite counts and times a bundle's writes, and adds their bytes to path, which is RingBytes or PlainBytes.
func (m *Metrics) noteWrite(path *perf.Counter, c *bundle, started time.Time) {
	path.Add(c.bytes)
	m.Writes.Add(int64(len(c.ops)))

	took := time.Since(started)
	c.timing.Written = started.Add(took)
	m.WriteDuration.Observe(took.Microseconds())
	if took >= iosched.KernelPause {
		m.PausedWriteNanos.Add(int64(took))
	}
}

// Limits holds the configured upper limits of the Metrics with the same names.
type Limits struct {
	GatheredBytes int64
	SegmentsOpen  int64
	Mappings      int64
	CleanMapBytes int64
}

// Limits returns the limits currently in force.
func (s *Store) Limits() Limits {
	return Limits{
		GatheredBytes: s.opts.GatherBytesMax,
		SegmentsOpen:  int64(s.opts.OpenSegmentsMax),
		Mappings:      int64(s.opts.MappingsMax),
		CleanMapBytes: s.upkeep.Load().CleanMemoryBytes,
	}
}

// Histogram counts values in buckets of powers of two. It is safe for concurrent use.
type Histogram struct {
	Buckets [40]perf.Counter // bucket i counts values below 1<<i and not below 1<<(i-1)
	Sum     perf.Counter
}

// Observe counts one value; negative ones count as 0.
func (h *Histogram) Observe(v int64) {
	v = max(v, 0)
	h.Buckets[min(bits.Len64(uint64(v)), len(h.Buckets)-1)].Add(1)
	h.Sum.Add(v)
}

// Count returns the number of values.
func (h *Histogram) Count() int64 {
	var n int64
	for i := range h.Buckets {
		n += h.Buckets[i].Load()
	}
	return n
}

func (h *Histogram) observeSince(start time.Time) { h.Observe(time.Since(start).Microseconds()) }
