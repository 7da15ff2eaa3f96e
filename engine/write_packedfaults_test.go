package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"syscall"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/model"
)

// mixedLog appends with any codec and remembers what was acknowledged.
type mixedLog struct {
	s      *testStore
	sh     *Shard
	random *rand.ChaCha8
	acked  map[int64][]byte
}

func newMixedLog(s *testStore, config ShardConfig) *mixedLog {
	return &mixedLog{s, s.shard(1, config), rand.NewChaCha8([32]byte{}), map[int64][]byte{}}
}

func (l *mixedLog) add(codec model.Codec, records int) error {
	b := batchOf(records, 1000, 0)
	b.codec = codec
	for _, value := range b.values {
		l.random.Read(value[:len(value)/2])
	}
	a := appendOf(b)
	if err := l.sh.Submit(a, b); err != nil {
		return err
	}
	l.s.sink.wait(l.s.t, 1)
	if a.Err == nil {
		for i, value := range b.values {
			l.acked[a.BaseOffset+int64(i)] = value
		}
	}
	return a.Err
}

func (l *mixedLog) wantAcked(t *testing.T) {
	t.Helper()
	if got := readAll(t, l.sh, 0, 1<<20); !reflect.DeepEqual(got, l.acked) {
		t.Fatalf("the %d records read differ from the %d acknowledged", len(got), len(l.acked))
	}
}

// wantRecovery crashes the store, which must come back with exactly the acknowledged records and take more.
func (l *mixedLog) wantRecovery(t *testing.T, disk *disktest.Disk, mode disktest.CrashMode) {
	t.Helper()
	l.wantAcked(t)
	l.s, _ = crashed(t, l.s, disk, mode)
	l.sh = l.s.shard(1, ShardConfig{})
	if err := l.add(model.CodecLZ4, 1); err != nil {
		t.Fatal(err)
	}
	l.wantAcked(t)
}

func TestDiskFaultCostsOnlyItsPackedAppend(t *testing.T) {
	f := func(name string, kind disktest.Kind, cause error, written int64, mode disktest.CrashMode) {
		for codec := model.CodecGzip; codec <= model.CodecMax; codec++ {
			t.Run(fmt.Sprint(name, "/", codec), func(t *testing.T) {
				disk := disktest.New(1)
				l := newMixedLog(simStore(t, disk, nil), ShardConfig{FlushMessages: 1})
				if err := errors.Join(l.add(model.CodecNone, 2), l.add(codec, 2)); err != nil {
					t.Fatal(err)
				}
				disk.Inject(disktest.Fault{Kind: kind, Path: segmentPath(1, 1), Err: cause, WrittenBytes: written})
				if err := l.add(codec, 10); !errors.Is(err, ErrStorage) {
					t.Fatalf("the failing append: %v", err)
				}
				if err := l.add(codec, 1); (err == nil) != (cause == syscall.ENOSPC) {
					t.Fatalf("the next append: %v", err)
				}
				l.wantRecovery(t, disk, mode)
			})
		}
	}
	f("full in the header", disktest.KindWrite, syscall.ENOSPC, 50, disktest.CrashKeep)
	f("full in the body", disktest.KindWrite, syscall.ENOSPC, 3000, disktest.CrashKeep)
	f("full after the body", disktest.KindWrite, syscall.ENOSPC, 1<<20, disktest.CrashKeep)
	f("write error in the body", disktest.KindWrite, syscall.EIO, 3000, disktest.CrashKeep)
	f("fsync error", disktest.KindSync, syscall.EIO, 0, disktest.CrashDrop)
}

func TestPackedAppendsFillTheDisk(t *testing.T) {
	disk := disktest.New(1)
	disk.SetCapacity(4 << 20)
	l := newMixedLog(simStore(t, disk, func(o *Options) { o.ReserveBytes = 1 << 20 }), ShardConfig{SegmentBytes: 1 << 20})
	var err error
	for i := 0; err == nil && i < 1000; i++ {
		err = l.add(model.Codec(i)%(model.CodecMax+1), 50)
	}
	if !errors.Is(err, ErrStorage) || len(l.acked) == 0 {
		t.Fatalf("after %d records: %v", len(l.acked), err)
	}
	l.wantAcked(t)
	disk.SetCapacity(1 << 30)
	eventually(t, "appends are taken again", func() bool { return l.add(model.CodecZstd, 1) == nil })
	l.wantRecovery(t, disk, disktest.CrashKeep)
}
