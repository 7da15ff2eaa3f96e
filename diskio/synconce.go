package diskio

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// syncOnce makes a system call that collects a file's writeback errors, and never repeats it: Linux reports such an error
// once, with whatever errno the device or file system chose, and a second call would succeed. Signals are blocked
// meanwhile, so that on FUSE and network file systems EINTR cannot mean a mere interruption.
func syncOnce(call func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var all, before unix.Sigset_t
	for i := range all.Val {
		all.Val[i] = ^all.Val[i]
	}
	if unix.PthreadSigmask(unix.SIG_BLOCK, &all, &before) == nil {
		defer func() { _ = unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil) }()
	}
	return call()
}

// syncOnce is like the function syncOnce, but skips blocking signals on file systems whose fsync cannot be interrupted by a
// handled signal. The first call detects the file system.
func (f *file) syncOnce(call func() error) error {
	f.probe.Do(func() {
		kind := f.fileSystem()
		f.uninterruptible = kind == "ext4" || kind == "xfs" || kind == "tmpfs"
	})
	if f.uninterruptible {
		return call()
	}
	return syncOnce(call)
}
