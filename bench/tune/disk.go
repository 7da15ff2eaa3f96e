package tune

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	streams    = 4       // Files that are written or read at once, so that the device is never idle.
	chunkBytes = 2 << 20 // What a stream writes between two fsyncs.
	queueDepth = 16      // Small writes in flight.
	blockBytes = 4 << 10
	syncBytes  = 16 << 10
	// sustainedFactor is how many times Options.Duration the sustained writes last. The other figures take less.
	sustainedFactor = 5
)

// Disk is what the device of a data directory can do.
type Disk struct {
	Directory string  `json:"directory"`
	WriteMB   float64 `json:"write_mb_per_second"`     // sequential, with fsync
	ReadMB    float64 `json:"cold_read_mb_per_second"` // sequential, not from the page cache
	IOPS      float64 `json:"iops"`                    // random writes of 4 KiB
	FsyncP99  float64 `json:"fsync_p99_ms"`            // of an append of 16 KiB
}

// diskTest measures a device through files in an empty directory.
type diskTest struct {
	ctx    context.Context
	dir    string
	buffer []byte // Aligned for direct I/O, and random, in case the file system compresses.
	sizes  [streams]int64
}

// newDiskTest returns a test whose buffer the caller unmaps.
func newDiskTest(ctx context.Context, dir string) (t *diskTest, err error) {
	t = &diskTest{ctx: ctx, dir: dir}
	t.buffer, err = unix.Mmap(-1, 0, chunkBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	_, _ = rand.NewChaCha8([32]byte{}).Read(t.buffer) // It never fails.
	return t, err
}

// SustainedWrites returns the bytes a second that the device of a directory takes, measured as for Disk.WriteMB. It leaves no file.
func SustainedWrites(ctx context.Context, below string, each time.Duration) (_ float64, err error) {
	dirs, remove, err := fresh([]string{below}, dirPattern)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	t, err := newDiskTest(ctx, dirs[0])
	if err != nil {
		return 0, err
	}
	defer unix.Munmap(t.buffer)

	megabytes, err := t.write(sustainedFactor*each, sustainedBytes(below)/streams)
	if err != nil {
		return 0, fmt.Errorf("measure the disk: %w", err)
	}
	return megabytes * 1e6, nil
}

// measureDisk writes at most about bytes to dir, and leaves its files there.
func measureDisk(ctx context.Context, dir string, each time.Duration, bytes int64) (d Disk, err error) {
	t, err := newDiskTest(ctx, dir)
	if err != nil {
		return d, err
	}
	defer unix.Munmap(t.buffer)
	for _, step := range []struct {
		into    *float64
		measure func() (float64, error)
	}{
		{&d.WriteMB, func() (float64, error) { return t.write(sustainedFactor*each, bytes/streams) }},
		{&d.ReadMB, func() (float64, error) { return t.read(2 * each) }},
		{&d.IOPS, func() (float64, error) { return t.iops(each) }},
		{&d.FsyncP99, func() (float64, error) { return t.fsyncP99(2 * each) }},
	} {
		*step.into, err = step.measure()
		if err != nil {
			return d, fmt.Errorf("measure the disk: %w", err)
		}
	}
	return d, nil
}

// operation does one step on a file, and returns how much it has done. io.EOF ends its stream.
type operation func(f *os.File, stream int) (float64, error)

// rate repeats an operation in several goroutines for a time, and at least once. It returns what they did per second.
func (t *diskTest) rate(goroutines, flags int, span time.Duration, do operation) (float64, error) {
	var running sync.WaitGroup
	errs, done, began := make([]error, goroutines), make([]float64, goroutines), time.Now()
	for i := range goroutines {
		running.Go(func() {
			f, err := os.OpenFile(filepath.Join(t.dir, strconv.Itoa(i%streams)), flags, 0o600)
			if err != nil {
				errs[i] = err
				return
			}
			defer f.Close()
			for err == nil && (done[i] == 0 || time.Since(began) < span) && t.ctx.Err() == nil {
				var n float64
				n, err = do(f, i%streams)
				done[i] += n
			}
			if err != io.EOF {
				errs[i] = err
			}
		})
	}
	running.Wait()
	sum := 0.0
	for _, n := range done {
		sum += n
	}
	return sum / time.Since(began).Seconds(), errors.Join(append(errs, context.Cause(t.ctx))...)
}

// write drops each chunk from the page cache once it is on the device, so that read finds it cold.
func (t *diskTest) write(span time.Duration, streamBytes int64) (float64, error) {
	return t.rate(streams, os.O_WRONLY|os.O_CREATE, span, func(f *os.File, stream int) (float64, error) {
		if t.sizes[stream] >= max(streamBytes, chunkBytes) {
			return 0, io.EOF
		}
		t.sizes[stream] += chunkBytes
		return chunkBytes / 1e6, errors.Join(appendDurably(f, t.buffer), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
	})
}

func appendDurably(f *os.File, b []byte) error {
	if _, err := f.Write(b); err != nil {
		return err
	}
	return os.NewSyscallError("fdatasync", unix.Fdatasync(int(f.Fd())))
}

func (t *diskTest) read(span time.Duration) (float64, error) {
	buffers := make([]byte, streams*chunkBytes)
	return t.rate(streams, os.O_RDONLY, span, func(f *os.File, stream int) (float64, error) {
		n, err := f.Read(buffers[stream*chunkBytes:][:chunkBytes])
		return float64(n) / 1e6, err
	})
}

func (t *diskTest) iops(span time.Duration) (float64, error) {
	overwrite := func(f *os.File, stream int) (float64, error) {
		_, err := f.WriteAt(t.buffer[:blockBytes], rand.Int64N(t.sizes[stream]/blockBytes)*blockBytes)
		return 1, err
	}
	iops, err := t.rate(queueDepth, os.O_WRONLY|unix.O_DIRECT, span, overwrite)
	if errors.Is(err, unix.EINVAL) { // The file system has no direct I/O.
		return t.rate(queueDepth, os.O_WRONLY|unix.O_DSYNC, span, overwrite)
	}
	return iops, err
}

// fsyncsMax bounds the space that the appends take.
const fsyncsMax = 2000

func (t *diskTest) fsyncP99(span time.Duration) (milliseconds float64, err error) {
	var took []time.Duration
	_, err = t.rate(1, os.O_WRONLY|os.O_APPEND, span, func(f *os.File, _ int) (float64, error) {
		if len(took) == fsyncsMax {
			return 0, io.EOF
		}
		began := time.Now()
		err := appendDurably(f, t.buffer[:syncBytes])
		took = append(took, time.Since(began))
		return 1, err
	})
	if err != nil {
		return 0, err
	}
	slices.Sort(took)
	return took[len(took)*99/100].Seconds() * 1000, nil
}
