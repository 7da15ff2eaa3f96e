package diskdelay

import "sync/atomic"

// Reads counts the reads that wait for a disk, in two generations. A new one begins once the older has ended, so the age of
// the older one shows the slowest read. It is safe for concurrent use, and the zero value is ready.
type Reads struct {
	current atomic.Int32
	running [2]atomic.Int64
	bytes   atomic.Int64
}

// Read is a read in progress.
type Read struct{ generation int32 }

// Begin counts a read until End.
func (r *Reads) Begin() Read {
	generation := r.current.Load()
	r.running[generation].Add(1)
	return Read{generation}
}

// End ends a read of so many bytes.
func (r *Reads) End(read Read, bytes int64) {
	r.bytes.Add(bytes)
	r.running[read.generation].Add(-1)
}

// Running returns how many reads are in progress.
func (r *Reads) Running() int { return int(r.running[0].Load() + r.running[1].Load()) }

// Bytes returns the running total of the reads that have ended.
func (r *Reads) Bytes() int64 { return r.bytes.Load() }
