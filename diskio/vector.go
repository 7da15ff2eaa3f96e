package diskio

import (
	"io"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// vectorEntriesMax is the kernel's limit of buffers in one vectored call (UIO_MAXIOV).
const vectorEntriesMax = 1024

// vector tracks the unwritten bytes of one WriteOp and presents them as the iovec array that vectored calls take.
//
// The array holds Go pointers in a Go type, so the garbage collector keeps the buffers alive as long as the vector is
// reachable. Neither the array nor the buffers can move: both are on the heap, because a pointer stored in a heap object never
// points to a stack.
type vector struct {
	iov  []unix.Iovec
	bufs [][]byte
	next int // first buffer with bytes left
	skip int // bytes of that buffer already written
	left int64
	pos  int64 // file position of the next byte
}

// begin sets the vector to the whole of op.
func (v *vector) begin(op *WriteOp) {
	v.bufs = op.Bufs
	v.next = 0
	v.skip = 0
	v.pos = op.Pos
	v.left = 0
	for _, buf := range op.Bufs {
		v.left += int64(len(buf))
	}
}

// end drops the references to the buffers.
func (v *vector) end() {
	clear(v.iov[:cap(v.iov)])
	v.iov, v.bufs = v.iov[:0], nil // As two statements, these would keep vectorPool.put from being inlined.
}

// fill returns the next unwritten buffers, at most vectorEntriesMax of them.
func (v *vector) fill() []unix.Iovec {
	v.iov = v.iov[:0]
	skip := v.skip
	for _, buf := range v.bufs[v.next:] {
		buf = buf[skip:]
		skip = 0
		if len(buf) == 0 {
			continue
		}
		if len(v.iov) == vectorEntriesMax {
			break
		}
		entry := unix.Iovec{Base: unsafe.SliceData(buf)}
		entry.SetLen(len(buf))
		v.iov = append(v.iov, entry)
	}
	return v.iov
}

// advance marks n bytes as written. It panics if fewer remain, since no call writes more than it was given.
func (v *vector) advance(n int64) {
	if n < 0 || n > v.left {
		panic("diskio: more bytes written than given")
	}

	v.left -= n
	v.pos += n
	for n > 0 {
		rest := int64(len(v.bufs[v.next]) - v.skip)
		if n < rest {
			v.skip += int(n)
			return
		}
		n -= rest
		v.next++
		v.skip = 0
	}
}

// pwritevFunc is the signature of pwritev. Tests substitute one that fails or writes less.
type pwritevFunc func(fd int, iov []unix.Iovec, pos int64) (int64, error)

// pwritev writes iov at pos. A 64-bit kernel takes the whole position in the fourth argument.
func pwritev(fd int, iov []unix.Iovec, pos int64) (int64, error) {
	n, _, errno := unix.Syscall6(unix.SYS_PWRITEV, uintptr(fd),
		uintptr(unsafe.Pointer(unsafe.SliceData(iov))), uintptr(len(iov)), uintptr(pos), 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int64(n), nil
}

// writeRest writes the remaining bytes of v with ordinary system calls.
func (v *vector) writeRest(fd int, call pwritevFunc) error {
	for v.left > 0 {
		n, err := call(fd, v.fill(), v.pos)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return err
		}
		if n == 0 {
			return io.ErrShortWrite
		}
		v.advance(n)
	}
	return nil
}

// vectorPool keeps vectors for reuse.
type vectorPool struct{ free sync.Pool }

func (p *vectorPool) get() *vector {
	if v, ok := p.free.Get().(*vector); ok {
		return v
	}
	return new(vector)
}

func (p *vectorPool) put(v *vector) {
	v.end()
	p.free.Put(v)
}
