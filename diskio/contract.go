package diskio

import "io"

// Invariants of file I/O:
//
//   - A failed fsync is never repeated, because Linux reports a writeback error only once (synconce.go).
//   - Within one Write, nothing is written to a file after an op on it has failed, so no bytes land beyond a hole.
//   - The kernel may read a buffer until its op completes, so the buffer stays reachable and unchanged until then.
//   - Mapped bytes are touched only under Guard. A page that a flush may keep locked is faulted in by a system call, never by Go
//     code, which the runtime could not preempt (pagelocks.go).

// FS is a directory tree on one file system, together with the backend that batches I/O on it. All methods may block and are
// safe for concurrent use; only those that say so may be called from an event loop. Paths are absolute or relative to the
// process's working directory. Errors are a *fs.PathError or *os.LinkError that wraps the system's error, so errors.Is finds
// fs.ErrExist, fs.ErrNotExist, syscall.ENOSPC and syscall.EIO.
type FS interface {
	// MkdirAll creates path and any missing parents. The directory entry is durable after SyncDir of the parent.
	MkdirAll(path string) error
	// Create creates a file for reading and writing. It fails with fs.ErrExist if the file exists. A network file system may
	// create the file and still fail, even with that error.
	Create(path string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(path string) (File, error)
	// OpenReadOnly opens an existing file for reading.
	OpenReadOnly(path string) (File, error)
	// Remove deletes a file or an empty directory. RemoveAll deletes a tree, and succeeds if it does not exist.
	Remove(path string) error
	RemoveAll(path string) error
	// Rename renames a file or directory, replacing an existing file at to. It is durable after SyncDir of both parents.
	Rename(from, to string) error
	// List returns the names in a directory, sorted.
	List(path string) ([]string, error)
	// Size returns a file's size, or fs.ErrNotExist.
	Size(path string) (int64, error)
	// SyncDir makes the entries of a directory durable.
	SyncDir(path string) error
	// Lock takes an exclusive advisory lock on a file, which it creates if necessary. It fails at once with ErrLocked if
	// another process holds the lock. Closing the result releases the lock, as does the exit of the process. If only a child of
	// a dead owner still holds it (ShareLock), Lock waits up to a minute for that child to exit.
	Lock(path string) (io.Closer, error)
	// Free returns the bytes that an unprivileged process can still write.
	Free(path string) (int64, error)
	// Place returns the identity of the file or directory at path, or fs.ErrNotExist. The result changes if the path is
	// replaced by another file or directory.
	Place(path string) (Place, error)

	// Write performs every op and sets its Err. An op either completes or fails; short writes are continued internally. Ops on
	// one file take effect in the given order. Once one has failed, the later ones on that file are skipped and get the same
	// error, so that no write lands after a hole. Write uses ordinary system calls and does not allocate in the steady state.
	Write(ops []WriteOp)
	// OpenRing returns a new Ring. An event loop may call it.
	OpenRing() (Ring, error)
	// RingBytesMin returns the size from which a write should go through a Ring; math.MaxInt64 if none should.
	RingBytesMin() int64
	// Sync makes the data of every file durable (fdatasync) as one batch and sets each Err.
	Sync(ops []SyncOp)
	// WriteThrough writes b at pos and makes it durable, as one io_uring operation that bypasses the page cache. pos, the length
	// of b and its address are multiples of BlockBytes. After ErrUnfinished the caller must repeat the write with WriteAt and
	// Sync; any other error counts as a failed Sync. f must have no other user, and is not read afterwards.
	WriteThrough(f File, b []byte, pos int64) error
	// LargeFolios reports whether the page cache stores an aligned multi-page write in a single large folio. It does not block.
	LargeFolios() bool
	// Backend returns the name of the backend ("ring", "posix" or "simulated") and the reason why it was chosen.
	Backend() (name, reason string)
	// Close releases the backend. All files must already be closed.
	Close() error
}

// RingSlots is the maximum number of writes that a Ring has in flight.
const RingSlots = 256

// Ring performs writes asynchronously for its owner, an event loop. It is not safe for concurrent use. Writes in flight may
// take effect in any order.
type Ring interface {
	// FD returns a descriptor that becomes readable when a write completes.
	FD() int
	// Start prepares op in a free slot below RingSlots. op belongs to the ring until Reap returns the slot.
	Start(slot int, op *WriteOp)
	// Submit passes the started writes to the kernel. Call Reap next, because a write that the kernel refused does not make FD
	// readable.
	Submit()
	// Cancel asks the kernel to give up a submitted write that it has not begun, which Reap then returns with ErrUnfinished. It
	// takes effect with the next Submit.
	Cancel(slot int)
	// Reap returns the slot of a completed write and sets its Err. If that is ErrUnfinished, the caller must repeat the write
	// with FS.Write. If wait is true, Reap blocks until a write completes; nothing else in a Ring blocks.
	Reap(wait bool) (slot int, ok bool)
	// Close releases the ring. No write may be in flight.
	Close()
}

// Place identifies a file or directory on the host, regardless of its path.
type Place struct{ Device, Inode uint64 }

// WriteOp is one vectored write of Bufs at position Pos. Neither Bufs nor their bytes may change until it completes.
type WriteOp struct {
	File File
	Pos  int64
	Bufs [][]byte
	Err  error
}

// SyncOp is one file to be made durable.
type SyncOp struct {
	File File
	Err  error
}

// File is an open file. Close must not run at the same time as another method.
type File interface {
	Name() string
	// WriteAt writes all of b at pos.
	WriteAt(b []byte, pos int64) (int, error)
	// ReadAt fills b from pos. It returns io.EOF if the file ends first.
	ReadAt(b []byte, pos int64) (int, error)
	// Sync makes the data durable (fdatasync). A failed sync is never retried by the caller.
	Sync() error
	// WriteBack starts writing the dirty pages of [pos, pos+size) to the device, and if wait is true blocks until that is done.
	// It makes nothing durable, but leaves less for Sync to do, so other writers wait less for the device. Treat an error as a
	// failed Sync: a later Sync does not report it again.
	WriteBack(pos, size int64, wait bool) error
	// Preallocate reserves blocks for [pos, pos+size) without changing the size. Failure is harmless.
	Preallocate(pos, size int64) error
	// ReleasePreallocated frees the blocks reserved beyond the file's size. It must not run while the file is being written.
	// Call it after Sync: XFS writes dirty pages back first, and blocks all page faults on the file meanwhile.
	ReleasePreallocated() error
	Size() (int64, error)
	// Map maps [0, size) for reading. size may exceed the file's size: bytes appended later appear in the mapping, but the
	// caller must not read beyond the end of the file. The mapping remains valid after the file is closed, until Unmap.
	Map(size int64) (Mapping, error)
	// Descriptor returns a descriptor for pread and sendfile, which is valid until Close. A simulated file may have none.
	Descriptor() (fd int, ok bool)
	Close() error
}

// Mapping is a read-only view of a file's bytes. Slices of it are valid until Unmap, which must not run
// while one is in use.
type Mapping interface {
	// Slice returns the bytes [pos, end) without copying. Accessing a page that is not resident stalls the goroutine and its
	// thread, so check Resident first. A page that cannot be read raises SIGBUS, so readers must run under Guard.
	Slice(pos, end int64) []byte
	// Cached reports whether all of [pos, end) is in the page cache. It does not block. Bytes beyond the file's last page are
	// not cached, though they may appear to be after another process has truncated the file.
	Cached(pos, end int64) bool
	// Resident is like Cached, but false for pages that a flush may keep locked. Call it only for bytes that are about to be touched.
	Resident(pos, end int64) bool
	// Load brings [pos, end) into the page cache and blocks until that is done. It returns ErrFault if the bytes cannot be
	// read. If the file ends before end, it loads what exists and returns an error that wraps io.EOF. It never raises SIGBUS.
	Load(pos, end int64) error
	// Len returns the mapped length.
	Len() int64
	Unmap() error
}
