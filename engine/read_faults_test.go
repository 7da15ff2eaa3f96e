package engine

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"millrace/diskio/disktest"
)

// guarded is work for Guard.
type guarded func() error

func (g guarded) RunGuarded() error { return g() }

// readGuarded reads at an offset once and verifies the result, as a server does.
func readGuarded(sh *Shard, offset int64) (map[int64][]byte, error) {
	var sp Span
	defer sp.Release()
	if err := sh.Reader().ReadLoaded(&sp, offset, 1<<62, 1000); err != nil {
		return nil, err
	}
	values := map[int64][]byte{}
	err := Guard(guarded(func() error { _, err := verifiedValues(sh, &sp, values); return err }))
	return values, err
}

// An I/O error on a segment affects only its offsets, and only while it lasts. It is reported as ErrStorage rather than
// ErrCorrupt. Regression: an unreadable page was reported with an unrecognized error.
func TestFailingReadsCostTheirRange(t *testing.T) {
	for what, fault := range map[string]disktest.Fault{
		"a page that the disk cannot give": {Kind: disktest.KindTouch},
		"a load that fails":                {Kind: disktest.KindRead},
		"no memory for a mapping":          {Kind: disktest.KindMap, Err: syscall.ENOMEM},
		"no file to be opened":             {Kind: disktest.KindOpen, Err: syscall.EMFILE},
	} {
		t.Run(what, func(t *testing.T) {
			disk := disktest.New(1)
			c := ShardConfig{SegmentBytes: 4000}
			s := simStore(t, disk, nil)
			sh := s.shard(1, c)
			for i := range 9 {
				s.append(sh, batchOf(10, 100, int64(i)))
			}
			segments := sh.list.Load().segments
			first, after := segments[1].base, segments[2].base
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			s = simStore(t, disk, nil) // a new store has no open files
			sh = s.shard(1, c)
			fault.Path, fault.Times = segmentPath(1, 2), -1
			if err := disk.Evict(fault.Path); err != nil {
				t.Fatal(err)
			}
			disk.Inject(fault)
			for offset := first; offset < after; offset += 5 {
				if _, err := readGuarded(sh, offset); !errors.Is(err, ErrStorage) || errors.Is(err, ErrCorrupt) {
					t.Errorf("offset %d: %v", offset, err)
				}
			}
			_, _, _, _, err := sh.Reader().OffsetForTimestamp(0, 1000+first/10)
			if !errors.Is(err, ErrStorage) || errors.Is(err, ErrCorrupt) {
				t.Errorf("look-up by time: %v", err)
			}
			for _, offset := range []int64{0, first - 1, after, 89} {
				if values, err := readGuarded(sh, offset); err != nil || values[offset] == nil {
					t.Errorf("offset %d: %v", offset, err)
				}
			}
			if a := s.append(sh, batchOf(10, 100, 9)); a.Err != nil || s.Failed() != nil {
				t.Errorf("append: %v, failed %v", a.Err, s.Failed())
			}
			disk.ClearFaults()
			wantValues(t, sh, 0, 100)
		})
	}
}

// Regression: a read failed as a whole if it reached an unreadable position, which cost a consumer up to a megabyte of good
// records. It also leaked its lease, and with it the file of a segment that was deleted later.
func TestReadBeforeABadPlace(t *testing.T) {
	s := openTest(t, testOptions(t, t.TempDir()))
	sh := s.shard(1, ShardConfig{})
	for i := range 9 {
		s.append(sh, batchOf(10, 10_000, int64(i)))
	}
	segment := sh.list.Load().active()
	if err := os.Truncate(segment.path, segment.published.Load()/2); err != nil {
		t.Fatal(err)
	}
	for offset, good := range map[int64]bool{0: true, 39: true, 50: false} {
		var sp Span
		err := sh.Reader().ReadLoaded(&sp, offset, 1<<62, 1<<20)
		if (err == nil) != good || err != nil && !errors.Is(err, ErrStorage) || (sp.handle != nil) != good {
			t.Errorf("offset %d: %v, leased %v", offset, err, sp.handle != nil)
		}
		sp.Release()
	}
}
