package engine

import (
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/indexstore"
)

// Regression: a failed fsync of a directory was only logged. The next one succeeded, so entries that may have been lost counted
// as durable.
func TestFailedDirectorySyncStopsWrites(t *testing.T) {
	f := func(name string, run func(*disktest.Disk, movePair, *Shard) (*testStore, error)) {
		t.Helper()
		disk := disktest.New(1)
		p, err := openPair(t, disk)
		if err != nil {
			t.Fatal(err)
		}
		defer p.close()
		bystanders := map[*testStore]*Shard{p.a: p.a.shard(2, ShardConfig{}), p.b: p.b.shard(3, ShardConfig{})}
		failed, err := run(disk, p, p.filled(t))
		if err == nil || failed.Failed() == nil {
			t.Errorf("%s: returned %v, the store's failure is %v", name, err, failed.Failed())
		}
		for s, sh := range bystanders {
			batch := batchOf(1, 100, 0)
			err := sh.Submit(appendOf(batch), batch)
			if err == nil {
				err = s.sink.wait(t, 1)[0].Err
			}
			if written := sh.State().LogEnd > 0; written != (s != failed) || written != (err == nil) {
				t.Errorf("%s: after %s failed, a write to %s returned %v and the log ends at %d", name, failed.dir, s.dir, err, sh.State().LogEnd)
			}
		}
	}
	f("shard file", func(disk *disktest.Disk, p movePair, sh *Shard) (*testStore, error) {
		disk.Inject(disktest.Fault{Kind: disktest.KindSyncDir, Path: sh.dir})
		return p.a, sh.writeShardFile(true)
	})
	f("move", func(disk *disktest.Disk, p movePair, sh *Shard) (*testStore, error) {
		m := &shardMove{ctx: t.Context(), from: sh, to: p.b.Store, dir: "/b/copy"}
		if err := disk.MkdirAll(m.dir); err != nil {
			t.Fatal(err)
		}
		disk.Inject(disktest.Fault{Kind: disktest.KindSyncDir, Path: "/b"})
		_, err := m.adopt(&indexstore.ShardRecord{}, true)
		return p.b, err
	})
}

func TestUnreadableSyncMarkCountsAsSet(t *testing.T) {
	disk := disktest.New(1)
	s := simStore(t, disk, func(*Options) {})
	disk.Inject(disktest.Fault{Kind: disktest.KindList, Path: syncFailedName})
	if !s.syncFailed() {
		t.Error("an I/O error is taken for the absence of the mark")
	}
}
