package journal

import (
	"bytes"
	"errors"
	"iter"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"millrace/diskio"
	"millrace/diskio/disktest"
	"millrace/perf"
)

// testLog is a segment that exists only in memory.
type testLog struct {
	id     Segment
	bytes  []byte
	synced int
}

type testNeed struct {
	log *testLog
	end int
}

const (
	testDir       = "/data"
	testFileBytes = 32 << 10
)

// newTestWriter returns a writer whose SyncSegments fails whenever fails says so.
func newTestWriter(t *testing.T, disk *disktest.Disk, fails func() bool) *Writer[testNeed] {
	if err := errors.Join(diskio.MakeDir(disk, testDir), disk.SyncDir("/")); err != nil {
		t.Fatal(err)
	}

	w := NewWriter(WriterOptions[testNeed]{
		FS:        disk,
		DataDir:   testDir,
		Pool:      perf.NewPool(1 << 20),
		FileBytes: testFileBytes,
		Interval:  time.Second,
		Size:      new(atomic.Int64),
		InPlace:   func() error { return nil },
		SyncDir:   disk.SyncDir,
		Fail:      func(_ Step, err error) error { return err },
		SyncSegments: func(needs iter.Seq[testNeed]) error {
			if fails() {
				return syscall.EMFILE
			}
			for n := range needs {
				n.log.synced = max(n.log.synced, n.end)
			}
			return nil
		},
	})
	w.NoteSpare(1 << 30)
	return w
}

// afterCrash returns what the fsynced bytes of a log and the journal make of it.
func afterCrash(t *testing.T, c *Contents, l *testLog) []byte {
	got := slices.Clone(l.bytes[:l.synced])
	for _, e := range c.extents[l.id] {
		if e.position > int64(len(got)) {
			break
		}
		b := make([]byte, e.length)
		if _, err := c.files[e.file].ReadAt(b, int64(e.at)); err != nil {
			t.Fatal(err)
		}
		got = append(got, b[copy(got[e.position:], b):]...)
	}
	return got
}

func TestCommittedEntriesSurviveUntilTheirSegmentsAreSynced(t *testing.T) {
	for seed := range uint64(60) {
		synctest.Test(t, func(t *testing.T) { commitAtRandom(t, seed) })
	}
}

func commitAtRandom(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	disk := disktest.New(seed)
	w := newTestWriter(t, disk, func() bool { return random.Uint64N(3) < seed%4 })
	streams := []*Stream[testNeed]{w.NewStream(), w.NewStream()}
	logs := make([]testLog, 5)
	for i := range logs {
		logs[i].id.Number = uint64(i + 1)
	}

	for range random.IntN(200) {
		if !w.HasRoom() || random.IntN(10) == 0 {
			time.Sleep(time.Duration(random.IntN(2000)) * time.Millisecond)
			_, _, _ = w.Retire(false) // A file that is stuck is tried again.
			continue
		}

		stream := random.IntN(len(streams))
		for range 1 + random.IntN(3) {
			l := &logs[random.IntN(len(logs))]
			piece := bytes.Repeat([]byte{byte(random.Uint32())}, 1+random.IntN(4000))
			streams[stream].Begin(l.id, int64(len(l.bytes)), testNeed{l, len(l.bytes) + len(piece)})
			streams[stream].Add(piece[:len(piece)/2])
			streams[stream].Add(piece[len(piece)/2:])
			l.bytes = append(l.bytes, piece...)
		}
		write, err := streams[stream].Commit()
		if err != nil {
			t.Fatal(err)
		}
		if before := w.Bytes() - write.Grown; before >= filesMax*testFileBytes {
			t.Fatalf("seed %d: a journal of %d bytes had room", seed, before)
		}
	}

	modes := disktest.CrashModes()
	contents, err := Read(disk.Crash(modes[random.IntN(len(modes))]), testDir)
	if err != nil {
		t.Fatal(err)
	}
	defer contents.Close()
	if len(contents.Faults) > 0 {
		t.Errorf("seed %d: faults %+v", seed, contents.Faults)
	}
	for i := range logs {
		if got := afterCrash(t, contents, &logs[i]); !bytes.Equal(got, logs[i].bytes) {
			t.Errorf("seed %d: log %d has %d bytes, which differ from the %d committed", seed, i, len(got), len(logs[i].bytes))
		}
	}
}

func TestNoEntryFollowsAFailedWrite(t *testing.T) {
	disk := disktest.New(1)
	w := newTestWriter(t, disk, func() bool { return false })
	stream, l := w.NewStream(), new(testLog)
	commit := func() error {
		stream.Begin(l.id, 0, testNeed{log: l})
		stream.Add([]byte("records"))
		_, err := stream.Commit()
		return err
	}

	heal := disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Times: -1, Err: syscall.ENOSPC})
	if err := commit(); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("a commit on a full disk: %v", err)
	}
	heal()
	if err := commit(); err != nil {
		t.Fatal(err)
	}

	dir := filepath.Join(testDir, DirName)
	if names, _ := disk.List(dir); len(names) != 2 {
		t.Errorf("the files are %v, want one for each commit", names)
	}
	_, _, err := w.Retire(true)
	if names, _ := disk.List(dir); err != nil || len(names) != 0 || w.Bytes() != 0 {
		t.Errorf("%v with %d bytes are left: %v", names, w.Bytes(), err)
	}
}
