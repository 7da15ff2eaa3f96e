package disktest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
)

// CrashMode determines what a simulated power cut does to data that is not durable.
type CrashMode int

const (
	// CrashDrop leaves only what is durable.
	CrashDrop CrashMode = iota
	// CrashKeep leaves everything, as after the end of the process.
	CrashKeep
	// CrashTear keeps or drops each unsynced sector at random, truncates each file to a size between its durable and its
	// current size, and keeps a random prefix of each directory's changes. Dropped sectors beyond the durable size read as
	// zero.
	CrashTear
	// CrashStale is like CrashTear, but dropped sectors beyond the durable size hold stale data: bytes from elsewhere in the
	// same file, or noise.
	CrashStale
	// CrashMix picks one of the modes above at random for each file and each directory.
	CrashMix
)

// CrashModes lists all modes, for tests that try each.
func CrashModes() []CrashMode {
	return []CrashMode{CrashDrop, CrashKeep, CrashTear, CrashStale, CrashMix}
}

// String returns the mode's name.
func (m CrashMode) String() string {
	switch m {
	case CrashDrop:
		return "drop"
	case CrashKeep:
		return "keep"
	case CrashTear:
		return "tear"
	case CrashStale:
		return "stale"
	case CrashMix:
		return "mix"
	default:
		return fmt.Sprintf("mode %d", int(m))
	}
}

// Crash returns a copy of the disk as a machine might find it after a power cut at this moment. Everything on the copy is
// durable; it has the same capacity, and no faults, locks or counts. The original is unchanged, so that a test can try several
// outcomes of one moment. To stop code that is still using the original, call Cut first.
func (d *Disk) Crash(mode CrashMode) *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	after := New(d.random.Uint64())
	after.capacity = d.capacity
	c := crash{mode: mode, random: d.random, after: after}
	after.root = c.copy(d.root)
	for _, n := range c.copied {
		n.copy = nil
	}
	return after
}

// crash builds the disk after a power cut.
type crash struct {
	mode   CrashMode
	random *rand.Rand
	after  *Disk
	copied []*node
}

func (c *crash) draw() CrashMode {
	if c.mode == CrashMix {
		return CrashMode(c.random.IntN(int(CrashMix)))
	}
	return c.mode
}

func (c *crash) copy(n *node) *node {
	if n.copy != nil {
		return n.copy
	}
	c.copied = append(c.copied, n)
	if !n.isDir() {
		n.copy = c.copyFile(n)
		return n.copy
	}
	made := newDirectory()
	n.copy = made
	entries := c.entries(n)
	// Iterate in sorted order, so that the seed alone determines the outcome.
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		child := c.copy(entries[name])
		child.links++
		child.charge(c.after)
		made.entries[name] = child
	}
	made.syncEntries()
	return made
}

func (c *crash) entries(n *node) map[string]*node {
	switch c.draw() {
	case CrashDrop:
		return n.durable
	case CrashKeep:
		return n.entries
	default:
		entries := maps.Clone(n.durable)
		for i := range c.random.IntN(len(n.pending) + 1) {
			n.pending[i].apply(entries)
		}
		return entries
	}
}

func (c *crash) copyFile(n *node) *node {
	made := newFile()
	made.flips = slices.Clone(n.flips)
	made.flipped.Store(len(made.flips) > 0)
	switch mode := c.draw(); mode {
	case CrashDrop:
		made.data = slices.Clone(n.synced)
	case CrashKeep:
		made.data = slices.Clone(n.data)
		n.applyMasked(made.data, 0)
	default:
		made.data = c.tear(n, mode == CrashStale)
	}
	made.synced = slices.Clone(made.data)
	made.reserved = int64(len(made.data))
	return made
}

// tear builds a file from a random mix of durable and current sectors.
func (c *crash) tear(n *node, stale bool) []byte {
	low, high := min(len(n.synced), len(n.data)), max(len(n.synced), len(n.data))
	size := low + c.random.IntN(high-low+1)
	out := make([]byte, size)
	copy(out, n.synced)
	for pos := 0; pos < size; pos += SectorBytes {
		end := min(pos+SectorBytes, size)
		if !n.dirty.overlaps(int64(pos), int64(end)) && !n.lost.overlaps(int64(pos), int64(end)) {
			continue // keep the durable bytes, even beyond the end of a truncated file
		}
		sector := out[pos:end]
		if c.random.IntN(2) == 0 {
			copy(sector, n.data[min(pos, len(n.data)):])
			continue
		}
		// The sector that holds the durable end was written whole, so its remainder is zero rather than stale.
		if stale && pos >= len(n.synced) {
			c.stale(sector, n)
		}
	}
	return out
}

// stale fills b with bytes that a block may hold from earlier use.
func (c *crash) stale(b []byte, n *node) {
	if len(n.data) > len(b) && c.random.IntN(2) == 0 {
		from := c.random.IntN(len(n.data)-len(b)) / SectorBytes * SectorBytes
		copy(b, n.data[from:])
		return
	}
	for i := range b {
		b[i] = byte(c.random.Uint32())
	}
}
