package diskio

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// inlineBytesMax is the largest write that the submitting thread copies itself, on file systems with non-blocking buffered
// writes. Copying that much takes about 0.2 ms.
const inlineBytesMax = 1 << 20

// writeRing implements Ring with io_uring. A submission's user data is its slot number.
//
// The kernel reads the bytes, and for vectored writes the slot's iovec array, until the write completes. That is safe because
// they are heap objects that the slot keeps reachable, and Go does not move heap objects.
//
// A write that is short or that the kernel did not accept is not continued here. It ends with ErrUnfinished, and the caller repeats
// all of it with ordinary calls.
type writeRing struct {
	ring      *ring
	inlineMax int64 // inlineBytesMax, or 0 where a buffered write may block the submitting thread
	slots     [RingSlots]*writeSlot
	refused   []int // slots whose write the kernel did not accept
}

type writeSlot struct {
	op  *WriteOp // nil if the slot is free
	vec vector
}

// FD implements Ring.
func (w *writeRing) FD() int { return w.ring.fd }

// Start implements Ring. An op that is empty or has a foreign file is not submitted, and Reap returns it like one that the kernel
// refused.
func (w *writeRing) Start(slot int, op *WriteOp) {
	if w.slots[slot] == nil {
		w.slots[slot] = new(writeSlot)
	}
	s := w.slots[slot]
	if s.op != nil {
		panic("diskio: slot of a write in flight used again")
	}

	s.op = op
	s.vec.begin(op) //path: write: io_uring
	f, ok := op.File.(*file)
	if !ok || s.vec.left == 0 {
		w.refused = append(w.refused, slot)
		return
	}

	iov := s.vec.fill()
	entry := w.ring.push()
	entry.opcode = opWritev
	entry.fd = int32(f.fd.get())
	entry.off = uint64(op.Pos)
	entry.userData = uint64(slot)
	entry.addr = uint64(uintptr(unsafe.Pointer(unsafe.SliceData(iov))))
	entry.len = uint32(len(iov))
	if s.vec.left > w.inlineMax {
		// The flag hands the write straight to a kernel worker. Without it the kernel starts a second worker only when the first
		// one sleeps.
		entry.flags = sqeAsync
	}
}

// cancellation is the user data of a cancel request.
const cancellation = RingSlots

// Cancel implements Ring. The engine calls it for writes that have been in flight for too long.
func (w *writeRing) Cancel(slot int) {
	entry := w.ring.push()
	entry.opcode = opCancel
	entry.fd = -1
	entry.addr = uint64(slot)
	entry.userData = cancellation
}

// Submit implements Ring. It does not wait. Writes that the kernel did not accept are left for Reap to return, and such cancel
// requests are dropped.
func (w *writeRing) Submit() {
	if w.ring.unsubmitted() == 0 {
		return
	}
	_ = w.ring.submit(0) // on any error, the entries that the kernel did not accept are retracted below
	for slot, ok := w.ring.retract(); ok; slot, ok = w.ring.retract() {
		if slot != cancellation {
			w.refused = append(w.refused, int(slot))
		}
	}
}

// Reap implements Ring. It returns refused writes first, and skips the completions of cancel requests.
func (w *writeRing) Reap(wait bool) (slot int, ok bool) {
	if last := len(w.refused) - 1; last >= 0 {
		slot = w.refused[last]
		w.refused = w.refused[:last]
		w.finish(slot, -int32(unix.ECANCELED))
		return slot, true
	}

	done, ok := w.ring.reap()
	for ; (!ok && wait) || (ok && done.userData == cancellation); done, ok = w.ring.reap() {
		if !ok {
			w.ring.await()
		}
	}
	if ok {
		w.finish(int(done.userData), done.res)
	}
	return int(done.userData), ok
}

// finish sets the error of a slot's op and frees the slot. result is the number of bytes written, or a negated errno.
func (w *writeRing) finish(slot int, result int32) {
	s := w.slots[slot]
	switch errno := unix.Errno(-result); {
	case int64(result) == s.vec.left:
		s.op.Err = nil
	case result >= 0, unfinished(errno):
		s.op.Err = ErrUnfinished
	default:
		s.op.Err = s.op.File.(*file).fail("write", errno)
	}
	s.op = nil
	s.vec.end()
}

// unfinished reports whether a write's error may be io_uring's own, which an ordinary call would not have.
func unfinished(errno unix.Errno) bool {
	return errno == unix.EAGAIN || errno == unix.EINTR || errno == unix.ECANCELED || errno == unix.EINVAL || errno == unix.EOPNOTSUPP
}

// Close implements Ring.
func (w *writeRing) Close() { w.ring.close() }

// OpenRing implements FS. A thread's kernel workers serve all its rings, so this ring gets the same limit on them as those for fsyncs.
func (r *ringFS) OpenRing() (Ring, error) {
	opened, err := openRing(RingSlots)
	if err != nil {
		return nil, fmt.Errorf("ring for writes: %w", err)
	}
	opened.limitWorkers(r.syncers.workers)
	return &writeRing{ring: opened, inlineMax: r.inlineMax}, nil
}
