package engine

import (
	"io"
	"time"

	"millrace/diskio"
	"millrace/engine/iosched"
	"millrace/engine/ondisk"
	"millrace/internal/throttle"
	"millrace/perf"
)

const (
	// restFactor is the ratio of the time that background work pauses to the time that its reads took. On a busy disk those reads
	// queue behind the reads of clients, so the work slows down by itself.
	restFactor = 4
	restMin    = 5 * time.Millisecond // Shorter rests add up first.
	slowRetry  = time.Second
)

// backgroundIO is how the scrubber, rewrites, replays and the verification of copies read files. Each read waits for its turn at
// the I/O scheduler. It belongs to one goroutine, which closes it.
type backgroundIO struct {
	store  *Store
	device diskio.Uncached
	bytes  int64 // read since the last call of spent
	took   time.Duration
}

func (b *backgroundIO) Close() { b.device.Close() }

// fromCache calls read with a segment as clients see it. The page cache may hold what the disk has lost.
func (b *backgroundIO) fromCache(s *segment, read func(io.ReaderAt) error) error {
	return s.withFile(func(file io.ReaderAt) error { return read(scheduledReader{backgroundIO: b, file: file}) })
}

// fromDevice calls read with a segment as it would be after a reboot. It leaves the page cache alone.
func (b *backgroundIO) fromDevice(s *segment, read func(io.ReaderAt) error) error {
	device, err := s.format().OpenUncached(&b.device, b.store.fs, s.path)
	if diskio.Short(err) {
		return err
	}
	if err != nil {
		return read(unopened{err})
	}

	file := durableReader{device: device, segment: s}
	return read(scheduledReader{backgroundIO: b, file: file})
}

// OpenSegment returns a reader, past the page cache, of a segment that nobody writes. It is valid until another file is opened.
func (b *backgroundIO) OpenSegment(path string) (io.ReaderAt, error) {
	file, err := ondisk.AsStored.OpenUncached(&b.device, b.store.fs, path)
	return scheduledReader{backgroundIO: b, file: file}, err
}

// openTable is OpenSegment for a table of Pebble.
func (b *backgroundIO) openTable(path string) (io.ReaderAt, error) {
	err := b.device.Open(b.store.fs, path)
	return scheduledReader{backgroundIO: b, file: &b.device}, err
}

// Charge counts time that was spent elsewhere toward the next rest.
func (b *backgroundIO) Charge(took time.Duration) { b.took += took }

// spent returns how much was read since its last call, and how long that took.
func (b *backgroundIO) spent() (bytes int64, took time.Duration) {
	bytes, took = b.bytes, b.took
	b.bytes, b.took = 0, 0
	return bytes, took
}

// Rest pauses in proportion to the time spent reading, and then for as long as the disk is slow. It returns false once stop is closed.
func (b *backgroundIO) Rest(stop <-chan struct{}) bool {
	if restFactor*b.took >= restMin {
		_, took := b.spent()
		rest(stop, restFactor*took)
		for b.store.Slow() && !stopped(stop) {
			rest(stop, slowRetry)
		}
		perf.GiveWay()
	}
	return !stopped(stop)
}

// scheduledReader makes each read of a file wait for the I/O scheduler, and counts it toward the next rest.
type scheduledReader struct {
	*backgroundIO
	file io.ReaderAt
}

// ReadAt implements io.ReaderAt.
func (r scheduledReader) ReadAt(b []byte, position int64) (int, error) {
	r.store.GiveWay(int64(len(b)))
	began := time.Now()
	n, err := r.file.ReadAt(b, position)
	r.bytes += int64(n)
	r.took += time.Since(began)
	return n, err
}

// durableReader reads the fsynced part of a segment from the device, and the rest from the page cache. A direct read of dirty
// pages would force their writeback, and the writer would wait for that.
type durableReader struct {
	device  *ondisk.SegmentFile
	segment *segment
}

// ReadAt implements io.ReaderAt.
func (r durableReader) ReadAt(b []byte, position int64) (n int, err error) {
	durable := int(min(max(r.segment.synced.Load()-position, 0), int64(len(b))))
	n, err = r.device.ReadAt(b[:durable], position)
	if err != nil || n >= len(b) {
		return n, err
	}

	var more int
	err = r.segment.withFile(func(cached io.ReaderAt) (err error) {
		more, err = cached.ReadAt(b[n:], position+int64(n))
		return err
	})
	return n + more, err
}

// GiveWay blocks while writeback is behind. Background work calls it with the bytes that it is about to read or write. It then gets
// the bandwidth that the producers leave, but at least a minimum share.
func (s *Store) GiveWay(bytes int64) { s.io.Withdraw(s.io.Begin(iosched.Background, bytes)) }

// ioThrottle limits the disk traffic of compaction, or of a move between directories, to a rate.
type ioThrottle struct {
	perSecond func() int64 // the current limit in bytes per second, or 0 for no limit
	stop      <-chan struct{}
	bucket    throttle.Bucket
}

// throttleStep is the longest that wait sleeps before it reads the rate again.
const throttleStep = 100 * time.Millisecond

// wait blocks until the earlier bytes are paid for, and then books the given ones. It returns errCompactionStopped if stop is closed.
func (t *ioThrottle) wait(bytes int64) error {
	for {
		rate := t.perSecond()
		if rate == 0 {
			t.bucket.Reset()
			return nil
		}

		now := time.Now()
		// Reserving no bytes only asks when the earlier ones are paid for.
		free, _ := t.bucket.Reserve(now, 0, rate)
		if !free.After(now) {
			t.bucket.Reserve(now, bytes, rate)
			return nil
		}

		select {
		case <-t.stop:
			return errCompactionStopped
		case <-time.After(min(free.Sub(now), throttleStep)):
		}
	}
}
