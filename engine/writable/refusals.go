// Package writable records, tests and explains that a file system refuses writes although it has free space: it is read-only or out of
// inodes, a quota is used up, or the process has no file descriptors.
//
// However long refusals go on, only their first three seconds await a verdict.
package writable

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"millrace/diskio"
)

// verdictTime is how long it may take until refusals lead to a verdict. Refusals that are closer together form one series.
const verdictTime = 3 * time.Second

// series is the time of the first and of the last of some refusals.
type series struct{ began, last time.Time }

// Refusals records the writes that a file system has refused. It is safe for concurrent use, never blocks, and the zero value is ready.
type Refusals struct {
	series  atomic.Pointer[series]
	fresh   atomic.Pointer[error] // the last one, until Take
	verdict atomic.Pointer[error]
}

// Note records a refusal.
func (r *Refusals) Note(err error, now time.Time) {
	r.fresh.Store(&err)

	s := series{began: now, last: now}
	if before := r.series.Load(); before != nil && now.Sub(before.last) < verdictTime {
		s.began = before.began
	}
	r.series.Store(&s)
}

// AwaitVerdict reports whether the refusals have begun so recently that they may yet lead to a verdict.
func (r *Refusals) AwaitVerdict(now time.Time) bool {
	s := r.series.Load()
	return s != nil && now.Sub(s.began) < verdictTime
}

// Take returns the last refusal if there was one since the last call, or nil.
func (r *Refusals) Take() error {
	if p := r.fresh.Swap(nil); p != nil {
		return *p
	}
	return nil
}

// SetVerdict records why the file system counts as unwritable, or with nil that it does not.
func (r *Refusals) SetVerdict(err error) { r.verdict.Store(&err) }

// Verdict returns what SetVerdict has recorded.
func (r *Refusals) Verdict() error {
	if p := r.verdict.Load(); p != nil {
		return *p
	}
	return nil
}

// Explain names the cause of a refusal on a disk that is not full, and the remedy. It leaves out the file, which is
// incidental.
func Explain(err error) string {
	var errno syscall.Errno
	if !errors.As(err, &errno) {
		return err.Error()
	}

	remedy := "check the directory's permissions, and dmesg"
	switch {
	case errno == syscall.EROFS:
		remedy = "look for the reason in dmesg, then repair the file system or mount it writable"
	case errno == syscall.ENOSPC:
		remedy = "bytes are free, so look for a lack of inodes (df -i) or a quota"
	case errno == syscall.EDQUOT:
		remedy = "raise the quota"
	case errno == syscall.EMFILE, errno == syscall.ENFILE:
		remedy = "raise the limit on file descriptors"
	case diskio.Short(errno):
		remedy = "free " + diskio.ShortOf(errno)
	}
	return fmt.Sprintf("%v (%s)", errno, remedy)
}
