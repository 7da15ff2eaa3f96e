package diskio

// This file declares the parts of the kernel's io_uring interface that the package uses (include/uapi/linux/io_uring.h). The
// layouts are those of 64-bit kernels; a test pins their sizes.

// Opcodes.
const (
	opWritev = 2
	opFsync  = 3
	opCancel = 14
)

const (
	sqeAsync = 1 << 4 // sqe.flags: skip the inline attempt and use a kernel worker

	fsyncDatasync = 1 << 0 // sqe.opFlags of opFsync

	setupCqSize = 1 << 3 // params.cqEntries is given
	setupClamp  = 1 << 4 // clamp the number of entries to the kernel's limit

	featSingleMmap = 1 << 0 // both queues lie in one mapping (Linux 5.4)
	featNoDrop     = 1 << 1 // completions are never dropped (Linux 5.5)

	enterGetEvents = 1 << 0

	registerProbe    = 8
	registerWorkers  = 19 // Linux 5.15
	probeOpSupported = 1 << 0

	mmapQueues  = 0
	mmapEntries = 0x10000000
)

// sqe is a submission queue entry.
type sqe struct {
	opcode   uint8
	flags    uint8
	ioprio   uint16
	fd       int32
	off      uint64
	addr     uint64
	len      uint32
	opFlags  uint32
	userData uint64
	_        [3]uint64 // buffer, personality and fields of other opcodes
}

// cqe is a completion queue entry.
type cqe struct {
	userData uint64
	res      int32
	flags    uint32
}

// ringParams is the argument of io_uring_setup, which the kernel fills in.
type ringParams struct {
	sqEntries    uint32
	cqEntries    uint32
	flags        uint32
	sqThreadCPU  uint32
	sqThreadIdle uint32
	features     uint32
	wqFd         uint32
	_            [3]uint32
	sq           queueOffsets
	cq           completionOffsets
}

// queueOffsets holds the offsets of the submission queue's fields in the mapping.
type queueOffsets struct {
	head, tail, mask, entries, flags, dropped, array, _ uint32
	_                                                   uint64
}

// completionOffsets holds the offsets of the completion queue's fields in the mapping.
type completionOffsets struct {
	head, tail, mask, entries, overflow, cqes, flags, _ uint32
	_                                                   uint64
}

// probedOps is how many opcodes the probe asks about. opCancel is not among them: it is older than the probe.
const probedOps = opFsync + 1

// opProbe is the answer to registerProbe.
type opProbe struct {
	lastOp uint8
	opsLen uint8
	_      [14]byte
	ops    [probedOps]struct {
		op    uint8
		_     uint8
		flags uint16
		_     uint32
	}
}
