// Package volume models the server that most users have: a cloud volume, and a memory limit. It needs root, FUSE, loop devices and
// mkfs.ext4.
//
// A volume is ext4 on a loop device, whose backing file a child process serves from memory at a limited speed. As with cloud volumes,
// reads and writes share one queue, requests are small, and there is no volatile cache. It has no latency of its own.
package volume

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// sizeBytes is the size of a volume. Only what is written takes memory.
const sizeBytes = 8 << 30

// Speed is the limit of a volume. The zero value is none.
type Speed struct{ BytesPerSecond, IOPS float64 }

// Typical returns the speed of a general-purpose cloud volume.
func Typical() Speed { return Speed{BytesPerSecond: 125e6, IOPS: 3000} }

// Volume is a mounted file system.
type Volume struct {
	Dir    string
	device string // its directory in sysfs
	orders io.WriteCloser
	undo   []func() error
}

// Mount makes a volume without a limit at dir, which must not exist. The program must call ServeIfAsked.
func Mount(dir string) (_ *Volume, err error) {
	v := &Volume{Dir: dir}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("model a volume at %s: %w", dir, err), v.Close())
		}
	}()
	backing := dir + ".device"
	if err := errors.Join(os.Mkdir(dir, 0o755), os.Mkdir(backing, 0o755)); err != nil {
		return nil, err
	}
	if err := v.startServer(backing); err != nil {
		return nil, err
	}
	device, err := v.attach(filepath.Join(backing, fileName))
	if err != nil {
		return nil, err
	}
	defer device.Close()
	if err := v.tune("queue/scheduler", "none", "queue/nr_requests", "32", "queue/max_sectors_kb", "256", "queue/read_ahead_kb", "128",
		"queue/rotational", "0", "queue/write_cache", "write through"); err != nil {
		return nil, err
	}
	mkfs := exec.Command("mkfs.ext4", "-qF", "-i", "131072", "-J", "size=128", "-E", "nodiscard,lazy_itable_init=0", device.Name())
	if out, err := mkfs.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("mkfs.ext4: %w: %s", err, out)
	}
	if err := unix.Mount(device.Name(), dir, "ext4", unix.MS_NOATIME, ""); err != nil {
		return nil, fmt.Errorf("mount %s: %w", device.Name(), err)
	}
	v.undo = append(v.undo, func() error { return whileBusy(func() error { return unix.Unmount(dir, 0) }) })
	return v, nil
}

// startServer uses a process of its own, since one that dies while it waits for its own file system never exits.
func (v *Volume) startServer(dir string) (err error) {
	server := exec.Command("/proc/self/exe", serveArgument, dir)
	server.Stderr, server.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Setpgid: true}
	ready, err := server.StdoutPipe()
	if err != nil {
		return err
	}
	if v.orders, err = server.StdinPipe(); err != nil {
		return err
	}
	if err := server.Start(); err != nil {
		return err
	}
	v.undo = append(v.undo, func() error { return errors.Join(v.orders.Close(), server.Wait()) })
	if _, err := bufio.NewReader(ready).ReadString('\n'); err != nil {
		return errors.New("its FUSE server did not start")
	}
	return nil
}

// attach adds a loop device, so that no other user of one inherits its settings. The file is detached once the device is unused.
func (v *Volume) attach(path string) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	v.undo = append(v.undo, control.Close)
	number, _, errno := unix.Syscall(unix.SYS_IOCTL, control.Fd(), unix.LOOP_CTL_ADD, ^uintptr(0))
	if errno != 0 {
		return nil, fmt.Errorf("add a loop device: %w", errno)
	}
	v.undo = append(v.undo, func() error {
		return whileBusy(func() error { return unix.IoctlSetInt(int(control.Fd()), unix.LOOP_CTL_REMOVE, int(number)) })
	})
	name := fmt.Sprint("loop", number)
	v.device = "/sys/block/" + name
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	device, err := os.OpenFile("/dev/"+name, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	config := unix.LoopConfig{Fd: uint32(file.Fd()), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	if err := unix.IoctlLoopConfigure(int(device.Fd()), &config); err != nil {
		return nil, errors.Join(fmt.Errorf("configure %s: %w", name, err), device.Close())
	}
	return device, nil
}

// tune writes pairs of a file's name and its value.
func (v *Volume) tune(pairs ...string) (err error) {
	for i := 0; i < len(pairs); i += 2 {
		err = errors.Join(err, os.WriteFile(filepath.Join(v.device, pairs[i]), []byte(pairs[i+1]), 0))
	}
	return err
}

// Limit sets the speed.
func (v *Volume) Limit(s Speed) error {
	_, err := fmt.Fprintln(v.orders, s.BytesPerSecond, s.IOPS)
	return err
}

// LimitDirty makes writers wait once the page cache has so many bytes that the device lacks. 0 lifts the limit. It needs Linux 6.2.
func (v *Volume) LimitDirty(bytes int64) error {
	if bytes == 0 {
		return v.tune("bdi/strict_limit", "0", "bdi/max_ratio", "100")
	}
	return v.tune("bdi/strict_limit", "1", "bdi/max_bytes", strconv.FormatInt(bytes, 10))
}

// Chill fsyncs all files and drops them from the page cache.
func (v *Volume) Chill() error {
	return filepath.WalkDir(v.Dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return nil // The broker goes on creating and removing files.
		}
		file, err := os.Open(path)
		if err != nil {
			return nil
		}
		defer file.Close()
		return errors.Join(file.Sync(), unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))
	})
}

// ReadBytes returns how much has been read from the device.
func (v *Volume) ReadBytes() (int64, error) {
	read, _, err := v.traffic()
	return read, err
}

// WrittenBytes returns how much has been written to the device, with the file system's own journal.
func (v *Volume) WrittenBytes() (int64, error) {
	_, written, err := v.traffic()
	return written, err
}

func (v *Volume) traffic() (read, written int64, err error) {
	const sectorBytes = 512
	stat, err := os.ReadFile(filepath.Join(v.device, "stat"))
	if err == nil {
		var other int64
		_, err = fmt.Sscan(string(stat), &other, &other, &read, &other, &other, &other, &written)
	}
	return read * sectorBytes, written * sectorBytes, err
}

// Close removes the volume, which no process may use any more.
func (v *Volume) Close() (err error) {
	if v.orders != nil {
		_ = v.Limit(Speed{}) // The server may have failed.
	}
	for i := len(v.undo) - 1; i >= 0; i-- {
		err = errors.Join(err, v.undo[i]())
	}
	v.undo = nil
	return err
}

// Confine makes a cgroup with a memory limit for the volume's user, and returns the file through which a process joins it. Close
// removes it.
func (v *Volume) Confine(bytes int64) (procs string, err error) {
	procs, remove, err := NewCgroup("millrace-bench-"+filepath.Base(v.device), bytes)
	if err != nil {
		return "", err
	}
	v.undo = append(v.undo, remove)
	// Version 2 limits dirty pages to a fifth of the cgroup's memory by itself.
	if _, missing := os.Stat(filepath.Join(filepath.Dir(procs), limitFileV1)); missing == nil {
		err = v.LimitDirty(bytes / 5)
	}
	return procs, err
}
