package diskio

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// fakeKernel simulates the kernel's side of a ring in ordinary memory. It accepts submissions and completes them with the
// results from decide, in the order given by shuffle.
type fakeKernel struct {
	ring                           *ring
	sqHead, sqTail, cqHead, cqTail uint32
	taken                          []sqe
	submitted                      int
	// decide returns the result of one submission, and false to leave it for a later call.
	decide func(s *sqe) (res int32, done bool)
	// refuse, if set, returns the error with which enter fails, or else the most entries that it accepts.
	refuse func() (takeMax int, err error)
	random *rand.Rand
}

func newFakeRing(t *testing.T, size int) *fakeKernel {
	const seed = 11
	k := &fakeKernel{random: rand.New(rand.NewPCG(seed, seed))}
	k.ring = &ring{
		fd:     -1,
		sqHead: &k.sqHead, sqTail: &k.sqTail, sqMask: uint32(size - 1), sqes: make([]sqe, size),
		cqHead: &k.cqHead, cqTail: &k.cqTail, cqMask: uint32(2*size - 1), cqes: make([]cqe, 2*size),
		enter: func(submit, wait uint32) (uint32, error) { return k.enter(t, submit, wait) },
	}
	k.decide = func(s *sqe) (int32, bool) { return k.carryOut(s, 1<<30), true }
	// The counters wrap in the course of each test.
	start := ^uint32(0) - 3
	k.sqHead, k.sqTail, k.cqHead, k.cqTail, k.ring.tail = start, start, start, start, start
	return k
}

func (k *fakeKernel) enter(t *testing.T, submit, wait uint32) (uint32, error) {
	if submit != k.sqTail-k.sqHead {
		t.Errorf("asked to submit %d of %d", submit, k.sqTail-k.sqHead)
	}
	takeMax := int(submit)
	if k.refuse != nil {
		var err error
		takeMax, err = k.refuse()
		if err != nil {
			return 0, err
		}
	}
	took := uint32(0)
	for ; took < submit && int(took) < takeMax; took++ {
		k.taken = append(k.taken, k.ring.sqes[k.sqHead&k.ring.sqMask])
		k.sqHead++
	}
	k.submitted += int(took)
	if took < submit {
		return took, nil
	}
	for int(wait) > int(k.cqTail-k.cqHead) {
		if len(k.taken) == 0 {
			t.Fatalf("waits for %d completions of nothing", wait)
		}
		k.completeOne(t)
	}
	return took, nil
}

// completeOne completes any one submission, unless decide postpones it.
func (k *fakeKernel) completeOne(t *testing.T) {
	i := k.random.IntN(len(k.taken))
	res, done := k.decide(&k.taken[i])
	if !done {
		return
	}
	if int(k.cqTail-k.cqHead) == len(k.ring.cqes) {
		t.Fatal("completion queue overflows")
	}
	k.ring.cqes[k.cqTail&k.ring.cqMask] = cqe{userData: k.taken[i].userData, res: res}
	k.cqTail++
	k.taken = append(k.taken[:i], k.taken[i+1:]...)
}

// carryOut performs a submission, but writes at most bytesMax bytes.
func (k *fakeKernel) carryOut(s *sqe, bytesMax uint64) int32 {
	var iov []unix.Iovec
	switch s.opcode {
	case opFsync:
		return 0
	case opWritev:
		iov = append(iov, unsafe.Slice(addressed[unix.Iovec](s.addr), s.len)...)
	}
	for i := range iov {
		iov[i].Len = min(iov[i].Len, bytesMax)
		bytesMax -= iov[i].Len
	}
	n, err := pwritev(int(s.fd), iov, int64(s.off))
	if err != nil {
		return -int32(err.(unix.Errno))
	}
	return int32(n)
}

// addressed turns an address of a submission back into a pointer, as the kernel does. The object is alive:
// the op under way refers to it.
func addressed[T any](addr uint64) *T { return *(**T)(unsafe.Pointer(&addr)) }

// writeThrough writes to eight files through a ring on the fake kernel, as an event loop would, and checks their contents. It
// returns the number of writes that had to be repeated, and the errors.
func writeThrough(t *testing.T, k *fakeKernel) (repeated int, errs []error) {
	t.Helper()
	disk, w := newPosixFS("test"), &writeRing{ring: k.ring}
	ops := make([]WriteOp, 8)
	for i := range ops {
		ops[i].File = newTestFile(t, disk)
		for range 1 + k.random.IntN(4) {
			ops[i].Bufs = append(ops[i].Bufs, bytes.Repeat([]byte{byte(k.random.Uint32())}, 1+k.random.IntN(900)))
		}
		w.Start(i, &ops[i])
	}
	w.Submit()
	for range ops {
		i, _ := w.Reap(true)
		if ops[i].Err == ErrUnfinished {
			repeated++
			disk.Write(ops[i : i+1])
		}
		if ops[i].Err != nil {
			errs = append(errs, ops[i].Err)
		} else if !bytes.Equal(content(t, ops[i].File), bytes.Join(ops[i].Bufs, nil)) {
			t.Fatalf("file %d holds other bytes than were written", i)
		}
	}
	if slot, ok := w.Reap(false); ok {
		t.Fatalf("slot %d completed twice", slot)
	}
	return repeated, errs
}

// K12: completions in any order are matched to their ops, and a short write is not mistaken for a complete one.
func TestK12ShortResultsAreRepeated(t *testing.T) {
	k, short := newFakeRing(t, 8), 0
	k.decide = func(s *sqe) (int32, bool) {
		if s.userData%2 == 0 {
			short++
			return k.carryOut(s, s.userData/2), true
		}
		return k.carryOut(s, 1<<30), true
	}
	if repeated, errs := writeThrough(t, k); repeated != 4 || short != 4 || errs != nil {
		t.Errorf("%d of %d short writes repeated: %v", repeated, short, errs)
	}
}

// K12: after a transient error the write is repeated with an ordinary call; a permanent error fails the op.
func TestK12WriteErrors(t *testing.T) {
	permanent := map[unix.Errno]bool{
		unix.EAGAIN: false, unix.EINTR: false, unix.ECANCELED: false, unix.EINVAL: false, unix.ENOSPC: true, unix.EIO: true,
	}
	for errno, lasts := range permanent {
		k := newFakeRing(t, 8)
		k.decide = func(s *sqe) (int32, bool) {
			if s.userData == 3 {
				return -int32(errno), true
			}
			return k.carryOut(s, 1<<30), true
		}
		repeated, errs := writeThrough(t, k)
		if repeated+len(errs) != 1 || errors.Is(errors.Join(errs...), errno) != lasts {
			t.Errorf("%v: %d repeated, errors %v", errno, repeated, errs)
		}
	}
}

// K12: nothing is lost if the kernel accepts only some of the submissions, or none.
func TestK12SubmissionsTakenInPart(t *testing.T) {
	for taken, err := range map[int]error{0: unix.EAGAIN, 3: nil} {
		k := newFakeRing(t, 8)
		k.refuse = func() (int, error) { return taken, err }
		if repeated, errs := writeThrough(t, k); repeated != 8-taken || errs != nil {
			t.Errorf("%d taken, %d repeated: %v", taken, repeated, errs)
		}
	}
}

func syncBatch(t *testing.T, files int) []SyncOp {
	ops := make([]SyncOp, files)
	for i := range ops {
		ops[i] = SyncOp{File: newTestFile(t, newPosixFS("test")), Err: errors.New("not synced")}
	}
	return ops
}

// K12: if the ring fails in the middle of a batch, the ops in flight are awaited and the rest use ordinary calls.
func TestK12BrokenRing(t *testing.T) {
	for after := range 4 {
		k := newFakeRing(t, 4)
		calls := 0
		k.refuse = func() (int, error) {
			calls++
			switch {
			case calls <= after:
				return 3, nil
			case len(k.taken) > 0 && calls%2 == 0:
				k.completeOne(t) // the kernel completes accepted ops even though enter fails
			}
			return 0, unix.ENXIO
		}
		l, ops := newLane(k.ring), syncBatch(t, 20)
		l.sync(ops)
		for i := range ops {
			if ops[i].Err != nil {
				t.Errorf("op %d: %v", i, ops[i].Err)
			}
		}
		if !l.broken || l.inFlight != 0 {
			t.Errorf("broken: %v, %d in flight", l.broken, l.inFlight)
		}
	}
}

func TestK12SyncErrors(t *testing.T) {
	ops := syncBatch(t, 20)
	k := newFakeRing(t, 4)
	bad := int32(ops[7].File.(*file).fd.get())
	tried := 0
	k.decide = func(s *sqe) (int32, bool) {
		if s.opcode != opFsync || s.opFlags != fsyncDatasync {
			t.Errorf("opcode %d with flags %d", s.opcode, s.opFlags)
		}
		switch {
		case s.fd == bad:
			tried++
			return -int32(unix.EIO), true
		case k.random.IntN(3) == 0:
			return -int32(unix.ECANCELED), true
		default:
			return 0, true
		}
	}
	l := newLane(k.ring)
	l.sync(ops)
	for i := range ops {
		var want error
		if i == 7 {
			want = unix.EIO
		}
		if !errors.Is(ops[i].Err, want) {
			t.Errorf("op %d: %v, want %v", i, ops[i].Err, want)
		}
	}
	if tried != 1 {
		t.Errorf("a failed sync was tried %d times", tried)
	}
}

func TestCompletionOfUnknownOpIsABug(t *testing.T) {
	k := newFakeRing(t, 4)
	l := newLane(k.ring)
	ops := syncBatch(t, 1)
	k.decide = func(s *sqe) (int32, bool) {
		s.userData += 1 << 32 // of another batch
		return 1, true
	}
	defer func() {
		if recover() == nil {
			t.Error("taken for an op of this batch")
		}
	}()
	l.sync(ops)
}

func TestABISizes(t *testing.T) {
	for name, pair := range map[string][2]uintptr{
		"sqe":        {unsafe.Sizeof(sqe{}), 64},
		"cqe":        {unsafe.Sizeof(cqe{}), 16},
		"ringParams": {unsafe.Sizeof(ringParams{}), 120},
		"opProbe":    {unsafe.Sizeof(opProbe{}), 16 + 8*probedOps},
		"userData":   {unsafe.Offsetof(sqe{}.userData), 32},
	} {
		if pair[0] != pair[1] {
			t.Errorf("%s: %d, want %d", name, pair[0], pair[1])
		}
	}
}
