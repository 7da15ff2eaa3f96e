package perf

import (
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// PooledBytesMax is the largest size for which Reserve returns a pooled buffer.
	PooledBytesMax = 16 << 20
	// DiscardStepBytes is the unit in which Discard frees memory, a multiple of every page size.
	DiscardStepBytes = 1 << 20
)

// Reserve is Get for a buffer that may be very large or only partly used. Above PooledBytesMax it is an anonymous
// mapping: only pages that are written take memory, and Release frees them without waiting for the garbage collector.
// Touching its bytes after Release faults.
func (p *Pool) Reserve(size int) *Buffer {
	if size <= PooledBytesMax {
		return p.Get(size)
	}
	full, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		return p.Get(size) // at vm.max_map_count the heap may still have room
	}
	p.leased.Add(int64(size))
	return &Buffer{B: full[:0], full: full, pool: p, mapped: true}
}

// Discard declares that the first n bytes will not be read again; their content is undefined afterwards. A mapping
// frees their pages. For other buffers, nil included, it does nothing.
func (b *Buffer) Discard(n int) {
	if b == nil || !b.mapped {
		return
	}
	n -= n % DiscardStepBytes
	if n > b.discarded {
		_ = unix.Madvise(b.full[b.discarded:n], unix.MADV_DONTNEED) // on failure the pages stay until Release
		b.discarded = n
	}
}

// unmap frees a mapped buffer. If that fails, it frees the pages and leaks only the address range.
func (b *Buffer) unmap() {
	if unix.Munmap(b.full) != nil { // splitting merged mappings fails at vm.max_map_count
		b.Discard(len(b.full))
	}
}

// Uninitialized returns n bytes of heap, all of which the caller must overwrite. Unlike make, it does not touch every
// page up front. It is sound because the builder and its string are dropped, so the slice is the only reference.
func Uninitialized(n int) []byte {
	var b strings.Builder
	b.Grow(n)
	b.WriteByte(0) // an empty string has no defined address
	return unsafe.Slice(unsafe.StringData(b.String()), n)
}
