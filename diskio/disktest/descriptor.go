package disktest

import "millrace/internal/sys"

// Descriptor implements diskio.File. A file has one only in the simulation of a cluster, whose kernel is not the host's.
func (f *file) Descriptor() (fd int, ok bool) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if f.fd == 0 && !f.closed {
		f.fd, _ = sys.SimulatedDescriptor(pageCache{f})
	}
	return f.fd, f.fd > 0
}

// pageCache reads a file as a system call does: only cold pages reach the disk and its faults, and errors are bare.
type pageCache struct{ *file }

func (c pageCache) ReadAt(b []byte, pos int64) (int, error) {
	c.disk.mu.Lock()
	defer c.disk.mu.Unlock()
	end := pos + int64(len(b))
	if c.node.cached(pos, end) {
		return c.node.read(b, pos)
	}
	defer c.node.warm(pos, end)
	return c.disk.readLocked(c.node, c.name, b, pos)
}
