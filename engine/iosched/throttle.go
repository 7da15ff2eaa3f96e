package iosched

import (
	"cmp"
	"slices"
	"time"
)

const (
	// KernelPause is the shortest time for which the kernel usually pauses a writer when there are too many dirty pages.
	KernelPause = 10 * time.Millisecond

	// throttleInterval is the shortest time between two adjustments of the limit.
	throttleInterval = time.Second
	// throttleShare is the part of the disk's speed that writers get while their backlog of dirty pages drains.
	throttleShare = 0.9

	// smallAppendBytes is the largest average size of the appends of a write that may pass the limit.
	smallAppendBytes = 4 << 10
	// smallShare is the part of the limit that writes of small appends get without waiting.
	smallShare = 0.1
)

// Throttle finds the rate at which writers may add to a backlog of dirty pages. A burst may fill the page cache, so there is no limit
// until the kernel pauses writers. They then run at the disk's speed, and a limit just below that drains the backlog.
//
// The limit does not follow Queue.Speed, which is far off while the kernel's flusher competes with writeback. The zero value is ready.
type Throttle struct {
	last      WriteSample
	paused    bool       // The kernel has paused writers for much of the last interval.
	wroteBack [4]float64 // bytes per second in the last intervals, newest first
	rate      float64    // bytes per second, or 0 if there is no limit
	exempted  int64      // bytes that Exempts has let pass since the last sample
}

// WriteSample is the state of a directory's writes. The counters are totals.
type WriteSample struct {
	At          time.Duration
	Appended    int64
	WrittenBack int64
	Paused      time.Duration // spent in writes that took KernelPause or longer
	Lagging     bool          // A segment has been waiting for its writeback for long.
}

// Update adjusts the limit for a disk of the given speed in bytes per second, and reports whether there is one.
func (t *Throttle) Update(s WriteSample, speed float64) (limited bool) {
	took := s.At - t.last.At
	if took < throttleInterval {
		return t.rate > 0
	}

	appended := float64(s.Appended-t.last.Appended) / took.Seconds()
	wroteBack := float64(s.WrittenBack-t.last.WrittenBack) / took.Seconds()
	copy(t.wroteBack[1:], t.wroteBack[:])
	t.wroteBack[0] = wroteBack

	paused := s.Paused-t.last.Paused > took/2
	// The first limit needs two intervals with pauses, since the one in which they begin still holds part of the burst.
	needsFirstLimit := t.rate == 0 && t.paused
	belowLimit := appended < 0.97*t.rate
	switch {
	case !s.Lagging && wroteBack < speed*3/4:
		// The disk keeps up, with room to spare.
		t.rate = 0
	case s.Lagging && paused && (needsFirstLimit || belowLimit):
		// The kernel, and not the limit, has set the pace.
		t.rate = max(throttleShare*appended, 1)
	case t.rate > 0:
		// The disk may have become faster. The slowest recent interval counts, because writeback also seems fast for a moment on
		// pages that the kernel's flusher has already written.
		t.rate = max(t.rate, throttleShare*slices.Min(t.wroteBack[:]))
	}

	t.last = s
	t.paused = paused
	t.exempted = 0
	return t.rate > 0
}

// Exceeded reports whether the total of appended bytes is ahead of the limit.
func (t *Throttle) Exceeded(now time.Duration, appended int64) bool {
	return t.rate > 0 && float64(appended-t.last.Appended) > t.rate*(now-t.last.At).Seconds()
}

// Exempts reports whether a write of so many bytes and appends need not wait for the limit, and counts it if so.
//
// A shard's dirty pages do not tell a light producer from a heavy one, whose load may be spread over a thousand shards. Its small
// appends do, as do those of offset commits and transaction markers. Their bytes count toward the limit like all others.
func (t *Throttle) Exempts(bytes int64, appends int) bool {
	if bytes > int64(appends)*smallAppendBytes {
		return false
	}

	rate := cmp.Or(t.rate, t.wroteBack[0]) // Writers that wait without a limit go at the pace of writeback.
	if float64(t.exempted+bytes) > smallShare*rate*throttleInterval.Seconds() {
		return false
	}

	t.exempted += bytes
	return true
}
