package diskio

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestLockWaitsForOrphanedChild(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "lock")
	lock, err := Plain().Lock(path)
	if err != nil {
		t.Fatal(err)
	}
	child := exec.Command("sh", "-c", "sleep 0.2; : > last-write")
	child.Dir = dir
	ShareLock(lock, child)
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer child.Wait()
	if _, err := Plain().Lock(path); !errors.Is(err, ErrLocked) {
		t.Fatalf("beside a live owner: %v", err)
	}
	lock.Close()
	lock, err = Plain().Lock(path)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if _, err := os.Stat(filepath.Join(dir, "last-write")); err != nil {
		t.Errorf("the lock was free while the child was still at work: %v", err)
	}
}
