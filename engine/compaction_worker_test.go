package engine

import (
	"bytes"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"millrace/diskio"
	"millrace/engine/ondisk"
	"millrace/engine/rewrite"
)

// compactVariable turns this test binary into a compaction process: "yes" for a working one, "dies" for one that exits midway.
const compactVariable = "MILLRACE_TEST_COMPACT"

func TestMain(m *testing.M) {
	fs := diskio.Plain()
	switch os.Getenv(compactVariable) {
	case "":
		os.Exit(m.Run())
	case "dies":
		fs = dyingFS{fs}
	}
	if err := Compact(fs, os.Stdin, os.Stdout); err != nil {
		os.Exit(1)
	}
}

// dyingFS exits the process when the first file is created.
type dyingFS struct{ diskio.FS }

func (d dyingFS) Create(path string) (diskio.File, error) {
	_, _ = d.FS.Create(path)
	os.Exit(3)
	return nil, nil
}

// Compaction in a child process gives the same result as in-process. A child that dies midway costs only time, and if none can
// be started, compaction runs in-process.
func TestCleanInAProcess(t *testing.T) {
	log := new(bytes.Buffer)
	o := testOptions(t, t.TempDir())
	o.CleanInterval, o.Logger = time.Hour, slog.New(slog.NewTextHandler(log, nil))
	how := "dies"
	o.CompactCommand = func() *exec.Cmd {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), compactVariable+"="+how)
		if how == "missing" {
			cmd.Path = filepath.Join(o.Dir, "missing")
		}
		return cmd
	}
	s := openTest(t, o)
	sh := s.shard(1, ShardConfig{CleanupCompact: true, FileDeleteDelay: -1})
	put(t, s, sh, 7, 0, "a=1", "b=1", "a=2")
	roll(sh)
	put(t, s, sh, -1, 0, "b=2")
	roll(sh)
	now := time.Now()
	s.compaction.compactDue(now, now)
	wantLog(t, sh, "0:a=1 1:b=1 2:a=2 3:b=2")
	if n := s.metrics.CleanErrors.Load(); n != 1 || !strings.Contains(log.String(), "exit status 3") {
		t.Errorf("%d compactions failed, log:\n%s", n, log)
	}
	names, err := s.fs.List(sh.dir)
	if err != nil || strings.Contains(strings.Join(names, " "), ondisk.UnfinishedSuffix) {
		t.Errorf("files %v, %v", names, err)
	}
	how = "yes"
	s.compaction.compactDue(now, now)
	wantLog(t, sh, "2:a=2 3:b=2")
	if s.metrics.CleanReadBytes.Load() == 0 || s.metrics.CleanWrittenBytes.Load() == 0 || s.metrics.CleanedRecords.Load() != 2 {
		t.Errorf("metrics: %d bytes read, %d written, %d records removed", s.metrics.CleanReadBytes.Load(),
			s.metrics.CleanWrittenBytes.Load(), s.metrics.CleanedRecords.Load())
	}
	if a := put(t, s, sh, 7, 0, "a=1", "b=1", "a=2"); !a.Duplicate {
		t.Error("the producer's last append is not known any more")
	}
	how = "missing"
	put(t, s, sh, -1, 0, "a=3", "b=3")
	roll(sh)
	s.compaction.compactDue(now, now)
	wantLog(t, sh, "4:a=3 5:b=3")
	if !strings.Contains(log.String(), "within the broker") {
		t.Errorf("nothing is said of a process that cannot be started; log:\n%s", log)
	}
}

// The last appends of many producers are all found while they go on writing.
func TestLastAppends(t *testing.T) {
	s := openTest(t, testOptions(t, t.TempDir()))
	sh := s.shard(1, ShardConfig{})
	const producers = 3*producerVisitStep + 5
	for id := range int64(producers) {
		put(t, s, sh, id, 0, "k=1")
	}
	below := sh.State().LogEnd
	put(t, s, sh, 1, 1, "k=2")
	last := sh.lastAppends(below)
	if len(last) != producers-1 || last[2] != (rewrite.LastAppend{Epoch: 0, Sequence: 0, Offset: 2}) {
		t.Errorf("%d producers, the third %v", len(last), last[2])
	}
}
