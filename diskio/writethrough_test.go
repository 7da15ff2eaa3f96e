package diskio

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/perf"
)

func directRing(t *testing.T, o Options) (FS, File) {
	o.Backend = BackendRing
	dir, err := os.MkdirTemp(os.Getenv("MILLRACE_TEST_DIR"), "diskio-*")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	disk, err := Open(dir, o)
	if errors.Is(err, ErrRingRefused) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	f, err := disk.Create(dir + "/f")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = f.Close(), disk.Close() })
	if !f.(*file).honoursDSync() {
		t.Skip("the file system is neither ext4 nor XFS")
	}
	if err := errors.Join(f.(*file).setDirect(true), f.(*file).setDirect(false)); err != nil {
		t.Skip("the file system has no O_DIRECT: ", err)
	}
	return disk, f
}

func blocks(n int, value byte) []byte {
	return append(perf.NewPool(0).Get(n*BlockBytes).B, bytes.Repeat([]byte{value}, n*BlockBytes)...)
}

func TestWriteThrough(t *testing.T) {
	disk, f := directRing(t, Options{})
	second := blocks(3, 2)
	if err := errors.Join(disk.WriteThrough(f, blocks(2, 1), 0), disk.WriteThrough(f, second, BlockBytes)); err != nil {
		t.Fatal(err)
	}
	if got, _ := os.ReadFile(f.Name()); !bytes.Equal(got, append(blocks(1, 1), second...)) {
		t.Errorf("the file has other bytes, %d in all", len(got))
	}
	if n := testing.AllocsPerRun(3, func() { _ = disk.WriteThrough(f, second, 0) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// A journal must not wait for the fsyncs of a checkpoint, nor for another directory's disk.
func TestWriteThroughNeverWaitsForOthers(t *testing.T) {
	disk, f := directRing(t, Options{BesideOthers: true})
	if err := disk.WriteThrough(f, blocks(1, 1), 0); err != ErrUnfinished {
		t.Errorf("beside other directories: %v", err)
	}

	disk, f = directRing(t, Options{})
	lanes, before := disk.(*ringFS).syncers, disk.WriteThrough(f, blocks(1, 1), 0)
	var taken []*lane
	for l := lanes.tryTake(); l != nil; l = lanes.tryTake() {
		taken = append(taken, l)
	}
	during := disk.WriteThrough(f, blocks(1, 2), 0)
	_, unaligned := f.WriteAt([]byte("x"), 1)
	for _, l := range taken {
		lanes.release(l)
	}
	if after := disk.WriteThrough(f, blocks(1, 3), 0); before != nil || during != ErrUnfinished || unaligned != nil || after != nil {
		t.Errorf("before %v, without a lane %v, an ordinary write %v, after %v", before, during, unaligned, after)
	}
}

func TestWriteThroughErrors(t *testing.T) {
	f := func(result int32, want error, triesAgain bool) {
		t.Helper()
		_, to := directRing(t, Options{})
		k := newFakeRing(t, 4)
		k.decide = func(s *sqe) (int32, bool) {
			if s.opFlags != unix.RWF_DSYNC {
				t.Errorf("flags %#x", s.opFlags)
			}
			return result, true
		}
		err := newLane(k.ring).writeThrough(to.(*file), blocks(2, 1), 0)
		if !errors.Is(err, want) || to.(*file).directRefused == triesAgain {
			t.Errorf("result %d: %v, want %v; O_DIRECT refused: %v", result, err, want, to.(*file).directRefused)
		}
	}
	f(2*BlockBytes, nil, true)
	f(BlockBytes, ErrUnfinished, false)
	f(-int32(unix.EINVAL), ErrUnfinished, false)
	f(-int32(unix.ENOSPC), ErrUnfinished, false)
	f(-int32(unix.ECANCELED), ErrUnfinished, true)
	f(-int32(unix.EIO), unix.EIO, true)
}

func TestWriteThroughOnABrokenRing(t *testing.T) {
	_, to := directRing(t, Options{})
	k := newFakeRing(t, 4)
	k.refuse = func() (int, error) { return 0, unix.ENXIO }
	if err := newLane(k.ring).writeThrough(to.(*file), blocks(1, 1), 0); err != ErrUnfinished || k.ring.unsubmitted() > 0 {
		t.Errorf("%v, with %d entries left", err, k.ring.unsubmitted())
	}
}

func TestV38WriteThroughDeclinesOnOtherFileSystems(t *testing.T) {
	const table = "30 1 8:1 / / rw - ext4 /dev/sda1 rw\n31 30 0:41 / /host rw - 9p share rw\n32 30 0:42 / /f rw - fuse.x x rw\n"
	for device, trusted := range map[uint64]bool{unix.Mkdev(8, 1): true, unix.Mkdev(0, 41): false, unix.Mkdev(0, 42): false, 0: false} {
		if kind := mountType(table, device); dsyncHolds(kind) != trusted {
			t.Errorf("%q is trusted: %t", kind, !trusted)
		}
	}
	dir, err := os.MkdirTemp("/dev/shm", "diskio-*")
	if err != nil {
		t.Skip(err)
	}
	defer os.RemoveAll(dir)
	f, err := Plain().Create(dir + "/f")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	k := newFakeRing(t, 4)
	k.decide = func(*sqe) (int32, bool) { return BlockBytes, true }
	if err := newLane(k.ring).writeThrough(f.(*file), blocks(1, 1), 0); err != ErrUnfinished {
		t.Errorf("on tmpfs: %v", err)
	}
}
