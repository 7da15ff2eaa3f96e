package cli

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestBrokerStartsAfterRepairFromItsFirstCopy(t *testing.T) {
	t.Parallel()
	s := &secured{T: t, dir: t.TempDir()}
	c := serve(t, s.dir)
	s.want(0, "", "kept\n", "produce a --timeout 1m --broker "+c.address)
	c.end(syscall.SIGKILL)
	os.RemoveAll(s.dir + "/meta")
	s.want(1, "(?s)orphan.*--dry-run=false does it", "", "inspect --repair --data-dir DIR")
	s.want(0, "repaired", "", "inspect --repair --dry-run=false --data-dir DIR")
	s.want(0, "", "new\n", "produce b --timeout 1m --broker "+serve(t, s.dir).address)
	if kept, _ := filepath.Glob(s.dir + "/*.orphan/*.msg"); len(kept) != 1 {
		t.Errorf("segments set aside: %q", kept)
	}
}
