package diskio

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ring is one io_uring instance. It belongs to one goroutine at a time, and passing it to another requires synchronisation.
//
// Setup flags: SINGLE_ISSUER and DEFER_TASKRUN are not used because they tie the ring to a thread, and goroutines change
// threads between calls. COOP_TASKRUN would delay completions while the submitting thread runs Go code and the goroutine
// waits on another thread. SQPOLL would cost a core. Registered files and buffers are not used either: they save one
// reference count per op, which is negligible next to a write or fsync, and they tie buffers to a ring.
//
// Memory ordering: four words are shared with the kernel. The owner writes sqTail and cqHead, and the kernel writes sqHead and
// cqTail. Each needs a release store and an acquire load, which Go's sequentially consistent atomics provide. Everything
// else in the queues is ordinary memory that these words publish.
type ring struct {
	fd      int
	queues  []byte // mapping of both queues
	entries []byte // mapping of the submission entries

	sqHead *uint32
	sqTail *uint32
	sqMask uint32
	sqes   []sqe
	tail   uint32 // the local tail, which submit publishes to sqTail

	cqHead *uint32
	cqTail *uint32
	cqMask uint32
	cqes   []cqe

	// enter submits up to submit entries and, if all were accepted, waits for wait completions. Tests replace it to simulate
	// the kernel.
	enter func(submit, wait uint32) (uint32, error)
}

// ringWorkersMax is the number of kernel workers that may serve one submitting thread. The kernel's default is four per CPU,
// which on two CPUs makes a batch of 100 fsyncs slower than with 17 ordinary threads (14.3 against 10.9 ms). With 32 it is
// faster in most pairs of runs (11.6 against 13.3 ms) and uses a tenth less CPU. Idle workers exit.
const ringWorkersMax = 32

// hashedWorkersMax is how many of a thread's workers can be inside buffered writes, which the kernel runs one at a time for each
// bucket of its file hash. The workers serve all rings of the thread, so a disk that hangs can take that many from other disks.
const hashedWorkersMax = 64

// errRingTooOld means that the kernel's io_uring lacks what this package uses.
var errRingTooOld = errors.New("io_uring of this kernel is too old")

// openRing makes a ring for size ops in flight (the kernel rounds up to a power of two). The completion queue
// is twice as large as the submission queue, so that ops in flight never overflow it.
func openRing(size int) (*ring, error) {
	params := ringParams{flags: setupClamp | setupCqSize, cqEntries: 2 * uint32(size)}
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, uintptr(size), uintptr(unsafe.Pointer(&params)), 0)
	if errno != 0 {
		return nil, fmt.Errorf("io_uring_setup: %w", errno)
	}
	// The kernel sets FD_CLOEXEC itself.
	r := &ring{fd: int(fd)}
	r.enter = r.enterKernel
	if err := r.attach(&params); err != nil {
		r.close()
		return nil, err
	}
	r.limitWorkers(ringWorkersMax)
	return r, nil
}

// limitWorkers allows each thread that submits to the ring n kernel workers for file I/O. Kernels before 5.15 reject the call,
// which only costs speed.
func (r *ring) limitWorkers(n uint32) {
	workers := [2]uint32{n, 0} // The second limit is for sockets and the like, and 0 leaves it as it is.
	_, _, _ = unix.Syscall6(unix.SYS_IO_URING_REGISTER, uintptr(r.fd), registerWorkers,
		uintptr(unsafe.Pointer(&workers)), 2, 0, 0)
}

// attach checks the kernel's features and maps the queues of a new ring. After an error, the caller closes the ring. The kernel must
// keep both queues in one mapping, never drop a completion, and know the opcodes that this package probes for.
func (r *ring) attach(params *ringParams) error {
	if need := uint32(featSingleMmap | featNoDrop); params.features&need != need || !r.supports(opWritev, opFsync) {
		return errRingTooOld
	}

	queueBytes := max(params.sq.array+params.sqEntries*4, params.cq.cqes+params.cqEntries*uint32(unsafe.Sizeof(cqe{})))
	var err error
	const prot, flags = unix.PROT_READ | unix.PROT_WRITE, unix.MAP_SHARED | unix.MAP_POPULATE
	r.queues, err = unix.Mmap(r.fd, mmapQueues, int(queueBytes), prot, flags)
	if err != nil {
		return fmt.Errorf("map the queues of io_uring: %w", err)
	}
	entryBytes := int(params.sqEntries) * int(unsafe.Sizeof(sqe{}))
	r.entries, err = unix.Mmap(r.fd, mmapEntries, entryBytes, prot, flags)
	if err != nil {
		return fmt.Errorf("map the entries of io_uring: %w", err)
	}

	// This use of unsafe is sound: the mappings are page-aligned and outlive every use (close is the last call), and the
	// offsets and counts come from the kernel that created them.
	word := func(offset uint32) *uint32 { return (*uint32)(unsafe.Pointer(&r.queues[offset])) }
	r.sqHead = word(params.sq.head)
	r.sqTail = word(params.sq.tail)
	r.sqMask = *word(params.sq.mask)
	r.cqHead = word(params.cq.head)
	r.cqTail = word(params.cq.tail)
	r.cqMask = *word(params.cq.mask)
	r.sqes = unsafe.Slice((*sqe)(unsafe.Pointer(&r.entries[0])), params.sqEntries)
	r.cqes = unsafe.Slice((*cqe)(unsafe.Pointer(&r.queues[params.cq.cqes])), params.cqEntries)

	// Fill the kernel's indirection array with the identity, so that queue entry i is always sqes[i].
	array := unsafe.Slice(word(params.sq.array), params.sqEntries)
	for i := range array {
		array[i] = uint32(i)
	}
	r.tail = atomic.LoadUint32(r.sqTail)
	return nil
}

// supports reports whether the kernel supports the opcodes. It returns false before Linux 5.6, which has no probe.
func (r *ring) supports(opcodes ...uint8) bool {
	var probe opProbe
	_, _, errno := unix.Syscall6(unix.SYS_IO_URING_REGISTER, uintptr(r.fd), registerProbe,
		uintptr(unsafe.Pointer(&probe)), probedOps, 0, 0)
	if errno != 0 {
		return false
	}
	for _, op := range opcodes {
		if probe.ops[op].flags&probeOpSupported == 0 {
			return false
		}
	}
	return true
}

// close releases the ring. No op may be in flight.
func (r *ring) close() {
	for _, mapped := range [][]byte{r.queues, r.entries} {
		if mapped != nil {
			_ = unix.Munmap(mapped)
		}
	}
	_ = unix.Close(r.fd)
}

// enterKernel calls io_uring_enter. A call that does not wait is a raw system call and keeps its P; one that waits lets the
// scheduler hand the P to another thread.
func (r *ring) enterKernel(submit, wait uint32) (uint32, error) {
	call := unix.Syscall6
	if wait == 0 {
		call = unix.RawSyscall6
	}
	n, _, errno := call(unix.SYS_IO_URING_ENTER, uintptr(r.fd), uintptr(submit), uintptr(wait), enterGetEvents, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return uint32(n), nil
}

// push returns the next submission entry, cleared. It panics if the queue is full.
func (r *ring) push() *sqe {
	if r.unsubmitted() >= uint32(len(r.sqes)) {
		panic("diskio: submission queue is full")
	}
	entry := &r.sqes[r.tail&r.sqMask]
	*entry = sqe{}
	r.tail++
	return entry
}

// unsubmitted returns how many pushed entries the kernel has not taken.
func (r *ring) unsubmitted() uint32 { return r.tail - atomic.LoadUint32(r.sqHead) }

// submit publishes what was pushed, hands it to the kernel and waits for wait completions.
func (r *ring) submit(wait uint32) error {
	atomic.StoreUint32(r.sqTail, r.tail)
	_, err := r.enter(r.unsubmitted(), wait)
	return err
}

// await waits for a completion. If the kernel refuses the call, it sleeps briefly instead.
func (r *ring) await() {
	if err := r.submit(1); err != nil && err != unix.EINTR {
		time.Sleep(brokenPoll)
	}
}

// retract removes the last entry that the kernel has not consumed, and returns its user data. That is safe between calls,
// because the kernel reads the queue only inside enter.
func (r *ring) retract() (userData uint64, ok bool) {
	if r.unsubmitted() == 0 {
		return 0, false
	}
	r.tail--
	atomic.StoreUint32(r.sqTail, r.tail)
	return r.sqes[r.tail&r.sqMask].userData, true
}

// reap returns the next completion, if there is one.
func (r *ring) reap() (done cqe, ok bool) {
	head := *r.cqHead // only the owner writes it
	if head == atomic.LoadUint32(r.cqTail) {
		return cqe{}, false
	}
	done = r.cqes[head&r.cqMask]
	atomic.StoreUint32(r.cqHead, head+1)
	return done, true
}
