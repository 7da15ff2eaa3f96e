package engine

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"millrace/engine/ondisk"
	"millrace/engine/setaside"
)

func TestV133TornFirstPageIsReportedOnce(t *testing.T) {
	o := testOptions(t, t.TempDir())
	o.CheckpointInterval = time.Hour
	s := openTest(t, o)
	sh := s.shard(1, ShardConfig{})
	put(t, s, sh, -1, 0, "a=1")
	roll(sh)
	s.append(sh, batchOf(100, 100, 1))
	path := sh.list.Load().active().path
	kill(s)

	torn, err := os.ReadFile(path)
	if err == nil {
		clear(torn[:4096])
		err = os.WriteFile(path, torn, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}

	var log strings.Builder
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	for range 2 {
		s = openTest(t, o)
		wantLog(t, s.shard(1, ShardConfig{}), "0:a=1")
		s.Close()
	}
	if strings.Contains(log.String(), "ERROR") || strings.Count(log.String(), "its header is damaged") != 1 {
		t.Errorf("want one warning:\n%s", &log)
	}
	if kept, err := os.ReadFile(path + setaside.CutSuffix); !bytes.Equal(kept, torn) {
		t.Errorf("the file is not kept: %v", err)
	}
}

func TestCutFilesCountOnceAfterTheIndexStoreLostASegment(t *testing.T) {
	o := testOptions(t, t.TempDir())
	o.CheckpointInterval = time.Hour
	s := openTest(t, o)
	sh := s.shard(1, ShardConfig{})
	put(t, s, sh, -1, 0, "a=1")
	roll(sh)
	put(t, s, sh, -1, 0, "b=2")
	if err := s.checkpointer.checkpointAll(s.all()); err != nil {
		t.Fatal(err)
	}

	b := s.index.NewBatch()
	b.DeleteSegment(sh.list.Load().segments[0].id())
	if err := s.index.Commit(b, true /* sync */); err != nil {
		t.Fatal(err)
	}
	kill(s)
	cut := filepath.Join(sh.dir, ondisk.SegmentName(9)+setaside.CutSuffix)
	if err := os.WriteFile(cut, make([]byte, 1000), 0o644); err != nil {
		t.Fatal(err)
	}

	s = openTest(t, o)
	defer s.Close()
	if got := s.setAside.Bytes(); got != 1000 {
		t.Errorf("%d bytes are set aside, want 1000", got)
	}
}
