package diskio

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestSlowFlushSendsReadersOfUnmappedPagesToLoad(t *testing.T) {
	const size = 1 << 20
	f := coldFile(t, size)
	f.host.cachestat = false // Whether the pages are still dirty is up to the kernel.
	if _, err := f.WriteAt(make([]byte, size), 0); err != nil {
		t.Fatal(err)
	}
	m, err := f.Map(size)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Unmap()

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
}
