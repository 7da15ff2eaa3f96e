package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestUnreadableIdentity checks that a further directory whose identity cannot be read takes only its own partitions offline,
// and does not prevent the start.
func TestUnreadableIdentity(t *testing.T) {
	paths, opened := []string{t.TempDir(), t.TempDir()}, []bool{true, true}
	if _, _, err := identify(1, paths, opened); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(paths[1], identityName), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	known, missing, err := identify(1, paths, opened)
	if err != nil {
		t.Fatal(err)
	}
	if !known[1] || missing[1] == nil {
		t.Errorf("known %v, left alone for %v", known[1], missing[1])
	}
}

// The broker must start when either of the files that tie the data directories together is lost.
func TestLostDirectoryFiles(t *testing.T) {
	paths, opened := []string{t.TempDir(), t.TempDir(), t.TempDir()}, []bool{true, true, true}
	start := func(paths []string, opened []bool) error {
		t.Helper()
		known, missing, err := identify(1, paths, opened)
		for i := 1; i < len(paths) && err == nil; i++ {
			if !known[i] || missing[i] != nil {
				t.Errorf("%s: known %v, left alone for %v", paths[i], known[i], missing[i])
			}
		}
		return err
	}
	if err := start(paths, opened); err != nil {
		t.Fatal(err)
	}
	list, identity := filepath.Join(paths[0], furtherName), filepath.Join(paths[1], identityName)
	// The first start was killed before it wrote the list.
	if err := errors.Join(os.Remove(list), os.Remove(filepath.Join(paths[2], identityName)), start(paths, opened)); err != nil {
		t.Fatal(err)
	}
	for _, path := range paths[1:] {
		if err := os.Mkdir(filepath.Join(path, "index"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{list, identity} {
		want, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, harm := range []func() error{func() error { return os.Remove(path) }, func() error { return os.Truncate(path, 9) }} {
			if err := harm(); err != nil {
				t.Fatal(err)
			}
			if path == list { // no directory may be dropped from the list
				if start(paths, []bool{true, true, false}) == nil {
					t.Error("a start without one of the directories")
				}
			}
			if err := start(paths, opened); err != nil {
				t.Fatal(err)
			}
			if got, err := os.ReadFile(path); err != nil || string(got) != string(want) {
				t.Errorf("%s: %s (%v), want %s", path, got, err, want)
			}
		}
	}
	if err := os.Truncate(list, 9); err != nil {
		t.Fatal(err)
	}
	if start(paths[:1], opened[:1]) == nil {
		t.Error("a start with the first directory alone")
	}
}
