package disktest

import (
	"bytes"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// Names is List for a checker: it is not counted, meets no fault, and returns nil if there is no such directory.
func (d *Disk) Names(dir string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.findDir(dir)
	if err != nil {
		return nil
	}
	return slices.Sorted(maps.Keys(n.entries))
}

// OnDevice returns what a file would hold if its dirty pages were written back and all pages were evicted, with zeros in place of bad
// sectors. It is not counted and meets no fault. The bytes are read-only, and valid until the file changes.
func (d *Disk) OnDevice(path string) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.findFile(path)
	if err != nil {
		return nil
	}
	return n.onDevice()
}

// HasBadSector reports whether a part of a file cannot be read from the device. It is not counted and meets no fault.
func (d *Disk) HasBadSector(path string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.findFile(path)
	return err == nil && len(n.bad) > 0
}

func (n *node) onDevice() []byte {
	if len(n.masked)+len(n.bad)+len(n.flips) == 0 {
		return n.data
	}
	b := slices.Clone(n.data)
	for _, f := range slices.Concat(n.masked, n.flips) {
		if !f.once && f.pos < int64(len(b)) {
			b[f.pos] ^= f.mask
		}
	}
	for _, page := range n.bad {
		clear(b[page:min(page+pageBytes, int64(len(b)))])
	}
	return b
}

// Corrupt inverts the bits of mask in the byte at pos on the device. The page cache masks that until the file is evicted or the disk
// crashes, except from diskio.Uncached. A write to the page repairs it once that is fsynced. Corrupt returns fs.ErrInvalid unless the
// page is durable as it is, since writeback would otherwise undo the corruption.
func (d *Disk) Corrupt(path string, pos int64, mask byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.findFile(path)
	page := pos / pageBytes * pageBytes
	if err == nil && (pos < 0 || pos >= int64(min(len(n.synced), len(n.data))) || n.dirty.overlaps(page, page+pageBytes)) {
		err = fs.ErrInvalid
	}
	if err != nil {
		return fail("corrupt", path, err)
	}
	n.synced[pos] ^= mask
	if f := (flip{pos: pos, mask: mask}); n.cached(pos, pos+1) {
		n.masked = append(n.masked, f)
	} else {
		n.reveal(f)
	}
	return nil
}

// reveal brings a corrupt byte of the device into the page cache.
func (n *node) reveal(f flip) {
	n.data[f.pos] ^= f.mask
	if _, bad := n.badSectorIn(f.pos, f.pos+1); !bad { // The page of a bad sector is protected in the mappings.
		for view := range n.views {
			view.put(n.data[f.pos:f.pos+1], f.pos)
		}
	}
}

// dirtyMasked notes a write to a range. Writeback takes whole pages, so it also replaces the corrupt bytes next to that range.
func (n *node) dirtyMasked(pos, end int64) {
	n.masked = slices.DeleteFunc(n.masked, func(f flip) bool {
		written := f.pos/pageBytes >= pos/pageBytes && f.pos/pageBytes <= (end-1)/pageBytes
		if written {
			n.dirty.add(f.pos, f.pos+1)
		}
		return written
	})
}

// ReadDeviceAt is ReadAt past the page cache, for diskio.Uncached.
func (f *file) ReadDeviceAt(b []byte, pos int64) (int, error) { return f.readAt(b, pos, true) }

// applyMasked corrupts b, which was read from the page cache at pos, as the device would.
func (n *node) applyMasked(b []byte, pos int64) {
	for _, f := range n.masked {
		if f.pos >= pos && f.pos < pos+int64(len(b)) {
			b[f.pos-pos] ^= f.mask
		}
	}
}

// AfterDisplacing makes the disk call f after a file whose name contains text was removed, renamed, replaced by a rename, or had bytes
// other than zeros overwritten. f gets the path and what OnDevice returned before. It may use the disk.
func (d *Disk) AfterDisplacing(text string, f func(path string, before []byte)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.watched, d.displaced = text, f
}

// oldFile is a watched file before a change.
type oldFile struct {
	path    string
	content []byte
}

// watchedBelow returns the watched files at and below a path.
func (d *Disk) watchedBelow(path string) (files []oldFile) {
	if d.displaced == nil {
		return nil
	}
	switch n, err := d.find(path); {
	case err != nil:
	case n.isDir():
		for _, name := range slices.Sorted(maps.Keys(n.entries)) {
			files = append(files, d.watchedBelow(filepath.Join(path, name))...)
		}
	case strings.Contains(filepath.Base(path), d.watched):
		files = []oldFile{{clean(path), n.onDevice()}}
	}
	return files
}

// overwrittenBy returns the file if it is watched, and a write would change bytes other than zeros.
func (f *file) overwrittenBy(bufs [][]byte, pos int64) []oldFile {
	if f.disk.displaced == nil || pos < 0 || f.node.links == 0 || !strings.Contains(filepath.Base(f.name), f.disk.watched) {
		return nil
	}
	rest := f.node.data[min(pos, int64(len(f.node.data))):]
	for _, buf := range bufs {
		old := rest[:min(len(buf), len(rest))]
		if !bytes.HasPrefix(buf, old) && bytes.Count(old, []byte{0}) < len(old) {
			return []oldFile{{clean(f.name), slices.Clone(f.node.onDevice())}}
		}
		rest = rest[len(old):]
	}
	return nil
}

// reportLocked calls the function of AfterDisplacing, and releases the mutex meanwhile.
func (d *Disk) reportLocked(files []oldFile) {
	if len(files) == 0 {
		return
	}
	displaced := d.displaced
	d.mu.Unlock()
	defer d.mu.Lock()
	for _, f := range files {
		displaced(f.path, f.content)
	}
}
