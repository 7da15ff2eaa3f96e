package diskio

import "io"

// FS is a directory tree on one file system together with the backend that batches I/O on it. All methods
// may block and may be called from several goroutines at once; only those that say so may be called from an event loop. Paths
// are those of the process, absolute or relative to its working directory. Errors of paths and files are
// *fs.PathError or *os.LinkError around the system's error, so that errors.Is finds fs.ErrExist,
// fs.ErrNotExist, syscall.ENOSPC and syscall.EIO.
type FS interface {
	// MkdirAll creates path and what leads to it. The directory entry is durable after SyncDir of the parent.
	MkdirAll(path string) error
	// Create makes a new file for reading and writing and fails with fs.ErrExist where there is one.
	Create(path string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(path string) (File, error)
	// OpenReadOnly opens an existing file for reading.
	OpenReadOnly(path string) (File, error)
	// Remove deletes a file or an empty directory; RemoveAll a tree, and is content where there is none.
	Remove(path string) error
	RemoveAll(path string) error
	// Rename replaces to where there is such a file. Durable after SyncDir of both parents.
	Rename(from, to string) error
	// List returns the names in a directory, sorted.
	List(path string) ([]string, error)
	// Size returns a file's size, and fs.ErrNotExist where there is none.
	Size(path string) (int64, error)
	// SyncDir makes the entries of a directory durable.
	SyncDir(path string) error
	// Lock takes an exclusive advisory lock on a file that it creates, and fails at once with ErrLocked
	// where another process holds it. Closing gives it back; so does the end of the process. If only a
	// child of a dead owner still holds it (ShareLock), Lock waits up to a minute for that child to exit.
	Lock(path string) (io.Closer, error)
	// Free returns the bytes that an unprivileged process can still write.
	Free(path string) (int64, error)
	// Place tells what a path leads to: it is another one where something else stands there, and fs.ErrNotExist where
	// nothing does.
	Place(path string) (Place, error)

	// Write carries out every op and sets its Err. An op is done whole or fails: short writes are continued
	// inside. Ops of one file take effect in the order given, and once one of them failed the later ones of
	// that file are not tried and carry the same error, so that no write lands behind a hole. It uses plain
	// calls and does not allocate in the steady state.
	Write(ops []WriteOp)
	// OpenRing returns a new Ring. An event loop may call it.
	OpenRing() (Ring, error)
	// RingBytesMin returns the size from which a write should go through a Ring; math.MaxInt64 if none should.
	RingBytesMin() int64
	// Sync makes the data of every file durable (fdatasync) as one batch and sets each Err.
	Sync(ops []SyncOp)
	// LargeFolios tells whether the page cache takes an aligned write of many pages as one unit. It does not block.
	LargeFolios() bool
	// Backend names the chosen backend, "ring", "posix" or "simulated", and why it was chosen.
	Backend() (name, reason string)
	// Close releases the backend. Files must be closed before.
	Close() error
}

// RingSlots is how many writes a Ring has in flight at most.
const RingSlots = 256

// Ring carries out writes while its owner, an event loop, goes on. One goroutine at a time uses it. Writes in flight take
// effect in any order.
type Ring interface {
	// FD returns a descriptor that becomes readable when a write completes.
	FD() int
	// Start prepares op in a free slot below RingSlots. op belongs to the ring until Reap returns the slot.
	Start(slot int, op *WriteOp)
	// Submit hands over what was started. Call Reap next: what was refused does not make FD readable.
	Submit()
	// Reap returns the slot of a completed write, whose Err is set. After ErrUnfinished, FS.Write has to repeat it. With
	// wait Reap blocks until there is one; nothing else in a Ring blocks.
	Reap(wait bool) (slot int, ok bool)
	// Close releases the ring. No write may be in flight.
	Close()
}

// Place is a directory or file of a host, wherever it is moved.
type Place struct{ Device, Inode uint64 }

// WriteOp is one positioned write of the bytes of Bufs in turn. Neither Bufs nor their bytes may change
// until it is done.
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
	// ReadAt fills b from pos; io.EOF where the file ends before.
	ReadAt(b []byte, pos int64) (int, error)
	// Sync makes the data durable (fdatasync). A failed sync is never retried by the caller.
	Sync() error
	// WriteBack has the device take what the page cache holds of [pos, pos+size), and with wait blocks until it has.
	// Nothing is durable by it: Sync then has less to do, and writers elsewhere wait less for the device.
	// Treat an error as a failed Sync: a later Sync does not report it again.
	WriteBack(pos, size int64, wait bool) error
	// Preallocate reserves blocks for [pos, pos+size) without changing the size. Failure is harmless.
	Preallocate(pos, size int64) error
	// ReleasePreallocated gives back the blocks reserved beyond the file's size. It must not run while the
	// file is being written.
	ReleasePreallocated() error
	Size() (int64, error)
	// Map maps [0, size) for reading; size may lie beyond the end of the file: bytes appended later show up
	// in the mapping, and reading beyond the end of the file is the caller's mistake. The mapping stays
	// usable after Close of the file, until its own Unmap.
	Map(size int64) (Mapping, error)
	Close() error
}

// Mapping is a read-only view of a file's bytes. Slices of it are valid until Unmap, which must not run
// while one is in use.
type Mapping interface {
	// Slice returns the bytes [pos, end), not copied. Touching a page that is not resident stalls the
	// goroutine and its thread: ask Resident first. A page that cannot be read raises SIGBUS; readers run
	// under Guard.
	Slice(pos, end int64) []byte
	// Resident tells whether all of [pos, end) is in the page cache. It does not block. Bytes beyond the
	// page in which the file ends are not resident; after somebody else cut the file they may seem to be.
	Resident(pos, end int64) bool
	// Load brings [pos, end) into the page cache and blocks until it is there or could not be read
	// (ErrFault). Where the file ends before end it loads what there is and returns an error that is io.EOF. It never faults.
	Load(pos, end int64) error
	// Len returns the mapped length.
	Len() int64
	Unmap() error
}
