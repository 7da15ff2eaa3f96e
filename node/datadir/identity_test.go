package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestUnreadableIdentity: a further directory that cannot say whose it is costs its own partitions, not the start.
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

// A start was refused for ever where either of the files that keep data directories together was lost, and what it said was to
// empty the further ones.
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
	// The first start was killed before the list was there.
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
			if path == list { // nothing may be forgotten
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
