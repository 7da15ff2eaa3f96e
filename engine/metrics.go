package engine

import (
	"math/bits"
	"sync/atomic"
	"time"

	"millrace/perf"
)

// Metrics are the counters and gauges of a store. All may be read at any time.
type Metrics struct {
	Appends           perf.Counter // published
	Records           perf.Counter // published
	AppendBytes       perf.Counter // published, stored form
	AppendErrors      atomic.Int64 // appends that failed after they were gathered
	DuplicateAppends  atomic.Int64
	Backpressured     atomic.Int64 // appends refused because too much waited to be written
	GatheredBytes     perf.Gauge   // gauge: wait to be written or synced
	WriteBatches      perf.Counter // rounds of the writers and rings
	Writes            perf.Counter // segment writes in them
	RingBytes         perf.Counter // written through io_uring
	PlainBytes        perf.Counter // written by plain calls
	StalledWrites     atomic.Int64 // plain writes that took so long that another goroutine took over
	DirtyBytes        perf.Gauge   // about those written whose writeback or fsync has not begun
	WritebackBytes    atomic.Int64 // whose writeback was started early
	WriteErrors       atomic.Int64
	WriteBatchBytes   Histogram    // bytes of a round
	WriteDuration     Histogram    // microseconds of a write
	Syncs             atomic.Int64 // files made durable
	SyncErrors        atomic.Int64
	EarlySyncs        atomic.Int64 // batches of syncs to make room for open files
	SyncDuration      Histogram    // microseconds of a batch of syncs
	SpaceLow          atomic.Int64 // 1 while appends are refused for want of space
	SegmentsOpen      atomic.Int64 // gauge
	SegmentEvictions  atomic.Int64 // closed to keep the bound
	Mappings          atomic.Int64 // gauge
	SegmentsRolled    atomic.Int64
	SegmentsDeleted   atomic.Int64
	IndexEntries      atomic.Int64 // written to the index store
	IndexFlushes      atomic.Int64
	IndexRebuilds     atomic.Int64 // segments whose index was made again by a scan
	Checkpoints       atomic.Int64 // of shards
	RetentionHeld     atomic.Int64 // looks that deleted nothing by age because the clock jumped
	ProducersEvicted  atomic.Int64 // forgotten because of ProducersMax
	ReadsNotResident  atomic.Int64 // reads that answered ErrNeedsLoad
	RecoveryNanos     atomic.Int64 // of the last Open
	RecoveredBytes    atomic.Int64 // scanned by it
	QuarantinedShards atomic.Int64 // gauge
	Cleanings         atomic.Int64 // shards compacted
	CleanErrors       atomic.Int64 // compactions that failed
	CleanNanos        atomic.Int64 // spent in compactions
	CleanReadBytes    atomic.Int64
	CleanWrittenBytes atomic.Int64
	CleanedRecords    atomic.Int64 // removed
	CleanMapFull      atomic.Int64 // compactions cut short because their keys filled the memory
	CleanMapBytes     atomic.Int64 // gauge: memory for keys
	UncleanableShards atomic.Int64 // gauge: not compacted any more, because of damage
	DirtiestPermille  atomic.Int64 // gauge: largest part that was written since the last compaction, at the last look
}

// noteWrite counts a chunk's writes, and their bytes for the path that they took.
func (m *Metrics) noteWrite(path *perf.Counter, c *chunk, started time.Time) {
	path.Add(c.bytes)
	m.Writes.Add(int64(len(c.ops)))
	m.WriteDuration.observeSince(started)
}

// Limits are what some of the Metrics are kept below.
type Limits struct {
	GatheredBytes int64
	SegmentsOpen  int64
	Mappings      int64
	CleanMapBytes int64
}

// Limits returns those that are in force.
func (s *Store) Limits() Limits {
	return Limits{GatheredBytes: s.opts.GatherBytesMax, SegmentsOpen: int64(s.opts.OpenSegmentsMax),
		Mappings: int64(s.opts.MappingsMax), CleanMapBytes: s.upkeep.Load().CleanMemoryBytes}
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
