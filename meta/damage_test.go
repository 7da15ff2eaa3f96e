package meta

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// An overwritten Pebble table must not crash the process with a panic in one of Pebble's goroutines. Damage at any position
// either makes Open fail, or goes unnoticed because nothing reads that part any more.
func TestDamagedTableIsAnErrorNotAPanic(t *testing.T) {
	options := func(dir string) Options {
		return Options{Dir: dir, NodeID: 1, Machines: map[uint8]Machine{1: &counter{}}, Logger: slog.New(slog.DiscardHandler)}
	}
	dir := filepath.Join(t.TempDir(), "meta")
	for range 3 { // starts leave tables behind, which the next ones compact
		n := mustOpen(t, options(dir))
		for i := range uint64(20) {
			mustPropose(t, n, i)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatal("no tables", err)
	}
	refused := 0
	for _, table := range tables {
		size := fileSize(t, table)
		for at := int64(0); at+8 <= size; at += max(size/12, 1) {
			for how, damage := range map[string]func(*testing.T, string, int64){"overwritten": overwrite, "cut": truncate} {
				copied := filepath.Join(t.TempDir(), "meta")
				if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
					t.Fatal(err)
				}
				damage(t, filepath.Join(copied, filepath.Base(table)), at)
				n, err := Open(t.Context(), options(copied))
				if err == nil {
					closeSoon(t, n)
					continue
				}
				refused++
				if !strings.Contains(err.Error(), "restore "+copied+" from a backup") {
					t.Errorf("%s %s at %d: no way out in %q", filepath.Base(table), how, at, err)
				}
				if errors.Is(err, ErrInUse) || errors.Is(err, ErrIdentity) {
					t.Errorf("%s %s at %d: %v", filepath.Base(table), how, at, err)
				}
			}
		}
	}
	if refused == 0 {
		t.Error("no damage was found")
	}
}

// If a node's directory is replaced by that of another cluster, its shutdown must not write its state copy there. The next
// startup would otherwise report lost changes, and a repair would use the wrong copy.
func TestStopWritesNoCopyIntoAnotherCluster(t *testing.T) {
	root := t.TempDir()
	at := func(dir string) Options {
		return Options{Dir: filepath.Join(root, dir, "meta"), NodeID: 1, Sync: true, Machines: map[uint8]Machine{1: &counter{}}}
	}
	other := mustOpen(t, at("other"))
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	n := mustOpen(t, at("data"))
	for i := range uint64(20) {
		mustPropose(t, n, i)
	}
	for _, name := range [][2]string{{"data", "aside"}, {"other", "data"}} {
		if err := os.Rename(filepath.Join(root, name[0]), filepath.Join(root, name[1])); err != nil {
			t.Fatal(err)
		}
	}
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	again, err := Open(t.Context(), at("data"))
	if err != nil {
		t.Fatal(err)
	}
	if again.ClusterID() != other.ClusterID() {
		t.Error("another cluster")
	}
	if err := again.Close(); err != nil {
		t.Error(err)
	}
	// Nor does a foreign copy that already exists prevent startup.
	if err := os.Rename(filepath.Join(root, "aside", "meta"+copySuffix), filepath.Join(root, "data", "meta"+copySuffix)); err != nil {
		t.Fatal(err)
	}
	closeSoon(t, mustOpen(t, at("data")))
}

// closeSoon closes a node that may have failed meanwhile.
func closeSoon(t *testing.T, n *Node) {
	t.Helper()
	closed := make(chan error, 1)
	go func() { closed <- n.Close() }()
	select {
	case err := <-closed:
		if err != nil && n.Failed() == nil {
			t.Error(err)
		}
	case <-time.After(2 * time.Minute):
		t.Fatal("Close does not end")
	}
}

func fileSize(t *testing.T, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

func truncate(t *testing.T, path string, size int64) {
	t.Helper()
	if err := os.Truncate(path, size); err != nil {
		t.Fatal(err)
	}
}

func overwrite(t *testing.T, path string, at int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("XXXXXXXX"), at); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}
