package engine

import (
	"sync/atomic"

	"millrace/diskio"
)

// Throughput counts what clients have written to and read from one shard since it was opened. Copies between replicas are not
// counted. The shard counts what it stores, and the protocols count the rest. It refers to nothing, so a reader may keep it after
// the shard is gone.
type Throughput struct {
	// These count the appends that were submitted here and added to the log. The bytes are those of Append.ReceivedBytes.
	Appends, RecordsIn, BytesIn atomic.Int64
	// RefusedAppends counts the batches that were not stored although this broker leads the partition.
	RefusedAppends atomic.Int64
	// These count the reads that returned records, and the bytes in which those were sent.
	Reads, BytesOut atomic.Int64
	// FailedReads counts the reads that met damage or a failing disk.
	FailedReads atomic.Int64
	// ColdBytes counts what was loaded from the disk for readers, and ahead of them.
	ColdBytes atomic.Int64
	// The last read that was refused because its records had been deleted was at MissedFrom, and the log then began at MissedTo.
	MissedFrom, MissedTo atomic.Int64
	// ServedFrom is the offset of the last Fetch that got records, and DeletedTo the log start that a client has last set.
	ServedFrom, DeletedTo atomic.Int64
}

// Throughput returns the shard's counters. A shard that has moved to another directory has new ones.
func (sh *Shard) Throughput() *Throughput { return sh.throughput }

// Served counts a read whose records were sent in this many bytes.
func (t *Throughput) Served(bytes int) {
	t.Reads.Add(1)
	t.BytesOut.Add(int64(bytes))
}

// Missed notes a read at an offset below the log start.
func (t *Throughput) Missed(offset, logStart int64) {
	t.MissedFrom.Store(offset)
	t.MissedTo.Store(logStart)
}

// noteLoad counts a range that is about to be loaded, unless it is in the page cache.
func (t *Throughput) noteLoad(m diskio.Mapping, from, to int64) {
	if !m.Cached(from, to) {
		t.ColdBytes.Add(to - from)
	}
}

// intake sums the appends of a bundle that came from Submit rather than from another replica.
type intake struct{ appends, records, bytes int64 }

func (in *intake) add(e *entry) {
	if e.received > 0 {
		in.appends++
		in.records += int64(e.records)
		in.bytes += int64(e.received)
	}
}

// count adds the sums to the counters of the shard and its store.
func (in *intake) count(sh *Shard) {
	if in.appends == 0 {
		return
	}
	sh.throughput.Appends.Add(in.appends)
	sh.throughput.RecordsIn.Add(in.records)
	sh.throughput.BytesIn.Add(in.bytes)
	sh.store.metrics.RecordsIn.Add(in.records)
}

// Traffic returns running totals of the bytes that were appended to the shard, and that consumers fetched from it. Only the
// difference between two readings has a meaning, and only if the shard has not been moved, truncated or reopened in between.
func (sh *Shard) Traffic() (written, fetched int64) {
	sh.mu.Lock()
	defer sh.mu.Unlock()

	written = sh.list.sealedBytes
	if active := sh.list.Load().active(); active != nil {
		written += active.arrivedBytes()
	}
	return written, sh.throughput.BytesOut.Load()
}
