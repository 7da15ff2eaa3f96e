package tier

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// Where in an append a bit is flipped. Damage to a header also hides where the next append begins.
const (
	inHeader  = 30
	inRecords = model.HeaderSize + model.BlockHeaderSize + 10
)

const copyOff = "remote.log.copy.disable=true"

// flip damages the local append that holds an offset, in a log that has no other damaged header before it.
func (f *fixture) flip(offset int64, where int) {
	f.Helper()
	segments, _ := filepath.Glob(fmt.Sprintf("%s/%x-0/*.msg", f.broker.DataDir, f.topic.ID))
	for _, path := range segments {
		data, err := os.ReadFile(path)
		bt.Want(f.T, "read", err, nil)
		var h model.AppendHeader
		identity := model.ShardID{Topic: f.topic.ID}.Identity()
		for at := ondisk.SegmentHeaderSize; h.Parse(data[at:], identity) == nil; at += int(h.Length) {
			if offset < h.BaseOffset || offset > h.LastOffset {
				continue
			}
			file, err := os.OpenFile(path, os.O_WRONLY, 0)
			bt.Want(f.T, "open", err, nil)
			defer file.Close()
			_, err = file.WriteAt([]byte{data[at+where] ^ 1}, int64(at+where))
			bt.Want(f.T, "write", err, nil)
			return
		}
	}
	f.Fatalf("no local append holds offset %d", offset)
}

// awaitRefused waits until a fetch reports the damage, and checks that it returns no records meanwhile.
func (f *fixture) awaitRefused(offset int64) {
	f.Helper()
	f.await(fmt.Sprint("offset ", offset, " is refused"), func() bool {
		p := f.fetch(offset, 0)
		bt.Want(f.T, "bytes in place of the damaged records", len(p.RecordBatches), 0)
		return p.ErrorCode == bt.ErrCorruptMessage
	})
}

func TestO60UploadsGoOnBehindDamagedLocalRecords(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1, copyOff)
	f.fill(700)
	f.restart(f.broker.Stop) // for an empty tail cache
	f.flip(100, inRecords)
	f.flip(600, inRecords)
	f.flip(300, inHeader)
	f.mustAlter("remote.log.copy.disable=false")
	f.awaitUploaded()
	end := f.fillObjects(1, 100)

	f.awaitOutput([]string{"cluster", "status"}, "offsets 600 to 699 are damaged", "the uploads go on without them")
	blamed := regexp.MustCompile(`upload failed.*(local records|damaged|checksum)`)
	bt.Want(t, "damage that is blamed on the store", blamed.FindString(f.broker.Log()), "")
	bt.Want(t, "lines about lost records", strings.Count(f.broker.Log(), "damaged local records are lost"), 3)
	f.awaitRefused(100)
	f.awaitRefused(300)

	f.mustAlter(evictAll)
	f.awaitEvicted()
	records := f.read(0, 0)
	bt.Want(t, "records", int64(len(records)), end-300)
	for i, from := range []int64{0, 200, 400, 500, 700} {
		f.wantFilled(records[100*i:][:100], from)
	}
}

func TestO60DamagedAbortMarkerStillHidesItsRecords(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1, "cleanup.policy=compact", copyOff)
	x := f.transactor()
	f.write(x, "aborted")
	f.finish(x, false)
	f.write(x, "committed")
	f.finish(x, true)
	f.flip(1, inRecords)
	f.mustAlter("remote.log.copy.disable=false")
	f.awaitUploaded()
	f.restore()
	bt.Want(t, "values", values(f.read(0, 1)), "committed")
}

func TestO61DamagedLocalRecordsAreServedFromTheStore(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1)
	const epoch = 1_000_000
	end := f.fillAt(0, 700, func(offset int64) int64 { return epoch + offset })
	f.awaitUploaded()
	f.broker.Stop(t)
	f.flip(100, inRecords)
	f.flip(500, inRecords)
	f.flip(300, inHeader)
	f.restart(func(testing.TB) {})

	page := awaitPage[struct{ Offset int64 }](f, 20, "records", "offset", "490", "limit", "20")
	bt.Want(t, "last offset on the admin page", page[19].Offset, 509)
	f.wantLog(0, end)
	f.wantFilled(f.read(150, 1), 150)
	f.wantFilled(f.read(350, 1), 350)
	bt.Want(t, "by time", f.offset(epoch+350), 350)
	bt.Want(t, "nothing is evicted", f.offset(earliestLocal), 0)
	f.awaitOutput([]string{"cluster", "status"}, "3 found, 3 repaired")
}

func TestO61StoreDoesNotStandInWithValuesThatCompactionRemoved(t *testing.T) {
	f := startErasing(t)
	f.erase()
	f.broker.Stop(t)
	f.flip(1, inRecords)
	f.restart(func(testing.TB) {})
	f.awaitRefused(0)
	bt.Want(t, "the store has the value", f.storeHasSecret(), true)
}

func TestO62DamagedRecordsAreNotGivenUpWhileAnotherReplicaMayHaveThem(t *testing.T) {
	r := startReplicated(t, objstoretest.NewBucket, []int32{1, 2}, copyOff)
	r.bucket.Calm()
	end := r.fill(300)
	damaged, other := r.cluster.Node(1), r.cluster.Node(2)
	other.Stop(t)
	r.follow(damaged, func(p bt.Partition) bool { return p.Leader == damaged.ID })
	r.flip(100, inRecords)
	r.mustAlter("remote.log.copy.disable=false")
	r.awaitOutput([]string{"cluster", "status"}, "offsets 100 to 199 are damaged", "wait for another replica")
	bt.Want(t, "uploaded", r.offset(earliestPending), 100)
	bt.Want(t, "partitions for which the store fails", r.metric("failing_partitions"), 0)

	other.Restart(t)
	r.follow(damaged, bt.InSync)
	r.mustAlter(evictAll)
	r.awaitEvicted()
	r.wantLog(0, end)
}
