package cluster

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"millrace/test/brokertest"
)

// fileSystem is the command that makes one, and its size.
type fileSystem struct {
	mkfs  string
	bytes int64
}

var (
	ext4 = fileSystem{"mkfs.ext4 -q -b 4096 -m 0", 256 << 20}
	xfs  = fileSystem{"mkfs.xfs -q", 512 << 20}
)

// labDisk is a file system on a loop device in memory. Only ext4 can be filled or failed.
type labDisk struct {
	l            *lab
	image, mount string
	dataDir      string
	snapshotTime time.Time // zero if there is no snapshot
}

// newDisk returns nil where loop devices are not available.
func (l *lab) newDisk() *labDisk { return l.newDiskOf(ext4) }

func (l *lab) newDiskOf(fs fileSystem) *labDisk {
	if !l.isolated {
		return nil
	}
	dir := l.t.TempDir()
	l.check(unix.Mount("tmpfs", dir, "tmpfs", 0, ""))
	l.t.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	d := &labDisk{l: l, image: dir + "/image", mount: dir + "/disk", dataDir: dir + "/disk/data"}
	l.check(os.Mkdir(d.mount, 0o755))
	l.check(os.WriteFile(d.image, nil, 0o600))
	l.check(os.Truncate(d.image, fs.bytes))
	if out, err := exec.Command("sh", "-ec", fs.mkfs+` "$0"; mount -o loop "$0" "$1"`, d.image, d.mount).CombinedOutput(); err != nil {
		l.t.Logf("NOT RUN: disk faults, which need loop devices and %s: %v %s", fs.mkfs, err, out)
		return nil
	}
	return d
}

// fill takes all free space until the returned function is called.
func (d *labDisk) fill() (free func()) {
	filler, err := os.Create(filepath.Join(d.mount, "filler"))
	d.l.check(err)
	defer filler.Close()
	if err := unix.Fallocate(int(filler.Fd()), 0, 0, ext4.bytes); err != unix.ENOSPC { // ext4 keeps what it could allocate
		d.l.t.Fatalf("fill the disk: %v", err)
	}
	return func() { d.l.check(os.Remove(filler.Name())) }
}

// fail makes all further I/O return EIO. Data that was not fsynced is lost.
func (d *labDisk) fail() {
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN and its flag
	root, err := os.Open(d.mount)
	d.l.check(err)
	defer root.Close()
	d.l.check(unix.IoctlSetPointerInt(int(root.Fd()), shutdown, noLogFlush))
}

// remount brings a failed disk back. Its node must be down.
func (d *labDisk) remount() {
	d.unmount()
	d.l.run("mount", "-o", "loop", d.image, d.mount)
}

func (d *labDisk) unmount() {
	d.l.await("the disk is unmounted", func() bool { return unix.Unmount(d.mount, 0) == nil })
}

// hang makes every write wait until the returned function is called. No signal ends that wait, so the disk is thawed by a
// process of its own, which also does so when the test dies or takes too long.
func (d *labDisk) hang() (thaw func()) {
	cmd := exec.Command("sh", "-c", `trap '' PIPE; fsfreeze -f "$0" || exit; echo; timeout "$1" cat; fsfreeze -u "$0"`,
		d.mount, fmt.Sprint(brokertest.Patience.Seconds()))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	release, errIn := cmd.StdinPipe()
	frozen, errOut := cmd.StdoutPipe()
	d.l.check(cmp.Or(errIn, errOut, cmd.Start()))
	if _, err := frozen.Read(make([]byte, 1)); err != nil {
		d.l.t.Fatalf("fsfreeze: %v", cmd.Wait())
	}
	return func() {
		release.Close()
		d.l.check(cmd.Wait())
	}
}

// takeSnapshot copies the device, as a volume manager would. Files keep their inodes, so nothing marks them as copies.
func (d *labDisk) takeSnapshot() {
	defer d.hang()()
	d.l.run("cp", d.image, d.image+".snapshot")
	d.snapshotTime = time.Now()
}

// restoreSnapshot returns the disk to the last snapshot. Its node must be down.
func (d *labDisk) restoreSnapshot() {
	d.unmount()
	d.l.run("cp", "--remove-destination", d.image+".snapshot", d.image)
	d.l.run("mount", "-o", "loop", d.image, d.mount)
}
