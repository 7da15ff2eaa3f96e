package tier

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// A disk of 64 MiB has room for about 45 MB of records. So most of what is written during an outage needs the space of uploaded records.
const (
	uploadedRecords = 30_000 // of 1,000 bytes
	outageWrites    = 300    // of 100 kB
)

// onEachRealStore runs a test with a tiered topic on a small disk, once for each store.
func onEachRealStore(t *testing.T, test func(*fixture, realStore)) {
	if os.Getenv("MILLRACE_TEST_STORES") == "" {
		t.Skip("`make test-stores` runs it")
	}
	t.Parallel()
	for name, open := range map[string]func(*testing.T) realStore{"s3": onS3, "rclone": onRclone, "sshfs": onSSHFS} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := open(t)
			dir := t.TempDir()
			bt.MountTmpfs(t, dir, "64m")
			b, err := bt.Launch(dir, store.bucket.SettingsMap(brisk("millrace.tier.upload.interval.ms=500", bt.CompressAfter+"=-1")...))
			bt.Require(t, "launch", err, nil)
			t.Cleanup(func() {
				b.End()
				if t.Failed() {
					t.Log(b.LogTail(3000))
				}
			})

			f := &fixture{T: t, bucket: store.bucket}
			f.use(b)
			test(f.with(1), store)
		})
	}
}

// fillDuring writes to a topic that is not tiered while the store is away, and then reads the evicted records. A write is repeated if it is
// refused, since a broker takes some seconds to call a silent store down.
func (f *fixture) fillDuring(outage func() (end func())) {
	f.Helper()
	other := f.broker.NewTopic(f, 1, map[string]string{"segment.bytes": "1048576"})
	batch := bt.BatchOf(strings.Repeat("v", 100_000)).Encode()
	end := sync.OnceFunc(outage())
	defer end() // A broker cannot exit while its mount hangs.

	var longest time.Duration
	for i := range outageWrites {
		began := time.Now()
		f.await(fmt.Sprintf("write %d of %d is accepted", i+1, outageWrites), func() bool {
			return f.conn.Produce(other, 0, batch).ErrorCode == bt.ErrNone
		})
		longest = max(longest, time.Since(began))
	}
	evicted := f.offset(earliestLocal)
	f.Logf("%d records were evicted, and the longest write took %v", evicted, longest.Round(time.Millisecond))
	bt.Want(f.T, "records were evicted", evicted > 0, true)

	end()
	f.wantLog(0, uploadedRecords)
	f.fillObjects(1, 100)
}

func TestO83DiskFillsWhileARealStoreRefuses(t *testing.T) {
	onEachRealStore(t, func(f *fixture, store realStore) {
		f.fillObjects(3, uploadedRecords/3)
		bt.Want(f.T, "under 0.01 bytes are read for each", f.metric("read_bytes_total") < f.metric("uploaded_bytes_total")/100, true)
		if store.refuse != nil {
			f.fillDuring(store.refuse)
		}
	})
}

func TestO83DiskFillsWhileARealStoreHangs(t *testing.T) {
	onEachRealStore(t, func(f *fixture, store realStore) {
		f.fillObjects(3, uploadedRecords/3)
		f.fillDuring(store.hang)
	})
}

// The kill comes before the receipt of the second object is saved. Putting the earlier file back makes that certain.
func TestO84DiskFillsInAnOutageOfARealStoreAfterAKill(t *testing.T) {
	onEachRealStore(t, func(f *fixture, store realStore) {
		f.fillObjects(1, 100)
		path := filepath.Join(f.broker.DataDir, "receipts.v1")
		var saved []byte
		f.await("the receipt is saved", func() bool { saved, _ = os.ReadFile(path); return saved != nil })
		f.fillObjects(1, 100)
		f.restart(func(t testing.TB) {
			f.broker.Kill(t)
			bt.Want(f.T, "write", os.WriteFile(path, saved, 0o600), nil)
		})

		f.fillObjects(2, (uploadedRecords-200)/2)
		f.awaitMetric("read_bytes_total", float64(f.objects()[1].Size))
		bt.Want(f.T, "under 0.02 bytes are read for each", f.metric("read_bytes_total") < f.metric("uploaded_bytes_total")/50, true)
		if store.refuse != nil {
			f.fillDuring(store.refuse)
		} else {
			f.fillDuring(store.hang)
		}
	})
}
