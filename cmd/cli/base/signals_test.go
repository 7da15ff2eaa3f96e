package base

import (
	"os"
	"testing"
)

// An output whose reader has gone is distinguished from one that is still read, and from a file.
func TestUnread(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	file, err := os.Create(t.TempDir() + "/out")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if unread(file, w) {
		t.Error("a pipe with a reader counts as unread")
	}
	r.Close()
	if !unread(file, w) {
		t.Error("a pipe without one does not")
	}
}
