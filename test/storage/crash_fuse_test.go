package storage

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	bt "millrace/test/brokertest"
)

// mountFUSE puts fuse-overlayfs over a device. The function that it returns unmounts it, and ends its process.
func mountFUSE(t *testing.T, d *device, at string) (unmount func()) {
	t.Helper()
	for _, name := range []string{"lower", "upper", "work"} {
		if err := os.MkdirAll(filepath.Join(d.path, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	layers := fmt.Sprintf("lowerdir=%[1]s/lower,upperdir=%[1]s/upper,workdir=%[1]s/work", d.path)
	return serveFUSE(t, at, "fuse-overlayfs", "-f", "-o", layers, at)
}

// serveFUSE runs a program that mounts a file system and stays in the foreground. It skips the test if the program cannot.
func serveFUSE(t *testing.T, at, program string, args ...string) (unmount func()) {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Skipf("needs %s: %v", program, err)
	}
	exited := make(chan struct{})
	go func() { cmd.Wait(); close(exited) }()
	unmount = func() {
		unix.Unmount(at, unix.MNT_DETACH)
		cmd.Process.Kill()
		<-exited
	}
	t.Cleanup(unmount)
	bt.Eventually(t, "FUSE is mounted", func() bool {
		select {
		case <-exited:
			t.Skip(program, "cannot mount:", cmd.ProcessState)
		default:
		}
		var stat unix.Statfs_t
		return unix.Statfs(at, &stat) == nil && stat.Type == unix.FUSE_SUPER_MAGIC
	})
	return unmount
}

func TestV38JournalOnFUSESurvivesAPowerCut(t *testing.T) {
	const partitions, rounds = 6, 100
	bt.Long(t)
	if bt.Outside() != "" {
		t.Skip("needs a file system of its own")
	}
	d, dir := newDevice(t, "ext4"), t.TempDir()
	unmount := mountFUSE(t, d, dir)
	b, err := bt.Launch(dir, crashSettings("log.flush.interval.messages", "1"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.End)
	topic, c := b.NewTopic(t, partitions, nil), bt.Dial(t, b.Addr)
	c.FillPartitions(t, topic, partitions)
	if out, err := exec.Command("sync", "--file-system", d.path).CombinedOutput(); err != nil { // Only the appends are tested.
		t.Fatalf("sync: %v %s", err, out)
	}
	for range rounds - 1 {
		c.FillPartitions(t, topic, partitions)
	}
	if b.Metric(t, "millrace_engine_journal_entries_total") == 0 {
		t.Fatal("the journal was not used")
	}
	d.cut()
	b.Kill(t)
	unmount()
	d.comeBack()
	mountFUSE(t, d, dir)
	defer b.End() // before its file system goes
	b.Restart(t)
	c, kept := bt.Dial(t, b.Addr), 0
	for p := range int32(partitions) {
		kept += len(c.Records(topic, p, 0))
	}
	bt.Want(t, "records", kept, partitions*rounds)
}
