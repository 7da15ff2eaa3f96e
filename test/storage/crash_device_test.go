package storage

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	bt "millrace/test/brokertest"
)

// device is a file system of its own on a loop device, whose power can be cut.
type device struct {
	t           *testing.T
	kind        string
	image, path string
}

// The shutdown ioctl of ext4 and XFS makes the file system refuse further writes. With noLogFlush, data that it has already
// buffered does not reach the device either.
const (
	ioctlShutdown = 0x8004587d // _IOR('X', 125, __u32)
	noLogFlush    = 2
)

func newDevice(t *testing.T, kind string) *device {
	t.Helper()
	base := t.TempDir()
	d := &device{t: t, kind: kind, image: filepath.Join(base, "image"), path: filepath.Join(base, "mounted")}
	if err := os.WriteFile(d.image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(d.image, 16<<30); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(d.path, 0o755); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mkfs."+kind, "-q", d.image).CombinedOutput(); err != nil {
		t.Skipf("mkfs.%s: %v %s", kind, err, out)
	}
	if out, err := d.mount(); err != nil {
		t.Skipf("mount: %v %s", err, out)
	}
	t.Cleanup(func() { exec.Command("umount", "-l", d.path).Run() })
	return d
}

func (d *device) mount() ([]byte, error) {
	return exec.Command("mount", "-t", d.kind, "-o", "loop", d.image, d.path).CombinedOutput()
}

// cut simulates a power cut: data that has not been fsynced never reaches the device.
func (d *device) cut() {
	d.t.Helper()
	fd, err := unix.Open(d.path, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		d.t.Fatal(err)
	}
	defer unix.Close(fd)
	if err := unix.IoctlSetPointerInt(fd, ioctlShutdown, noLogFlush); err != nil {
		d.t.Fatal("shut the file system down: ", err)
	}
}

// comeBack remounts the device. No file on it may be open, though the kernel may take a moment to release it.
func (d *device) comeBack() {
	d.t.Helper()
	bt.Eventually(d.t, "unmounted", func() bool { return unix.Unmount(d.path, 0) == nil })
	if out, err := d.mount(); err != nil {
		d.t.Fatalf("mount: %v %s", err, out)
	}
}

// TestDevicePowerCuts runs the load of TestCrashes on ext4 and XFS, with flush.messages=1 and at the defaults. It
// shuts the file system down, either during the broker's writes or after the broker was killed. Unsynced data is lost, as a
// file of the test's own proves, and nothing else is. The test needs permission to mount. The broker is frozen first: an fsync
// in progress while ext4 aborts its journal may succeed without persisting anything, and in a real power cut no client would
// get the response that follows.
func TestDevicePowerCuts(t *testing.T) {
	bt.Long(t)
	if bt.Outside() != "" {
		t.Skip("needs a file system of its own")
	}
	for _, name := range []string{"ext4", "xfs", "ext4 at the defaults", "xfs at the defaults"} {
		t.Run(name, func(t *testing.T) {
			kind, _, atDefaults := strings.Cut(name, " ")
			d := newDevice(t, kind)
			settings := crashSettings("log.flush.interval.messages", "1")
			if atDefaults {
				settings = crashSettings()
			}
			b, err := bt.Launch(d.path, settings)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(b.End)
			m := newCrashMachine(t, b)
			defer m.Close()
			unsynced := filepath.Join(d.path, "unsynced")
			lost := 0
			rounds := crashRounds(t, 2, func(round int) {
				m.goOn()
				if round%2 == 1 {
					b.Kill(t)
				} else {
					m.freeze()
				}
				content := bytes.Repeat(fmt.Appendf(nil, "lost %d ", round), 1<<17)
				if err := os.WriteFile(unsynced, content, 0o600); err != nil {
					t.Fatal(err)
				}
				d.cut()
				b.Kill(t)
				d.comeBack()
				if got, _ := os.ReadFile(unsynced); !bytes.Equal(got, content) {
					lost++ // unless the kernel had just written it back
				}
				m.restart()
			})
			m.Verify()
			t.Logf("%d power cuts on %s, of which %d took what was not synced", rounds, kind, lost)
			if lost == 0 {
				t.Error("no cut took anything: this proves nothing")
			}
		})
	}
}
