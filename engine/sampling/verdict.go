package sampling

import "sync/atomic"

// overrunsMax is enough to double the lowest estimate to the segment's whole size.
const overrunsMax = 10

// Verdict remembers what is known of how a segment shrinks. The zero value knows nothing. Any goroutine may read it.
type Verdict struct {
	shrinks  atomic.Bool
	permille atomic.Int32 // to which it is expected to shrink, if it does
	overruns atomic.Int32 // jobs that have run out of room since
	refused  atomic.Int64 // the segment's size when its samples did not shrink, or 0
}

// Shrinks reports whether the segment is expected to shrink.
func (v *Verdict) Shrinks() bool { return v.shrinks.Load() }

// Expect notes a result of Permille. One of 0 says nothing.
func (v *Verdict) Expect(permille int64) {
	if permille > 0 {
		v.permille.Store(int32(permille))
		v.overruns.Store(0)
		v.shrinks.Store(true)
	}
}

// NeededBytes estimates the room that the compressed copy of a segment that Shrinks needs.
func (v *Verdict) NeededBytes(diskBytes int64) int64 {
	return diskBytes * min(int64(v.permille.Load())<<v.overruns.Load(), 1000) / 1000
}

// Overran notes that a job has run out of room. The next attempt waits for twice as much, since each one keeps producers out.
func (v *Verdict) Overran() { v.overruns.Store(min(v.overruns.Load()+1, overrunsMax)) }

// Refuse notes that the segment is not worth compressing at the given size.
func (v *Verdict) Refuse(logBytes int64) {
	v.shrinks.Store(false)
	v.refused.Store(logBytes)
}

// Refused reports whether a refusal holds for the segment's present size. One that has doubled since gets another chance.
func (v *Verdict) Refused(logBytes int64) bool {
	return logBytes < 2*v.refused.Load()
}
