package disktest

import (
	"slices"
	"strings"
	"syscall"
)

// Kind is a kind of operation that is counted and can be made to fail.
type Kind int

// Kinds of operations, through either diskio.FS or PebbleFS.
const (
	KindOpen        Kind = iota // Open, OpenReadOnly, Lock
	KindCreate                  // Create
	KindMkdir                   // MkdirAll, if it creates a directory
	KindRemove                  // Remove, RemoveAll
	KindRename                  // Rename
	KindLink                    // Pebble's Link
	KindList                    // List, Size, Stat
	KindRead                    // ReadAt, and Load of a mapping
	KindTouch                   // Slice of a mapping: reading the slice faults
	KindWrite                   // one op of Write, WriteAt
	KindSync                    // one op of Sync
	KindSyncDir                 // SyncDir
	KindPreallocate             // Preallocate
	KindMap                     // Map
	KindWriteBack               // WriteBack that waits
	kinds
)

// changing reports whether operations of this kind can affect what a crash leaves behind.
func (k Kind) changing() bool {
	switch k {
	case KindCreate, KindMkdir, KindRemove, KindRename, KindLink, KindWrite, KindSync, KindSyncDir, KindPreallocate:
		return true
	default:
		return false
	}
}

// Fault makes operations fail, or be slow.
type Fault struct {
	Kind Kind
	// Path, if set, restricts the fault to paths that contain it.
	Path string
	// After is the number of matching operations that succeed first.
	After int64
	// Times is the number of operations that then fail: 0 means one, and a negative number all.
	Times int64
	// Err is the error to fail with; nil means EIO. It is ignored for KindTouch, where the reader gets a memory fault.
	Err error
	// WrittenBytes is the number of bytes of a failing write that still reach the file.
	WrittenBytes int64
	// Until, if set, makes the operations block until it is closed and then succeed, instead of failing.
	Until <-chan struct{}
}

// Inject adds a fault, and returns a function that removes it.
func (d *Disk) Inject(f Fault) (remove func()) {
	if f.Err == nil {
		f.Err = syscall.EIO
	}
	if f.Times == 0 {
		f.Times = 1
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults = append(d.faults, &f)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.faults = slices.DeleteFunc(d.faults, func(other *Fault) bool { return other == &f })
	}
}

// Before makes the disk call f before each read and wait for writeback, and each operation that can affect what a crash leaves
// behind. f may block.
func (d *Disk) Before(f func(k Kind, path string)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.before = f
}

// ClearFaults removes all faults.
func (d *Disk) ClearFaults() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults = nil
}

// Count returns how many operations of a kind there were, failed ones included.
func (d *Disk) Count(k Kind) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.counts[k]
}

// Changes returns the number of operations so far that can affect what a crash leaves behind. A test that cuts the power at
// each of them counts them in a first run.
func (d *Disk) Changes() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	sum := int64(0)
	for k, n := range d.counts {
		if Kind(k).changing() {
			sum += n
		}
	}
	return sum
}

// Cut cuts the power: from now on every operation fails with ErrCut and nothing changes. Mappings stay readable, so that
// readers in the simulated dying process do not fault.
func (d *Disk) Cut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cut = true
}

// CutAfter cuts the power after n more mutating operations (see Changes).
func (d *Disk) CutAfter(n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cutLeft = n
}

// IsCut reports whether the power is cut.
func (d *Disk) IsCut() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.cut
}

// admitLocked counts an operation and returns the fault that is due, if any.
func (d *Disk) admitLocked(k Kind, path string) *Fault {
	if before := d.before; before != nil && (k.changing() || k == KindRead || k == KindWriteBack) {
		d.mu.Unlock()
		before(k, path)
		d.mu.Lock()
	}
	if !d.cut && k.changing() {
		if d.cutLeft == 0 {
			d.cut = true
		}
		d.cutLeft--
	}
	if d.cut {
		return &Fault{Err: ErrCut}
	}
	d.counts[k]++
	for i, f := range d.faults {
		if f.Kind != k || !strings.Contains(path, f.Path) {
			continue
		}
		if f.After > 0 {
			f.After--
			continue
		}
		if f.Times > 0 {
			f.Times--
			if f.Times == 0 {
				d.faults = slices.Delete(d.faults, i, i+1)
			}
		}
		if f.Until == nil {
			return f
		}
		d.mu.Unlock()
		<-f.Until
		d.mu.Lock()
		if d.cut {
			return &Fault{Err: ErrCut}
		}
		return nil
	}
	return nil
}

// admitErrorLocked is admitLocked for operations that cannot succeed partially.
func (d *Disk) admitErrorLocked(k Kind, path string) error {
	if f := d.admitLocked(k, path); f != nil {
		return f.Err
	}
	return nil
}
