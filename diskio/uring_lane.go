package diskio

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// enterTriesMax limits how many times in a row the kernel may refuse a submission for lack of resources.
	enterTriesMax = 64
	// brokenPoll is the interval at which completions are polled if waiting for them in the kernel fails.
	brokenPoll = time.Millisecond
)

// lane runs one batch of fsyncs at a time on its own ring. A submission's user data holds the batch number and the op's index,
// which match a completion to its op.
type lane struct {
	ring     *ring
	ops      []SyncOp
	inFlight int
	batch    uint32
	broken   bool       // the ring failed and must not be used again
	iovec    unix.Iovec // of writeThrough
}

func newLane(r *ring) *lane { return &lane{ring: r} }

// sync makes the files of ops durable and sets their errors. It blocks. If there are more ops than the ring has entries, it
// refills the ring whenever half of those in flight have completed.
func (l *lane) sync(ops []SyncOp) {
	l.ops = ops
	l.batch++

	started := 0
	refused := 0
	for !l.broken && (started < len(ops) || l.inFlight > 0) {
		for ; started < len(ops) && l.inFlight < len(l.ring.sqes); started++ {
			l.start(started)
		}

		wait := l.inFlight
		if started < len(ops) { // more ops are waiting for a free entry
			wait = (wait + 1) / 2
		}
		switch err := l.ring.submit(uint32(wait)); err {
		case nil:
			refused = 0
		case unix.EINTR:
		case unix.EAGAIN, unix.EBUSY:
			// The kernel is short of memory or of room for completions. Reap completions and try again.
			refused++
			l.broken = refused > enterTriesMax
			runtime.Gosched()
		default:
			l.broken = true
		}
		l.reap()
	}

	if l.broken {
		l.finishBroken(ops[started:])
	}
	l.ops = nil
}

// start queues the fsync of l.ops[op] for the next submit.
func (l *lane) start(op int) {
	f, ok := l.ops[op].File.(*file)
	if !ok {
		l.ops[op].Err = ErrForeignFile
		return
	}

	entry := l.ring.push()
	entry.opcode = opFsync
	entry.opFlags = fsyncDatasync
	entry.fd = int32(f.fd.get())
	entry.userData = uint64(l.batch)<<32 | uint64(op)
	l.inFlight++
}

// reap processes all available completions.
func (l *lane) reap() {
	for done, ok := l.ring.reap(); ok; done, ok = l.ring.reap() {
		l.complete(done.userData, unix.Errno(-done.res))
	}
}

// complete sets an op's error. A failed fsync is not retried: the kernel reports a failed writeback only once, and block devices
// also use EAGAIN, EINVAL and EOPNOTSUPP for it. Only ECANCELED means that the fsync never ran, so that one is made with an
// ordinary call.
func (l *lane) complete(userData uint64, errno unix.Errno) {
	if uint32(userData>>32) != l.batch || int(uint32(userData)) >= len(l.ops) {
		panic("diskio: completion of an op that is not in flight")
	}
	l.inFlight--
	switch op := &l.ops[uint32(userData)]; errno {
	case 0:
		op.Err = nil
	case unix.ECANCELED:
		op.Err = op.File.Sync()
	default:
		op.Err = op.File.(*file).fail("sync", errno)
	}
}

// finishBroken completes a batch whose ring has failed. It waits for the ops that the kernel accepted, and runs the rest with
// ordinary calls. Those include the entries that retract takes back from the submission queue, which the kernel has never consumed.
func (l *lane) finishBroken(unstarted []SyncOp) {
	for userData, ok := l.ring.retract(); ok; userData, ok = l.ring.retract() {
		l.complete(userData, unix.ECANCELED)
	}
	for l.inFlight > 0 {
		l.ring.await()
		l.reap()
	}
	for i := range unstarted {
		unstarted[i].Err = syncOne(unstarted[i].File)
	}
}
