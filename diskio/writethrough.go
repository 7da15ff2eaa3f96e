package diskio

import (
	"errors"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The engine writes its journal with WriteThrough. Here ErrUnfinished is no failure: it sends the caller to WriteAt and Sync, and
// the file is left without O_DIRECT for that. A lane is an io_uring instance that one caller at a time borrows from ringFS.syncers.

// BlockBytes is the alignment that FS.WriteThrough requires. It is a multiple of the logical block size of common devices.
const BlockBytes = 4 << 10

// WriteThrough implements FS. Without io_uring it always declines.
func (p *posixFS) WriteThrough(File, []byte, int64) error { return ErrUnfinished }

// WriteThrough implements FS with O_DIRECT and RWF_DSYNC. Over blocks that the file already has, that needs neither writeback nor
// a kernel worker, and a device with FUA needs no cache flush. It declines on file systems other than ext4 and XFS, if all lanes are
// in use, if an earlier attempt has ruled the file out (directRefused), and if the process also writes to other disks (besideOthers).
func (r *ringFS) WriteThrough(to File, b []byte, pos int64) error {
	f, ok := to.(*file)
	if !ok {
		return ErrForeignFile
	}
	if r.besideOthers || f.directRefused { // A write that does need a worker could wait for another directory's hung disk.
		return ErrUnfinished
	}

	err := ErrUnfinished
	if l := r.syncers.tryTake(); l != nil {
		err = l.writeThrough(f, b, pos)
		r.syncers.release(l)
	}
	if errors.Is(err, ErrUnfinished) {
		if err := f.setDirect(false); err != nil {
			return f.fail("clear O_DIRECT", err)
		}
	}
	return err
}

// writeThrough makes the write on the lane's ring and waits for it. Every ErrUnfinished also rules out later attempts on this
// file, except after ECANCELED, which says nothing about the file.
func (l *lane) writeThrough(f *file, b []byte, pos int64) error {
	// A file that already has O_DIRECT has passed the test of its file system in an earlier call.
	if (!f.direct && !f.honoursDSync()) || f.setDirect(true) != nil {
		f.directRefused = true
		return ErrUnfinished
	}

	// The kernel reads l.iovec and b until the write completes. Both are on the heap, where they do not move.
	l.iovec.Base = unsafe.SliceData(b)
	l.iovec.SetLen(len(b))
	entry := l.ring.push()
	entry.opcode = opWritev
	entry.opFlags = unix.RWF_DSYNC
	entry.fd = int32(f.fd.get())
	entry.off = uint64(pos)
	entry.addr = uint64(uintptr(unsafe.Pointer(&l.iovec)))
	entry.len = 1
	result := l.runOne() //path: fsync: O_DIRECT in io_uring
	l.iovec.Base = nil

	// Unlike an fsync, this write may be repeated after an error, since the repetition brings all its bytes again. So a short
	// write, an error that may be io_uring's own (unfinished) and a shortage such as a full disk (Short) are left to ordinary calls.
	switch errno := unix.Errno(-result); {
	case int(result) == len(b):
		return nil
	case result >= 0, unfinished(errno), Short(errno):
		f.directRefused = errno != unix.ECANCELED
		return ErrUnfinished
	default:
		return f.fail("write through", errno)
	}
}

// honoursDSync reports whether the file's file system is known to complete an asynchronous direct write with RWF_DSYNC only once it is
// durable. Each file system implements that by itself, and FUSE, for one, completes the write without any fsync. An overlay may
// lie on anything.
func (f *file) honoursDSync() bool { return dsyncHolds(f.fileSystem()) }

func dsyncHolds(fileSystem string) bool { return fileSystem == "ext4" || fileSystem == "xfs" }

// runOne submits the only entry and returns its result, which is -ECANCELED if the kernel did not accept it. The error of submit
// is ignored: what counts is whether the entry is still in the submission queue, from which retract removes it.
func (l *lane) runOne() int32 {
	_ = l.ring.submit(1)
	if _, refused := l.ring.retract(); refused {
		return -int32(unix.ECANCELED)
	}
	for {
		if done, ok := l.ring.reap(); ok {
			return done.res
		}
		l.ring.await()
	}
}

// setDirect sets or clears O_DIRECT on the open file. Nothing else may use the file meanwhile.
func (f *file) setDirect(on bool) error {
	if f.direct == on {
		return nil
	}

	flags, err := unix.FcntlInt(uintptr(f.fd.get()), unix.F_GETFL, 0) // O_NOATIME must stay.
	if err != nil {
		return err
	}
	flags &^= unix.O_DIRECT
	if on {
		flags |= unix.O_DIRECT
	}
	if _, err := unix.FcntlInt(uintptr(f.fd.get()), unix.F_SETFL, flags); err != nil {
		return err
	}
	f.direct = on
	return nil
}
