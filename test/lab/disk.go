package lab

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

// FileSystem is the command that makes one, and its size.
type FileSystem struct {
	Mkfs  string
	Bytes int64
}

var (
	Ext4 = FileSystem{"mkfs.ext4 -q -b 4096 -m 0", 256 << 20}
	Xfs  = FileSystem{"mkfs.xfs -q", 512 << 20}
	// JournaledExt4 has a journal whatever the host's mke2fs.conf says.
	JournaledExt4 = FileSystem{Ext4.Mkfs + " -O has_journal", Ext4.Bytes}
)

// Disk is a file system on a loop device in memory. Only ext4 can be filled or failed.
type Disk struct {
	Lab          *Lab
	Image, Mount string
	DataDir      string
	SnapshotTime time.Time // zero if there is no snapshot

	device *Disk // holds the image of a disk from NewDiskOnDevice
}

// NewDisk returns nil where loop devices are not available.
func (l *Lab) NewDisk() *Disk { return l.NewDiskOf(Ext4) }

func (l *Lab) NewDiskOf(fs FileSystem) *Disk {
	if !l.Isolated {
		return nil
	}
	dir := l.T.TempDir()
	l.Check(unix.Mount("tmpfs", dir, "tmpfs", 0, ""))
	l.T.Cleanup(func() { unix.Unmount(dir, unix.MNT_DETACH) })
	return l.newDiskIn(dir, fs)
}

// NewDiskOnDevice returns a disk that can Hang, or nil.
func (l *Lab) NewDiskOnDevice(fs FileSystem) *Disk {
	device := l.NewDiskOf(FileSystem{Ext4.Mkfs, 4 * fs.Bytes}) // It also holds a snapshot, and the image that this replaces.
	if device == nil {
		return nil
	}
	disk := l.newDiskIn(device.Mount, fs)
	if disk != nil {
		disk.device = device
	}
	return disk
}

func (l *Lab) newDiskIn(dir string, fs FileSystem) *Disk {
	d := &Disk{Lab: l, Image: dir + "/image", Mount: dir + "/disk", DataDir: dir + "/disk/data"}
	l.Check(os.Mkdir(d.Mount, 0o755))
	l.Check(os.WriteFile(d.Image, nil, 0o600))
	l.Check(os.Truncate(d.Image, fs.Bytes))
	if out, err := exec.Command("sh", "-ec", fs.Mkfs+` "$0"; mount -o loop "$0" "$1"`, d.Image, d.Mount).CombinedOutput(); err != nil {
		l.T.Logf("NOT RUN: disk faults, which need loop devices and %s: %v %s", fs.Mkfs, err, out)
		return nil
	}
	return d
}

// Fill takes all free space until the returned function is called.
func (d *Disk) Fill() (free func()) {
	filler, err := os.Create(filepath.Join(d.Mount, "filler"))
	d.Lab.Check(err)
	defer filler.Close()
	if err := unix.Fallocate(int(filler.Fd()), 0, 0, Ext4.Bytes); err != unix.ENOSPC { // ext4 keeps what it could allocate
		d.Lab.T.Fatalf("fill the disk: %v", err)
	}
	return func() { d.Lab.Check(os.Remove(filler.Name())) }
}

// Fail makes all further I/O return EIO. Data that was not fsynced is lost.
func (d *Disk) Fail() {
	const shutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN and its flag
	root, err := os.Open(d.Mount)
	d.Lab.Check(err)
	defer root.Close()
	d.Lab.Check(unix.IoctlSetPointerInt(int(root.Fd()), shutdown, noLogFlush))
}

// Remount brings a failed disk back. Its node must be down.
func (d *Disk) Remount() {
	d.unmount()
	d.Lab.Exec("mount", "-o", "loop", d.Image, d.Mount)
}

func (d *Disk) unmount() {
	d.Lab.Await("the disk is unmounted", func() bool { return unix.Unmount(d.Mount, 0) == nil })
}

// Hang stops the device of a disk from NewDiskOnDevice until the returned function is called. The file system goes on until it needs
// the device, and then waits with its locks held.
func (d *Disk) Hang() (thaw func()) { return d.device.Freeze() }

// Freeze makes every write wait, before it holds any lock, until the returned function is called. No signal ends that wait, so the disk
// is thawed by a process of its own, which also does so when the test dies or takes too long.
func (d *Disk) Freeze() (thaw func()) {
	cmd := exec.Command("sh", "-c", `trap '' PIPE; fsfreeze -f "$0" || exit; echo; timeout "$1" cat; fsfreeze -u "$0"`,
		d.Mount, fmt.Sprint(brokertest.Patience.Seconds()))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	release, errIn := cmd.StdinPipe()
	frozen, errOut := cmd.StdoutPipe()
	d.Lab.Check(cmp.Or(errIn, errOut, cmd.Start()))
	if _, err := frozen.Read(make([]byte, 1)); err != nil {
		d.Lab.T.Fatalf("fsfreeze: %v", cmd.Wait())
	}
	return func() {
		release.Close()
		d.Lab.Check(cmd.Wait())
	}
}

// TakeSnapshot copies the device, as a volume manager would. Files keep their inodes, so nothing marks them as copies.
func (d *Disk) TakeSnapshot() {
	defer d.Freeze()()
	d.Lab.Exec("cp", d.Image, d.Image+".snapshot")
	d.SnapshotTime = time.Now()
}

// RestoreSnapshot returns the disk to the last snapshot. Its node must be down.
func (d *Disk) RestoreSnapshot() {
	d.unmount()
	d.Lab.Exec("cp", "--remove-destination", d.Image+".snapshot", d.Image)
	d.Lab.Exec("mount", "-o", "loop", d.Image, d.Mount)
}
