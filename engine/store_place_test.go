package engine

import (
	"errors"
	"os"
	"testing"
)

// A data directory that is moved away or replaced accepts no more records, since a new shard would be created where no start
// finds it. Everything that was acknowledged is in the old directory.
func TestDirectoryMovedAway(t *testing.T) {
	for _, replaced := range []bool{false, true} {
		dir := t.TempDir() + "/data"
		o := testOptions(t, dir)
		s := openTest(t, o)
		sh, late := s.shard(1, ShardConfig{}), s.shard(2, ShardConfig{})
		s.append(sh, batchOf(10, 100, 1))
		if err := os.Rename(dir, dir+".away"); err != nil {
			t.Fatal(err)
		}
		if replaced {
			if err := os.Mkdir(dir, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		if a := s.append(late, batchOf(1, 100, 1)); !errors.Is(a.Err, ErrStorage) || s.Failed() == nil {
			t.Errorf("an append to a new shard: %v; failed: %v", a.Err, s.Failed())
		}
		wantValues(t, sh, 0, 10)
		if names, err := os.ReadDir(dir); len(names) > 0 || replaced != (err == nil) {
			t.Errorf("%v in place of the directory, %v", names, err)
		}
		if err := s.Close(); err == nil {
			t.Error("close is silent about it")
		}
		_ = os.Remove(dir)
		if err := os.Rename(dir+".away", dir); err != nil {
			t.Fatal(err)
		}
		again := openTest(t, o)
		wantValues(t, again.shard(1, ShardConfig{}), 0, 10)
	}
}
