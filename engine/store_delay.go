package engine

import (
	"path/filepath"
	"sync/atomic"
	"time"

	"millrace/diskio"
	"millrace/engine/ondisk"
)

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

// DelayMeter measures a store's Delay by sampling, so that appends pay nothing for it. It is not safe for concurrent use.
type DelayMeter struct {
	store  *Store
	writes map[*Shard]pendingWork
	reads  pendingWork

	// Scratch space.
	shards []*Shard
	spare  map[*Shard]pendingWork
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

// NewDelayMeter returns the meter of a store, which can have only one.
func NewDelayMeter(s *Store) *DelayMeter {
	return &DelayMeter{store: s, writes: map[*Shard]pendingWork{}, spare: map[*Shard]pendingWork{}}
}

// Measure takes a sample. It does not wait for the disk.
func (m *DelayMeter) Measure(now time.Time) Delay {
	write, writesFast := m.measureWrites(now)
	read, readsFast := m.measureReads(now)
	if read > write {
		return Delay{Write: write, Read: read, Fast: readsFast}
	}
	return Delay{Write: write, Read: read, Fast: writesFast}
}

// measureWrites returns the age of the oldest unpublished append, counted from the sample that first saw it. fast says whether the
// store has appended more than fastBytesPerSecond since then.
func (m *DelayMeter) measureWrites(now time.Time) (delay time.Duration, fast bool) {
	metrics := m.store.metrics
	if metrics.GatheredBytes.Load() == 0 {
		clear(m.writes)
		return 0, false
	}

	bytes := metrics.AppendBytes.Load()
	oldest := pendingWork{since: now, bytes: bytes}
	pending := m.spare
	m.shards = m.store.appendAll(m.shards[:0])
	defer clear(m.shards)
	for _, sh := range m.shards {
		next, end := sh.NextOffset(), sh.logEnd.Load()
		if end >= next {
			continue
		}

		w, known := m.writes[sh]
		if !known || end >= w.end || next < w.end { // The appends were published, or have failed.
			w = pendingWork{since: now, bytes: bytes, end: next}
		}
		pending[sh] = w
		if w.since.Before(oldest.since) {
			oldest = w
		}
	}

	clear(m.writes)
	m.writes, m.spare = pending, m.writes
	return oldest.delay(now, bytes)
}

// measureReads returns how long the older generation of coldReads has been draining. Once it is empty, the generations swap.
func (m *DelayMeter) measureReads(now time.Time) (delay time.Duration, fast bool) {
	loads := &m.store.coldReads
	older := 1 - loads.current.Load()
	if loads.running[older].Load() == 0 {
		loads.current.Store(older)
		m.reads = pendingWork{since: now, bytes: loads.bytes.Load()}
	}
	return m.reads.delay(now, loads.bytes.Load())
}

// coldReads counts the reads that wait for the disk, in two generations. A new one begins once the older has ended, so the age of
// the older one shows the slowest read.
type coldReads struct {
	current atomic.Int32
	running [2]atomic.Int64
	bytes   atomic.Int64
}

// load is Mapping.Load for a read that a client waits for. Each piece counts as a read of its own, so that a long one that moves
// on is no stall.
func (s *Store) load(m diskio.Mapping, from, to int64) error {
	return s.io.EachPiece(m, from, to, func(from, to int64) error {
		running := &s.coldReads.running[s.coldReads.current.Load()]
		running.Add(1)
		defer running.Add(-1)
		defer s.coldReads.bytes.Add(to - from)
		return s.io.LoadPiece(m, from, to, m.Load)
	})
}

// Traffic returns the bytes that the store has loaded and appended. It does not block.
func (s *Store) Traffic() diskio.Traffic {
	return diskio.Traffic{ReadBytes: s.coldReads.bytes.Load(), WrittenBytes: s.metrics.AppendBytes.Load()}
}

// DeviceTraffic returns what the directory's block device has transferred, if it has one. Only that shows the progress of a long
// fsync, or of the writeback for which an append waits. It does not wait for the device.
func (s *Store) DeviceTraffic() (t diskio.Traffic, ok bool) { return diskio.DeviceTraffic(s.place) }

// ReadsInProgress returns how many reads wait for the disk.
func (s *Store) ReadsInProgress() int {
	return int(s.coldReads.running[0].Load() + s.coldReads.running[1].Load())
}

// Probe writes a byte and fsyncs it, to show whether an idle disk responds. It blocks.
func (s *Store) Probe() error {
	if err := s.Failed(); err != nil {
		return err
	}

	f, err := s.fs.Open(filepath.Join(s.opts.Dir, ondisk.LockName)) // Its content means nothing.
	if err != nil {
		return err
	}
	defer f.Close()

	if _, err := f.WriteAt([]byte{'\n'}, 0); err != nil {
		return err
	}
	return f.Sync()
}
