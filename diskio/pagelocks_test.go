package diskio

import (
	"encoding/binary"
	"errors"
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// dirtyMapping maps a file whose pages are all cached, and none of them in the page table.
func dirtyMapping(t *testing.T, size int) (*file, Mapping) {
	f := coldFile(t, 1)
	f.host.cachestat = false // Whether the pages are still dirty is up to the kernel.
	if _, err := f.WriteAt(make([]byte, size), 0); err != nil {
		t.Fatal(err)
	}
	m, err := f.Map(int64(size))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Unmap() })
	return f, m
}

func inPageTable(t *testing.T, m Mapping, pos int64) bool {
	table, err := os.Open("/proc/self/pagemap")
	if err != nil {
		t.Skip(err)
	}
	defer table.Close()

	var entry [8]byte
	page := int64(uintptr(unsafe.Pointer(unsafe.SliceData(m.Slice(pos, pos+1))))) / int64(os.Getpagesize())
	if _, err := table.ReadAt(entry[:], page*int64(len(entry))); err != nil {
		t.Fatal(err)
	}
	const present = 1 << 63
	return binary.NativeEndian.Uint64(entry[:])&present != 0
}

func TestNoReaderFaultsOnThePagesOfAFlush(t *testing.T) {
	const part = folioBytesMax
	for name, host := range hosts() {
		t.Run(name, func(t *testing.T) {
			f, m := dirtyMapping(t, 3*part)
			f.host.populate = host.populate
			if !m.Resident(0, part) || inPageTable(t, m, 0) {
				t.Fatal("without a flush, pages must be resident without being mapped")
			}

			flushed := fileRange{0, 2 * part}
			f.locks.begin(flushed)
			if !m.Resident(0, part) || !inPageTable(t, m, 0) || !inPageTable(t, m, part-1) {
				t.Error("the flush has not mapped what a reader was promised")
			}
			if m.Resident(part, 2*part) || !m.Resident(2*part, 3*part) {
				t.Error("of the other pages, exactly those outside the flush must be resident")
			}

			f.locks.end(flushed)
			if !m.Resident(part, 2*part) {
				t.Error("not resident after the flush")
			}
			if err := errors.Join(m.Unmap(), f.Sync()); err != nil {
				t.Errorf("a flush after the promised pages were unmapped: %v", err)
			}
		})
	}
}

func TestFaultInReportsAPageThatCannotBeRead(t *testing.T) {
	const size = 1 << 20
	f, m := dirtyMapping(t, size)
	if err := unix.Ftruncate(f.fd.get(), 0); err != nil {
		t.Fatal(err)
	}
	for name, host := range hosts() {
		if err := host.faultIn(m.Slice(0, size)); err != unix.EFAULT {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSlowFlushSendsReadersOfUnmappedPagesToLoad(t *testing.T) {
	const size = 1 << 20
	f, m := dirtyMapping(t, size)

	flushes := &f.host.flushes
	hanging := flushes.begin()
	flushes.epoch = flushes.epoch.Add(-flushSlow)
	flushes.end(flushes.begin())
	if m.Resident(0, size) || !m.Cached(0, size) {
		t.Errorf("during a slow flush: resident %v, cached %v", m.Resident(0, size), m.Cached(0, size))
	}

	if m.Load(0, size/4) != nil || m.Load(size/4, size/2) != nil || !m.Resident(0, size/2) || m.Resident(0, size) {
		t.Error("exactly the loaded half must be resident")
	}

	flushes.end(hanging)
	if !m.Resident(0, size) {
		t.Error("not resident after the flush")
	}
}

func TestFilesAreOpenedWithoutAccessTimes(t *testing.T) {
	flags, err := unix.FcntlInt(uintptr(coldFile(t, 1).fd.get()), unix.F_GETFL, 0)
	if err != nil || flags&unix.O_NOATIME == 0 {
		t.Errorf("flags %#x, %v", flags, err)
	}
}

func TestOnlyXFSWritesOnTheSubmittingThread(t *testing.T) {
	f := func(fileSystem string, nowait, want bool) {
		t.Helper()
		r := Report{Mount: Mount{FileSystem: fileSystem}, NowaitWrites: nowait}
		if r.writesInline() != want {
			t.Errorf("%s with RWF_NOWAIT %v: want %v", fileSystem, nowait, want)
		}
	}
	f("xfs", true, true)
	f("xfs", false, false)
	f("btrfs", true, false)
	f("overlay", true, false)

	stable := Report{Mount: Mount{FileSystem: "xfs"}, NowaitWrites: true, StableWrites: true}
	if stable.writesInline() {
		t.Error("XFS writes inline on a device with stable writes")
	}
}
