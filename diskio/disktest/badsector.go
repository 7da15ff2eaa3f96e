package disktest

import (
	"fmt"
	"io/fs"
	"slices"

	"golang.org/x/sys/unix"
)

// BreakSector makes the page at pos unreadable until it is written or truncated: reads return EIO there, and mappings fault.
// Slices obtained earlier may stay readable. The disk after a Crash has no bad sectors.
func (d *Disk) BreakSector(path string, pos int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.findFile(path)
	if err == nil && (pos < 0 || pos >= int64(len(n.data))) {
		err = fs.ErrInvalid
	}
	if err != nil {
		return fail("break sector", path, err)
	}
	page := pos / pageBytes * pageBytes
	if at, found := slices.BinarySearch(n.bad, page); !found {
		n.bad = slices.Insert(n.bad, at, page)
	}
	for view := range n.views {
		view.protect(page, unix.PROT_NONE)
	}
	return nil
}

// badSectorIn returns the position of the first unreadable page that overlaps a range.
func (n *node) badSectorIn(pos, end int64) (page int64, found bool) {
	for _, page := range n.bad {
		if pos < end && page < end && page+pageBytes > pos {
			return page, true
		}
	}
	return 0, false
}

// remap replaces the bad sectors of a range, as a drive does when they are written.
func (n *node) remap(pos, end int64) {
	for page, found := n.badSectorIn(pos, end); found; page, found = n.badSectorIn(pos, end) {
		n.bad = slices.DeleteFunc(n.bad, func(other int64) bool { return other == page })
		for view := range n.views {
			view.protect(page, unix.PROT_READ|unix.PROT_WRITE)
		}
	}
}

// protect sets the protection of one page. A Go slice has none, so its bytes move to an anonymous mmap first.
func (m *mapping) protect(page int64, protection int) {
	if page >= int64(len(m.mem)) {
		return
	}
	if !m.system {
		mem, err := mapAnonymous(int64(len(m.mem)))
		if err != nil {
			panic(fmt.Sprintf("disktest: memory that faults: %v", err))
		}
		copy(mem, m.mem)
		m.mem, m.system = mem, true
	}
	if err := unix.Mprotect(m.mem[page:min(page+pageBytes, int64(len(m.mem)))], protection); err != nil {
		panic(fmt.Sprintf("disktest: memory that faults: %v", err))
	}
}
