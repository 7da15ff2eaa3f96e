package disktest

import (
	"fmt"
	"io"
	"io/fs"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"millrace/diskio"
)

// mapping is a view of a simulated file. It has its own array, into which every write to the file is copied. Its slices thus
// stay current when the file's buffer is reallocated, and the race detector sees conflicts between readers and writers.
type mapping struct {
	disk *Disk
	node *node
	name string
	mem  []byte
	// system means that mem is an anonymous mmap, whose untouched pages cost nothing. Large mappings of small files need that.
	// The race detector does not watch such memory.
	system bool
	poison []byte // memory that faults, for KindTouch
	gone   bool
}

// goMappingBytesMax is the largest mapping that is a Go slice.
const goMappingBytesMax = 8 << 20

// Map implements diskio.File.
func (f *file) Map(size int64) (diskio.Mapping, error) {
	d := f.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	err := f.usableLocked(false)
	if err == nil {
		err = d.admitErrorLocked(KindMap, f.name)
	}
	if err == nil && (size < 0 || size > fileBytesMax) {
		err = unix.EINVAL
	}
	m := &mapping{disk: d, node: f.node, name: f.name, system: size > goMappingBytesMax}
	if err == nil && m.system {
		m.mem, err = mapAnonymous(size)
	} else if err == nil {
		m.mem = make([]byte, size)
	}
	if err != nil {
		return nil, fail("map", f.name, err)
	}
	copy(m.mem, f.node.data)
	for _, page := range f.node.bad {
		m.protect(page, unix.PROT_NONE)
	}
	f.node.opens++
	f.node.views[m] = struct{}{}
	return m, nil
}

// mapAnonymous avoids unix.Mmap, which lists all mappings in a map whose keys are pointers. The simulation limits those.
func mapAnonymous(size int64) ([]byte, error) {
	p, err := unix.MmapPtr(-1, 0, nil, uintptr(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		return nil, err
	}
	return unsafe.Slice((*byte)(p), size), nil
}

// put mirrors a write to the file, and clear mirrors a truncation.
func (m *mapping) put(b []byte, pos int64) {
	if pos < int64(len(m.mem)) {
		copy(m.mem[pos:], b)
	}
}

func (m *mapping) clear(from int64) {
	if from < int64(len(m.mem)) {
		clear(m.mem[from:])
	}
}

// Slice implements diskio.Mapping. If the range has a flipped bit, the slice is a copy that does not reflect later writes.
func (m *mapping) Slice(pos, end int64) []byte {
	d := m.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	b := m.mem[pos:end:end]
	if !d.cut && d.admitLocked(KindTouch, m.name) != nil && pos < end {
		return m.poisonLocked(end - pos)
	}
	if _, bad := m.node.badSectorIn(pos, end); !bad && m.node.flipped.Load() && m.node.flipsIn(pos, end) {
		b = slices.Clone(b)
		m.node.flipInto(b, pos)
	}
	return b
}

// poisonLocked returns unreadable memory, so that a reader under diskio.Guard gets ErrFault, as for a page that the disk cannot
// read.
func (m *mapping) poisonLocked(size int64) []byte {
	if int64(len(m.poison)) < size {
		// A smaller, earlier region is leaked on purpose: slices of it may still be in use.
		b, err := unix.Mmap(-1, 0, int(size), unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
		if err != nil {
			panic(fmt.Sprintf("disktest: memory that faults: %v", err))
		}
		m.poison = b
	}
	return m.poison[:size:size]
}

// Resident implements diskio.Mapping. Simulated pages have no locks.
func (m *mapping) Resident(pos, end int64) bool { return m.Cached(pos, end) }

// Cached implements diskio.Mapping.
func (m *mapping) Cached(pos, end int64) bool {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	if pos >= end {
		return true
	}
	size := (int64(len(m.node.data)) + pageBytes - 1) / pageBytes * pageBytes
	return end <= size && m.node.cached(pos, end)
}

// Load implements diskio.Mapping.
func (m *mapping) Load(pos, end int64) error {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	if pos < 0 || end > int64(len(m.mem)) || pos > end {
		return fail("load", m.name, fmt.Errorf("range %d to %d of a mapping of %d: %w", pos, end, len(m.mem), fs.ErrInvalid))
	}
	if pos == end {
		return nil
	}
	if err := m.disk.admitErrorLocked(KindRead, m.name); err != nil {
		return fail("load", m.name, fmt.Errorf("%w (%w)", diskio.ErrFault, err))
	}
	m.node.warm(pos, end)
	if _, bad := m.node.badSectorIn(pos, end); bad {
		return fail("load", m.name, fmt.Errorf("%w (%w)", diskio.ErrFault, unix.EIO))
	}
	if end > int64(len(m.node.data)) {
		return fail("load", m.name, io.EOF)
	}
	return nil
}

// Len implements diskio.Mapping.
func (m *mapping) Len() int64 { return int64(len(m.mem)) }

// Unmap implements diskio.Mapping.
func (m *mapping) Unmap() error {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	if m.gone {
		return nil
	}
	m.gone = true
	delete(m.node.views, m)
	m.disk.closeLocked(m.node)
	mem, poison := m.mem, m.poison
	m.mem, m.poison = nil, nil
	if poison != nil {
		if err := unix.Munmap(poison); err != nil {
			return fail("unmap", m.name, err)
		}
	}
	if m.system {
		if err := unix.MunmapPtr(unsafe.Pointer(&mem[0]), uintptr(len(mem))); err != nil {
			return fail("unmap", m.name, err)
		}
	}
	return nil
}
