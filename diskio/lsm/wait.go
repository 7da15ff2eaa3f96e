package lsm

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/diskio"
)

// WaitFS is a file system that retries operations that fail for a resource shortage (diskio.Short). Pebble treats a failed
// write as fatal, but a broker must survive a disk that is full for a while. Other errors are returned, and so is every error
// of an fsync, since a retried fsync would prove nothing about what is on the disk.
type WaitFS struct {
	vfs.FS
	log   *slog.Logger
	what  string
	given chan struct{} // closed by GiveUp
	once  sync.Once

	mu    sync.Mutex
	waits int
	cause atomic.Pointer[error] // the cause of the oldest wait, or nil
}

// waitRetry is the pause between attempts.
const waitRetry = 50 * time.Millisecond

// NewWaitFS wraps fs. what names the store on it, for log lines and errors.
func NewWaitFS(fs vfs.FS, log *slog.Logger, what string) *WaitFS {
	return &WaitFS{FS: fs, log: log, what: what, given: make(chan struct{})}
}

// Waiting returns an error that says which resource the store is waiting for and since when, or nil if it is not waiting.
func (w *WaitFS) Waiting() error {
	if cause := w.cause.Load(); cause != nil {
		return *cause
	}
	return nil
}

func (w *WaitFS) begin(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waits++
	if w.waits == 1 {
		err = fmt.Errorf("%s waits for %s since %s: %w", w.what, diskio.ShortOf(err), time.Now().UTC().Format(time.RFC3339), err)
		w.cause.Store(&err)
	}
}

func (w *WaitFS) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waits--
	if w.waits == 0 {
		w.cause.Store(nil)
	}
}

// GiveUp makes all current and future waits end after one more attempt.
func (w *WaitFS) GiveUp() { w.once.Do(func() { close(w.given) }) }

// Try runs op, and retries it for as long as it fails for a resource shortage.
func (w *WaitFS) Try(op func() error) error {
	err := op()
	if !diskio.Short(err) {
		return err
	}
	w.begin(err)
	defer w.end()
	w.log.Warn(w.what+" waits for "+diskio.ShortOf(err), "err", err)
	for began := time.Now(); ; {
		select {
		case <-w.given:
			return op() // The resource may have come back since the last attempt, and a stop should then be clean.
		case <-time.After(waitRetry):
		}
		err = op()
		if err == nil {
			w.log.Info(w.what+" goes on", "waited_ms", time.Since(began).Milliseconds())
		}
		if !diskio.Short(err) {
			return err
		}
	}
}

func (w *WaitFS) open(op func() (vfs.File, error)) (vfs.File, error) {
	var file vfs.File
	err := w.Try(func() (err error) { file, err = op(); return err })
	if err != nil {
		return nil, err
	}
	return waitFile{file, w}, nil
}

// Create implements vfs.FS.
func (w *WaitFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return w.open(func() (vfs.File, error) { return w.FS.Create(name, category) })
}

// ReuseForWrite implements vfs.FS.
func (w *WaitFS) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := w.Rename(old, name); err != nil {
		return nil, err
	}
	return w.OpenReadWrite(name, category) // a separate step, so that a retry does not repeat the rename
}

// OpenReadWrite implements vfs.FS.
func (w *WaitFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return w.open(func() (vfs.File, error) { return w.FS.OpenReadWrite(name, category, opts...) })
}

// OpenDir implements vfs.FS.
func (w *WaitFS) OpenDir(name string) (vfs.File, error) {
	return w.open(func() (vfs.File, error) { return w.FS.OpenDir(name) })
}

// Rename implements vfs.FS.
func (w *WaitFS) Rename(from, to string) error {
	return w.Try(func() error { return w.FS.Rename(from, to) })
}

// Link implements vfs.FS.
func (w *WaitFS) Link(from, to string) error {
	return w.Try(func() error { return w.FS.Link(from, to) })
}

// Unwrap implements vfs.FS.
func (w *WaitFS) Unwrap() vfs.FS { return w.FS }

// waitFile is an open file whose writes wait out resource shortages.
type waitFile struct {
	vfs.File
	fs *WaitFS
}

// Write implements io.Writer. If the disk fills up partway, the rest is written once there is space.
func (f waitFile) Write(b []byte) (int, error) {
	done := 0
	err := f.fs.Try(func() error {
		n, err := f.File.Write(b[done:])
		done += n
		return err
	})
	return done, err
}

// WriteAt implements vfs.File.
func (f waitFile) WriteAt(b []byte, at int64) (n int, err error) {
	err = f.fs.Try(func() error { n, err = f.File.WriteAt(b, at); return err })
	return n, err
}

// Preallocate implements vfs.File. It is only a hint, so a lack of space is ignored.
func (f waitFile) Preallocate(offset, length int64) error {
	if err := f.File.Preallocate(offset, length); err != nil && !diskio.Short(err) {
		return err
	}
	return nil
}

// Fd hides the descriptor, so that no write bypasses this wrapper.
func (f waitFile) Fd() uintptr { return vfs.InvalidFd }
