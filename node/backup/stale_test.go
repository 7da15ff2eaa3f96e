package backup

import (
	"path/filepath"
	"testing"
)

func TestStaleFindingHoldsForItsEpochOnly(t *testing.T) {
	path := filepath.Join(t.TempDir(), "store.stale")
	f := func(epoch uint64, want string) {
		t.Helper()
		if got, found := recallStale(path, epoch); got != want || found != (want != "") {
			t.Errorf("epoch %d: got %q, %v; want %q", epoch, got, found, want)
		}
	}
	f(7, "")
	if err := recordStale(path, 7, "a topic is missing"); err != nil {
		t.Fatal(err)
	}
	f(7, "a topic is missing")
	f(8, "")
	f(7, "")
}
