package brokertest

import (
	"syscall"
	"testing"
)

// MountTmpfs mounts a file system of the given size, such as "64m", on dir until the test ends. It skips the test where
// mounting is not allowed.
// A broker that is short of space compresses at once, so a test whose disk must stay full sets CompressAfter to -1.
func MountTmpfs(t testing.TB, dir, size string) {
	t.Helper()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+size); err != nil {
		t.Skip("needs the right to mount: ", err)
	}
	t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
}
