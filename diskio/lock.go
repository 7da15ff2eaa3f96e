package diskio

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"
)

// A lock is an flock. It belongs to the open file description, so a second lock in this process is refused too, and a
// child that inherits the descriptor holds it until the child has exited.
//
// Two byte-range locks on the same file tell a contender whether waiting is worthwhile. They are only hints: exclusion
// rests on the flock alone.
const (
	ownerByte  = 0 // locked through a descriptor that only the owner has
	sharedByte = 1 // locked through the descriptor that children inherit
)

const (
	// orphanWait bounds the wait for the child of a dead owner, which may have been killed inside an fsync.
	orphanWait = time.Minute
	// unmarkedWait bounds the wait for a holder without hints: another program, or one that is just releasing the lock.
	unmarkedWait = time.Second
	lockPoll     = 5 * time.Millisecond
)

// fileLock is a held lock. It consists of two open file descriptions of the same file.
type fileLock struct{ shared, owner *os.File }

// Lock implements FS.
func (tree) Lock(path string) (io.Closer, error) {
	shared, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, err
	}
	if err := acquire(shared); err != nil {
		shared.Close()
		return nil, &fs.PathError{Op: "lock", Path: path, Err: err}
	}

	owner, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		shared.Close()
		return nil, err
	}

	_ = unix.FcntlFlock(owner.Fd(), unix.F_OFD_SETLK, byteRange(ownerByte))
	_ = unix.FcntlFlock(shared.Fd(), unix.F_OFD_SETLK, byteRange(sharedByte))
	return &fileLock{shared: shared, owner: owner}, nil
}

// Close releases this process's hold on the lock.
func (l *fileLock) Close() error { return errors.Join(l.shared.Close(), l.owner.Close()) }

// ShareLock makes the process that cmd starts hold a lock from FS.Lock too, until it exits. It ignores the lock of a
// simulated file system.
func ShareLock(lock io.Closer, cmd *exec.Cmd) {
	if l, ok := lock.(*fileLock); ok {
		cmd.ExtraFiles = append(cmd.ExtraFiles, l.shared)
	}
}

// LockOwned reports whether a living process owns the lock at path. It takes no lock itself.
func LockOwned(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	return byteLocked(f, ownerByte)
}

// acquire takes the flock. It fails at once if the owner is alive. It waits up to orphanWait while only a child of a dead owner
// holds the lock, and up to unmarkedWait from the last sign of such a child for a holder that has locked neither byte.
func acquire(f *os.File) error {
	began := time.Now()
	for orphanSeen := began; ; time.Sleep(lockPoll) {
		err := retry(func() error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) })
		switch {
		case err != unix.EWOULDBLOCK:
			return err
		case byteLocked(f, ownerByte):
			return ErrLocked
		case time.Since(began) > orphanWait:
			return fmt.Errorf("%w: a child of the last owner has not exited within %v, check whether the disk hangs", ErrLocked, orphanWait)
		case byteLocked(f, sharedByte):
			orphanSeen = time.Now()
		case time.Since(orphanSeen) > unmarkedWait:
			return ErrLocked
		}
	}
}

func byteRange(position int64) *unix.Flock_t {
	return &unix.Flock_t{Type: unix.F_WRLCK, Start: position, Len: 1}
}

func byteLocked(f *os.File, position int64) bool {
	r := byteRange(position)
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, r) == nil && r.Type != unix.F_UNLCK
}
