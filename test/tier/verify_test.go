package tier

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// corrupt flips a bit in one chunk of an object.
func (f *fixture) corrupt(o object, chunk int) {
	f.Helper()
	data := slices.Clone(o.data)
	data[o.Chunks[chunk].Position+o.Chunks[chunk].Size/2] ^= 4
	bt.Want(f.T, "corrupt", objstore.PutBytes(f.Context(), f.bucket.Store, o.name, data), nil)
}

// segments returns the segment files of the partition's directories that end in a pattern.
func (f *fixture) segments(suffix string) []string {
	paths, _ := filepath.Glob(fmt.Sprintf("%s/%x-0%s/*.msg", f.broker.DataDir, f.topic.ID, suffix))
	return paths
}

// lastSegment returns the path and the size of the log's newest file.
func (f *fixture) lastSegment() (string, int64) {
	f.Helper()
	path := slices.Max(f.segments(""))
	info, err := os.Stat(path)
	bt.Want(f.T, "stat", err, nil)
	return path, info.Size()
}

func TestO70PartlyEvictedObjectIsReplacedFromTheLocalStartOn(t *testing.T) {
	f := start(t, objstoretest.NewBucket).with(1, copyOff)
	const epoch = 1_000_000
	end := f.fillAt(0, 3000, func(offset int64) int64 { return epoch + offset })
	f.mustAlter("remote.log.copy.disable=false")
	f.awaitUploaded()
	f.mustAlter("local.retention.bytes=1500000")
	f.await("the first segment is evicted", func() bool { return f.offset(earliestLocal) > 0 })
	local, straddling := f.offset(earliestLocal), f.objects()[0]
	bt.Want(t, "the object reaches into the local log", straddling.End > local, true)
	f.corrupt(straddling, len(straddling.Chunks)-1)

	f.mustAlter(evictAll, copyOff)
	f.awaitOutput([]string{"cluster", "status"}, "is not evicted", straddling.Name(straddling.Shard), "remote.log.copy.disable=false")
	bt.Want(t, "the local start", f.offset(earliestLocal), local)
	f.mustAlter("remote.log.copy.disable=false")
	f.awaitEvicted()
	f.restart(f.broker.Stop)
	f.wantLog(0, end)
	for _, offset := range []int64{local - 1, local, end - 1} {
		bt.Want(t, "by time", f.offset(epoch+offset), offset)
	}
	f.deleteRecords(local)
	f.awaitSwept(local, end)
}

func TestO72RecordsThatAnUploadLeftOutAreUploadedOnceTheyAreIntact(t *testing.T) {
	f := start(t, objstoretest.NewBucket).with(1, copyOff)
	end := f.fill(300)
	f.restart(f.broker.Stop) // for an empty tail cache
	f.flip(100, inRecords)
	f.mustAlter("remote.log.copy.disable=false")
	f.awaitUploaded()
	f.restart(func(t testing.TB) {
		f.broker.Stop(t)
		f.flip(100, inRecords) // as if the segment were put back from a backup
	})
	f.mustAlter(evictAll)
	f.awaitEvicted()
	f.wantLog(0, end)
}

func TestO73ShortLogIsSetAsideIfTheStoreLacksItsRecords(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1)
	f.fillObjects(1, 10)
	path, size := f.lastSegment()
	end := f.fillObjects(1, 100)
	f.awaitSwept(0, end)
	f.broker.Kill(t)
	bt.Want(t, "as after a power cut", os.Truncate(path, size), nil)
	first := f.objects()[0]
	f.corrupt(first, 0)
	f.restart(func(testing.TB) {})
	bt.Want(t, "local start", f.offset(earliestLocal), end)
	f.awaitOutput([]string{"cluster", "status"}, "set aside in", ".moved is kept: ")
	bt.Want(t, "segments that are set aside", len(f.segments("*.moved")), 1)

	bt.Want(t, "the object is put back", objstore.PutBytes(f.Context(), f.bucket.Store, first.name, first.data), nil)
	f.await("the segment is removed", func() bool { return len(f.segments("*.moved")) == 0 })
	f.wantLog(0, end)
}

func TestO73LogThatLacksLittleDownloadsItsEnd(t *testing.T) {
	f := start(t, objstoretest.NewBucket).with(1)
	filled := f.fillObjects(1, 50)
	aborted, committed, open := f.transactor(), f.transactor(), f.transactor()
	f.write(aborted, "aborted")
	f.write(committed, "committed")
	path, size := f.lastSegment()
	retry := f.idempotent()
	f.write(open, "open")
	f.finish(aborted, false)
	f.finish(committed, true)
	f.await("the upload stops before the markers", func() bool { return f.offset(earliestPending) == filled+3 })
	f.broker.Kill(t)
	bt.Want(t, "as after a power cut", os.Truncate(path, size), nil)
	f.corrupt(f.objects()[0], 0)
	f.restart(func(testing.TB) {})
	bt.Want(t, "local start", f.offset(earliestLocal), 0)
	retry()
	check := func() {
		t.Helper()
		records := f.read(0, 1)
		f.wantFilled(records[:filled], 0)
		bt.Want(t, "the committed values", values(records[filled:]), "committed "+string(valueAt(filled+2)))
	}
	check()
	f.mustAlter(evictAll)
	f.awaitEvicted()
	check()
}
