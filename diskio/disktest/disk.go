package disktest

import (
	"errors"
	"math/rand/v2"
	"sync"

	"millrace/diskio"
)

// SectorBytes is the unit that a disk writes atomically. A torn write is torn between sectors.
const SectorBytes = 512

const (
	pageBytes = 4096
	// fileBytesMax bounds one simulated file.
	fileBytesMax = 4 << 30
	// capacityDefault is the size of a disk on which no capacity was set.
	capacityDefault = 1 << 40
)

// ErrCut is returned by every operation after the power was cut.
var ErrCut = errors.New("power is cut")

// Disk is a simulated disk: an in-memory tree of files that tracks which changes are durable. It is safe for concurrent use.
// Paths are cleaned, and relative ones start at the root, which always exists.
//
// Durability is the weakest that POSIX allows. Bytes are durable after Sync of the file. Names, including those of new
// directories, are durable after SyncDir of the directory that holds them. The data of a failed Sync never becomes durable,
// even though later calls succeed.
type Disk struct {
	mu       sync.Mutex
	random   *rand.Rand
	root     *node
	locked   map[*node]bool
	capacity int64
	used     int64

	counts  [kinds]int64
	faults  []*Fault
	before  func(Kind, string)
	cutLeft int64 // mutating operations left until the power is cut; negative for never
	cut     bool

	watched   string // see AfterDisplacing
	displaced func(string, []byte)
}

var _ diskio.FS = (*Disk)(nil)

// New returns an empty disk. The seed determines the results of Crash, so a failing test should print it.
func New(seed uint64) *Disk {
	return &Disk{
		random:   rand.New(rand.NewPCG(seed, 0x6d696c6c72616365)),
		root:     newDirectory(),
		locked:   make(map[*node]bool),
		capacity: capacityDefault,
		cutLeft:  -1,
	}
}

// SetCapacity limits the total size of all files, including preallocated blocks; 0 removes the limit. A write that exceeds it
// stores what fits and fails with ENOSPC.
func (d *Disk) SetCapacity(size int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if size == 0 {
		size = capacityDefault
	}
	d.capacity = size
}

// Used returns the bytes in use.
func (d *Disk) Used() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.used
}

// UsedByRemoved returns the bytes of files that have no name but are still open or mapped.
func (d *Disk) UsedByRemoved() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	used, seen := d.used, map[*node]bool{}
	d.root.walk(func(n *node) {
		if !seen[n] {
			used, seen[n] = used-n.charged, true
		}
	})
	return used
}

// Opens returns how many descriptors and mappings refer to the files that have a name.
func (d *Disk) Opens() (count int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.root.walk(func(n *node) { count += n.opens })
	return count
}

// Evict removes a file from the simulated page cache. Its mappings are not resident until they are loaded.
func (d *Disk) Evict(path string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.findFile(path)
	if err != nil {
		return fail("evict", path, err)
	}
	for _, f := range n.masked {
		n.reveal(f)
	}
	n.masked, n.cold = nil, make(map[int64]struct{})
	for page := range (int64(len(n.data)) + pageBytes - 1) / pageBytes {
		n.cold[page] = struct{}{}
	}
	return nil
}

// FlipBit inverts one bit of the byte at pos, as seen through ReadAt and mappings. If once is true it affects only the next
// read, and otherwise every read until the byte is written again. Slices obtained earlier do not change.
func (d *Disk) FlipBit(path string, pos int64, bit uint, once bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.findFile(path)
	if err != nil {
		return fail("flip bit", path, err)
	}
	n.flips = append(n.flips, flip{pos: pos, mask: 1 << (bit % 8), once: once})
	n.flipped.Store(true)
	return nil
}

// ClearFlips undoes all calls of FlipBit.
func (d *Disk) ClearFlips() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.root.walk(func(n *node) {
		n.flips = nil
		n.flipped.Store(false)
	})
}

// EndProcess releases the locks and mappings of a process that was killed. What it has not fsynced is still not durable.
func (d *Disk) EndProcess() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.locked)
	d.root.walk(func(n *node) {
		clear(n.views)
		n.opens = 0
	})
}

// walk visits n and everything below it. A file with several names is visited for each.
func (n *node) walk(visit func(*node)) {
	visit(n)
	for _, child := range n.entries {
		child.walk(visit)
	}
}
