package journal

import (
	"errors"
	"io/fs"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/diskio"
	"millrace/perf"
)

const (
	// filesMax limits the journal's size, in full files, and with it the work of a replay.
	filesMax = 16
	// retireIntervals is the age, in checkpoint intervals, at which a file is removed. It is sealed after one interval, so by then
	// checkpoints have fsynced its segments.
	retireIntervals = 3
)

// Step is an operation whose failure leaves it unknown what the disk holds.
type Step int

// The steps.
const (
	StepWrite   Step = iota // an ordinary write of entries
	StepSync                // their fsync, or a write that needs none
	StepSyncDir             // an fsync of a directory
)

// WriterOptions configure a Writer. A Need is what the caller must know to fsync a segment as far as its entries go.
type WriterOptions[Need any] struct {
	FS        diskio.FS
	DataDir   string
	Pool      *perf.Pool
	FileBytes int64         // the size at which a file is full
	Interval  time.Duration // between checkpoints
	Size      *atomic.Int64 // receives the bytes in the journal's files

	InPlace func() error // fails if DataDir has vanished or was replaced
	SyncDir func(dir string) error
	// SyncSegments makes a file's entries unnecessary. It gets the Need of the last one of each segment.
	SyncSegments func(iter.Seq[Need]) error
	// Fail is told of a failure at once, and returns the error for the caller.
	Fail func(Step, error) error
}

// Writer holds the journal files of a running store. Its streams write them, and one goroutine calls Retire.
type Writer[Need any] struct {
	opts     WriterOptions[Need]
	bytesMax int64
	ample    atomic.Bool // the disk has room for the journal
	streams  []*Stream[Need]
	wake     chan struct{}

	mu     sync.Mutex
	sealed []*file[Need] // oldest first
}

// NewWriter returns a writer without files. It has no room before the first NoteSpare.
func NewWriter[Need any](o WriterOptions[Need]) *Writer[Need] {
	return &Writer[Need]{opts: o, bytesMax: filesMax * o.FileBytes, wake: make(chan struct{}, 1)}
}

// NewStream adds a stream. It must not be called once Retire has been.
func (w *Writer[Need]) NewStream() *Stream[Need] {
	s := &Stream[Need]{writer: w}
	w.streams = append(w.streams, s)
	return s
}

// Bytes returns the size of all files.
func (w *Writer[Need]) Bytes() int64 { return w.opts.Size.Load() }

// NoteSpare records how many more bytes the disk can take.
func (w *Writer[Need]) NoteSpare(bytes int64) {
	ample := bytes > 2*w.bytesMax
	wasAmple := w.ample.Swap(ample)
	if wasAmple && !ample {
		w.kick()
	}
}

// HasRoom reports whether a stream may commit now.
func (w *Writer[Need]) HasRoom() bool { return w.ample.Load() && w.Bytes() < w.bytesMax }

// pressed reports whether files must be removed early.
func (w *Writer[Need]) pressed() bool { return w.Bytes() > w.bytesMax/2 || !w.ample.Load() }

// Hurried reports whether SyncSegments has no time to rest between fsyncs.
func (w *Writer[Need]) Hurried() bool { return w.Bytes() > w.bytesMax/4*3 || !w.ample.Load() }

// Wake is signalled when Retire should be called before the time that it has returned.
func (w *Writer[Need]) Wake() <-chan struct{} { return w.wake }

func (w *Writer[Need]) kick() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

func (w *Writer[Need]) addSealed(f *file[Need]) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sealed = append(w.sealed, f)
	w.kick()
}

// Retire removes the files that are due, or all, and returns the time until the next one is. It first seals the open files that are old
// enough. Each removal waits for SyncSegments. If one fails, stuck is the path of that file, and the next call tries it again.
func (w *Writer[Need]) Retire(all bool) (next time.Duration, stuck string, err error) {
	sealAge := w.opts.Interval
	if all || w.pressed() {
		sealAge = 0
	}
	next = time.Hour
	for _, s := range w.streams {
		next = min(next, s.sealOlder(sealAge))
	}

	for f := w.oldest(); f != nil; f = w.oldest() {
		wait := retireIntervals*w.opts.Interval - time.Since(f.created)
		if wait > 0 && !all && !w.pressed() {
			return min(next, wait), "", nil
		}
		if err := w.remove(f); err != nil {
			return 0, f.Name(), err
		}

		w.mu.Lock()
		w.sealed = slices.Delete(w.sealed, 0, 1)
		w.mu.Unlock()
	}
	return next, "", nil
}

func (w *Writer[Need]) oldest() *file[Need] {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.sealed) == 0 {
		return nil
	}
	return w.sealed[0]
}

// remove has the segments fsynced that depend on a file, and then removes the file and its marker.
func (w *Writer[Need]) remove(f *file[Need]) error {
	o := &w.opts
	if err := o.SyncSegments(maps.Values(f.needs)); err != nil {
		return err
	}

	// The marker must be durably gone first, or a start after a crash would report the file as lost.
	if err := o.FS.Remove(filepath.Join(o.DataDir, f.id.MarkerName())); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err := o.SyncDir(o.DataDir)
	if diskio.Short(err) {
		return err
	}
	if err != nil {
		return o.Fail(StepSyncDir, err)
	}

	if err := o.FS.Remove(f.Name()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	o.Size.Add(-f.size)
	return nil
}
