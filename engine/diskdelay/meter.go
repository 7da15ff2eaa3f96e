// Package diskdelay measures how long clients wait for a disk, by sampling, so that appends pay nothing for it.
//
// A delay is never longer than some unfinished work is old. Once the disk hangs, it falls short of the time since by at most the
// interval between two samples.
package diskdelay

import "time"

// fastBytesPerSecond is the average throughput above which a disk with long delays counts as overloaded rather than stalled.
const fastBytesPerSecond = 8 << 20

// Delay is how long the oldest unfinished work that a client may wait for has taken so far, to within the interval between two
// measurements.
type Delay struct {
	Write time.Duration // of appends, including their fsyncs
	Read  time.Duration // of reads that miss the page cache
	// Fast means that the disk has exceeded fastBytesPerSecond during the longer of the two delays.
	Fast bool
}

// pendingWork is work that was found unfinished.
type pendingWork struct {
	since time.Time
	bytes int64 // that the disk had moved until then
	end   int64 // the log end that finishes it
}

func (w pendingWork) delay(now time.Time, bytes int64) (delay time.Duration, fast bool) {
	delay = now.Sub(w.since)
	return delay, float64(bytes-w.bytes) > delay.Seconds()*fastBytesPerSecond
}

// Meter measures the Delay of one disk, whose logs have keys of the type Log. A sample consists of Begin, Note for each log that may have
// unpublished appends, and End. It is not safe for concurrent use.
type Meter[Log comparable] struct {
	writes map[Log]pendingWork // as of the last sample
	reads  *Reads
	oldest pendingWork // the older generation of reads

	// The sample in progress.
	now      time.Time
	appended int64
	noted    map[Log]pendingWork
}

// NewMeter returns the meter of the disk that has these reads, which can have only one.
func NewMeter[Log comparable](reads *Reads) *Meter[Log] {
	return &Meter[Log]{reads: reads, writes: map[Log]pendingWork{}, noted: map[Log]pendingWork{}}
}

// Begin starts a sample. appended is the running total of the bytes that were published.
func (m *Meter[Log]) Begin(now time.Time, appended int64) {
	m.now = now
	m.appended = appended
}

// Note adds a log that has assigned the offsets below next, and published those below end.
func (m *Meter[Log]) Note(log Log, next, end int64) {
	if end >= next {
		return
	}

	w, known := m.writes[log]
	if !known || end >= w.end || next < w.end { // The appends were published, or have failed.
		w = pendingWork{since: m.now, bytes: m.appended, end: next}
	}
	m.noted[log] = w
}

// End returns the result of the sample.
func (m *Meter[Log]) End() Delay {
	write, writesFast := m.measureWrites()
	read, readsFast := m.measureReads()
	if read > write {
		return Delay{Write: write, Read: read, Fast: readsFast}
	}
	return Delay{Write: write, Read: read, Fast: writesFast}
}

// measureWrites returns the age of the oldest unpublished append, counted from the sample that first saw it.
func (m *Meter[Log]) measureWrites() (delay time.Duration, fast bool) {
	oldest := pendingWork{since: m.now, bytes: m.appended}
	for _, w := range m.noted {
		if w.since.Before(oldest.since) {
			oldest = w
		}
	}

	clear(m.writes)
	m.writes, m.noted = m.noted, m.writes
	return oldest.delay(m.now, m.appended)
}

// measureReads returns how long the older generation of reads has been draining. Once it is empty, the generations swap.
func (m *Meter[Log]) measureReads() (delay time.Duration, fast bool) {
	r := m.reads
	older := 1 - r.current.Load()
	if r.running[older].Load() == 0 {
		r.current.Store(older)
		m.oldest = pendingWork{since: m.now, bytes: r.Bytes()}
	}
	return m.oldest.delay(m.now, r.Bytes())
}
