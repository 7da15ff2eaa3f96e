package engine

import (
	"errors"
	"os"
	"strings"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/inspect"
)

// newBackedUpLog starts a compacted log on real files, and backs up its first segment, which has the key k. Compaction merges none of
// its segments.
func newBackedUpLog(t *testing.T) *gapLog {
	l := &gapLog{testReplica: &testReplica{t: t, disk: disktest.New(1)}, options: testOptions(t, t.TempDir())}
	l.settings = ShardConfig{CleanupCompact: true, SegmentBytes: 1}
	l.start()
	l.put("k=old", "a=1")
	roll(l.Shard)
	l.put("b=1")
	l.lost = l.list.Load().segments[0]
	l.must(l.s.Close())

	var err error
	l.backup, err = os.ReadFile(l.lost.path)
	l.must(err)
	l.start()
	return l
}

// giveUpFirst stops the store, loses the first segment and repairs.
func (l *gapLog) giveUpFirst() {
	path := l.list.Load().segments[0].path
	l.must(errors.Join(l.s.Close(), os.Remove(path), inspect.Repair(l.options.Dir, l.options.FS, true, func(string) {})))
}

func (l *gapLog) rebuildIndex() {
	l.must(l.s.Close())
	l.loseIndex()
	l.start()
}

// wantBackupUnused puts the backup into the stopped store, and starts it.
func (l *gapLog) wantBackupUnused() {
	l.t.Helper()
	l.must(os.WriteFile(l.lost.path, l.backup, 0o644))
	l.start()
	if log := keyedLog(l.t, l.Shard); strings.Contains(log, "k=old") {
		l.t.Errorf("the deleted key is back: %s", log)
	}
	if _, err := os.Stat(l.lost.path); err != nil {
		l.t.Errorf("the backup has the only copy of a=1, and must be kept: %v", err)
	}
}

func TestV114BackupRevivesNoKeyAfterAnIndexRebuild(t *testing.T) {
	t.Run("the compacted segment is lost", func(t *testing.T) {
		l := newBackedUpLog(t)
		l.put("k")
		l.compact()
		l.rebuildIndex()
		l.giveUpFirst()
		l.wantBackupUnused()
	})
	t.Run("compaction passes the gap", func(t *testing.T) {
		l := newBackedUpLog(t)
		l.giveUpFirst()
		l.start()
		l.must(l.rewriteUnchanged(0))
		l.put("k")
		l.compact()
		l.rebuildIndex()
		l.must(l.s.Close())
		l.wantBackupUnused()
	})
}

func TestOnceCompactedLogIsKnownAsSuchAfterAnIndexRebuild(t *testing.T) {
	l := newBackedUpLog(t)
	l.put("k")
	l.compact()
	l.settings.CleanupCompact = false
	l.rebuildIndex()
	if p := l.patchProgress(); !p.Compacted {
		t.Errorf("its progress is %+v, so a repair would take any archived copy", p)
	}
}
