package disktest

import (
	"io"
	"maps"
	"sync/atomic"
	"syscall"
)

// node is a file or a directory.
type node struct {
	// entries holds the names in a directory, and is nil for a file. durable is their state at the last SyncDir, and pending
	// lists the changes since then, in order.
	entries map[string]*node
	durable map[string]*node
	pending []entryChange

	data   []byte // what a file holds now
	synced []byte // what it held at its last sync
	dirty  extents
	lost   extents // the ranges that a failed sync should have written

	links    int   // number of hard links
	opens    int   // open handles and mappings
	reserved int64 // end of the preallocated space
	charged  int64 // bytes counted in Disk.used
	copy     *node // what a Crash in progress has made of it, since a file may have several names

	views   map[*mapping]struct{}
	cold    map[int64]struct{} // pages that are not in the page cache
	bad     []int64            // the positions of pages that cannot be read, in order
	masked  []flip             // corruption of the device that the page cache masks; synced has it, and data does not
	flips   []flip
	flipped atomic.Bool // there are flips
}

// entryChange is one atomic change of a directory. A rename both removes and adds a name, and a journal keeps the two together.
type entryChange struct {
	remove string
	add    string
	node   *node
}

func (c *entryChange) apply(entries map[string]*node) {
	if c.remove != "" {
		delete(entries, c.remove)
	}
	if c.add != "" {
		entries[c.add] = c.node
	}
}

// flip is a bit that readers see inverted.
type flip struct {
	pos  int64
	mask byte
	once bool
}

func newDirectory() *node {
	return &node{entries: make(map[string]*node), durable: make(map[string]*node)}
}

func newFile() *node { return &node{views: make(map[*mapping]struct{})} }

func (n *node) isDir() bool { return n.entries != nil }

// change applies c to the directory. It is durable after syncEntries.
func (n *node) change(c entryChange) {
	c.apply(n.entries)
	n.pending = append(n.pending, c)
}

func (n *node) syncEntries() {
	n.durable = maps.Clone(n.entries)
	n.pending = nil
}

// put writes as much of b at pos as the disk has room for, and returns the number of bytes written.
func (n *node) put(d *Disk, b []byte, pos int64) (int64, error) {
	if pos < 0 || pos+int64(len(b)) > fileBytesMax {
		return 0, syscall.EFBIG
	}
	if len(b) == 0 {
		return 0, nil
	}
	end := pos + int64(len(b))
	var err error
	// Bytes within the file's allocated blocks need no further space.
	if room := n.charged + d.capacity - d.used; end > n.charged && end > room {
		end, err = max(pos, room), syscall.ENOSPC
	}
	b = b[:end-pos]
	if len(b) == 0 {
		return 0, err
	}
	n.grow(end)
	n.remap(pos, end)
	copy(n.data[pos:], b)
	for view := range n.views {
		view.put(b, pos)
	}
	n.dirty.add(pos, end)
	n.dirtyMasked(pos, end)
	n.charge(d)
	n.warm(pos, end)
	n.heal(pos, end)
	return int64(len(b)), err
}

// read fills b from pos, up to the end of the file or the first bad sector.
func (n *node) read(b []byte, pos int64) (int, error) {
	end, err := pos+int64(len(b)), error(nil)
	if size := int64(len(n.data)); len(b) > 0 && end > size {
		end, err = size, io.EOF
	}
	if bad, found := n.badSectorIn(pos, end); found {
		end, err = bad, syscall.EIO
	}
	if end <= pos {
		return 0, err
	}
	done := copy(b, n.data[pos:end])
	n.flipInto(b[:done], pos)
	return done, err
}

// warm puts a range into the page cache.
func (n *node) warm(pos, end int64) {
	for page := pos / pageBytes; page*pageBytes < end && len(n.cold) > 0; page++ {
		delete(n.cold, page)
	}
}

// cached reports whether a range is in the page cache.
func (n *node) cached(pos, end int64) bool {
	for page := pos / pageBytes; page*pageBytes < end && len(n.cold) > 0; page++ {
		if _, cold := n.cold[page]; cold {
			return false
		}
	}
	_, bad := n.badSectorIn(pos, end)
	return !bad
}

// grow extends the file to size. The new bytes count as written, since they read as zero on every file system.
func (n *node) grow(size int64) {
	old := int64(len(n.data))
	if size <= old {
		return
	}
	if size > int64(cap(n.data)) {
		fresh := make([]byte, old, max(size, 2*int64(cap(n.data))))
		copy(fresh, n.data)
		n.data = fresh
	}
	n.data = n.data[:size]
	n.dirty.add(old, size)
}

// truncate cuts the file to size, which must not be beyond its end.
func (n *node) truncate(d *Disk, size int64) {
	n.remap(size, fileBytesMax)
	n.dirtyMasked(size, fileBytesMax)
	clear(n.data[size:])
	for view := range n.views {
		view.clear(size)
	}
	n.dirty.cut(size)
	n.lost.cut(size)
	n.data = n.data[:size]
	n.reserved = size
	n.charge(d)
}

// sync makes the dirty bytes durable or, if failed is set, marks them as never becoming durable.
func (n *node) sync(failed bool) {
	if failed {
		for _, e := range n.dirty {
			n.lost.add(e.pos, e.end)
		}
		n.dirty = n.dirty[:0]
		return
	}
	if len(n.synced) > len(n.data) {
		n.synced = n.synced[:len(n.data)]
	}
	if grown := len(n.data) - len(n.synced); grown > 0 {
		n.synced = append(n.synced, make([]byte, grown)...)
	}
	for _, e := range n.dirty {
		copy(n.synced[e.pos:e.end], n.data[e.pos:e.end])
		n.lost.remove(e.pos, e.end)
	}
	n.dirty = n.dirty[:0]
}

// charge updates Disk.used for the file's current size.
func (n *node) charge(d *Disk) {
	takes := int64(0)
	if n.links > 0 || n.opens > 0 {
		takes = max(int64(len(n.data)), n.reserved)
	}
	d.used += takes - n.charged
	n.charged = takes
}

// heal removes the bit flips in a range that was written again.
func (n *node) heal(pos, end int64) {
	if len(n.flips) == 0 {
		return
	}
	kept := n.flips[:0]
	for _, f := range n.flips {
		if f.pos < pos || f.pos >= end {
			kept = append(kept, f)
		}
	}
	n.flips = kept
	n.flipped.Store(len(kept) > 0)
}

// flipsIn reports whether [pos, end) contains a flipped bit.
func (n *node) flipsIn(pos, end int64) bool {
	for _, f := range n.flips {
		if f.pos >= pos && f.pos < end {
			return true
		}
	}
	return false
}

// flipInto applies the bit flips to b, which was read at pos.
func (n *node) flipInto(b []byte, pos int64) {
	kept := n.flips[:0]
	for _, f := range n.flips {
		hit := f.pos >= pos && f.pos < pos+int64(len(b))
		if hit {
			b[f.pos-pos] ^= f.mask
		}
		if !hit || !f.once {
			kept = append(kept, f)
		}
	}
	n.flips = kept
	n.flipped.Store(len(kept) > 0)
}
