package tier

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/chunkformat"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func TestO05IdleTopicWithFutureTimestampsIsEvicted(t *testing.T) {
	// Only local retention can trigger this upload.
	f := start(t, objstoretest.NewBucket, "millrace.tier.upload.interval.ms=3600000").
		with(1, "local.retention.ms=50", "retention.ms=3600000", "message.timestamp.after.max.ms=99999999999")
	for range 2 {
		f.fillAt(0, 3, func(int64) int64 { return time.Now().AddDate(1, 0, 0).UnixMilli() })
		f.awaitEvicted()
	}
	f.wantLog(0, 6)
}

func TestO06TieringBeginsAtTheLogStartOfAFullTopic(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3).with(1, "remote.storage.enable=false")
	end := f.fill(3000)
	f.deleteRecords(150)
	f.bucket.SetFault(objstoretest.Down())
	f.mustAlter("remote.storage.enable=true", evictAll)
	f.awaitMetric("upload_errors_total", 3)
	bt.Want(t, "local start before the upload", f.offset(earliestLocal), 150)
	f.bucket.SetFault()
	f.awaitEvicted()
	f.wantLog(150, end)
}

func TestO07KillsAroundAnUploadLeaveNoGapAndNoGarbage(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3).with(1, evictAll)
	f.fillObjects(1, 200)
	for _, afterPut := range []bool{false, true} {
		put := f.holdPut(afterPut)
		f.fill(200)
		put.await(f)
		f.broker.Kill(t)
		put.release()
		f.restart(func(testing.TB) {})
		f.awaitEvicted()
	}
	f.mustAlter("local.retention.bytes=-1")
	end := f.fillObjects(1, 200)
	f.restart(f.broker.Kill)
	f.mustAlter(evictAll)
	f.awaitEvicted()
	f.wantLog(0, end)
	f.awaitSwept(0, end)

	// No later upload overtakes the sequence number of this one.
	put := f.holdPut(true)
	f.fill(10)
	put.await(f)
	f.mustAlter("remote.log.copy.disable=true")
	f.restart(f.broker.Kill)
	f.awaitSwept(0, end)
	f.wantLog(0, end+10)
}

func TestO12DeleteRecordsNeedsNoStore(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3).with(1, evictAll)
	end := f.fillObjects(3, 100)
	f.awaitEvicted()
	wantStart := func(start int64) {
		t.Helper()
		bt.Want(t, "log start", f.offset(-2), start)
		bt.Want(t, "below it", f.fetch(start-1, 0).ErrorCode, bt.ErrOffsetOutOfRange)
	}
	for _, start := range []int64{130, end + 50} { // inside an object; inside a batch that is not uploaded
		f.bucket.SetFault(objstoretest.Down())
		end = f.fill(100)
		f.deleteRecords(start)
		wantStart(start)
		f.restart(f.broker.Kill)
		wantStart(start)
		if start == 130 {
			continue
		}
		f.bucket.SetFault()
		f.awaitEvicted()
		f.wantLog(start, end)
		f.awaitSwept(start, end)
	}
	f.deleteRecords(end - 20)
	f.wantLog(end-20, end)
	f.deleteRecords(end)
	f.awaitSwept(end, end)
}

func TestO13DeletedTopicLeavesNothing(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3).with(1, evictAll)
	for _, outage := range []bool{false, true} {
		f.fillObjects(2, 100)
		put := f.holdPut(false)
		f.fill(100)
		late := put.await(f)
		if outage {
			f.bucket.SetFault(objstoretest.Down())
		}
		old := *f
		bt.Want(t, "delete", f.conn.Request(bt.DeleteTopicsRequest(f.topic.Name), 5).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, 0)
		f.topic = f.broker.CreateTopic(t, f.topic.Name, 1, configs(evictAll))
		end := f.fill(50)
		if outage {
			f.broker.Kill(t)
			put.release()
			f.restart(func(testing.TB) {})
			f.bucket.SetFault()
		} else {
			f.await("the prefix is empty", func() bool { return len(old.names()) == 0 })
			put.release() // it arrives after the purge
			f.awaitDeleted(late)
		}
		f.await("the old prefix is empty", func() bool { return len(old.names()) == 0 })
		f.awaitEvicted()
		f.wantLog(0, end)
	}
}

func TestO14OutageCostsOnlyRemoteReadsAndDiskSpace(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3, "remote.list.offsets.request.timeout.ms=300").with(1, evictAll)
	tiered := f.fillAt(0, 1500, func(int64) int64 { return 1000 })
	f.awaitEvicted()
	f.bucket.SetFault(objstoretest.Down())
	f.restart(f.broker.Stop)
	end := f.fill(1500)
	f.awaitMetric("failing_partitions", 1)
	f.awaitMetric("pending_bytes", 1_400_000)
	f.wantFilled(f.read(tiered, 0), tiered)
	bt.Want(t, "a local record by time", f.offset(1001), tiered)
	bt.WantOneOf(t, "a remote one", f.conn.ListOffset(f.topic, 0, 1000).ErrorCode, 7, bt.ErrKafkaStorage)
	f.await("reads fail", func() bool {
		p := f.fetch(0, 0)
		bt.Want(t, "a remote fetch", [2]int{int(p.ErrorCode), len(p.RecordBatches)}, [2]int{})
		return f.metric("read_errors_total") > 5
	})
	bt.Want(t, "local start", f.offset(earliestLocal), tiered)
	f.bucket.SetFault()
	f.awaitEvicted()
	f.wantLog(0, end)
	f.await("no partition is failing", func() bool { return f.metric("failing_partitions") == 0 })
}

func TestO15ExpiredRecordsGoDuringAnOutage(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3).with(1, evictAll)
	old := func(int64) int64 { return bt.Now() - 7_200_000 }
	f.fillAt(0, 500, old)
	f.awaitEvicted()
	f.bucket.SetFault(objstoretest.Down())
	f.restart(f.broker.Stop)
	expired := f.fillAt(0, 2500, old)
	end := f.fill(100)
	f.mustAlter("retention.ms=3600000")
	f.await("local segments go", func() bool { return f.offset(earliestLocal) > 2000 })
	start := f.offset(-2)
	if start <= 2000 || start > expired {
		t.Errorf("the log begins at %d, and records have expired up to %d", start, expired)
	}
	f.bucket.SetFault()
	f.awaitEvicted()
	f.wantLog(start, end)
	f.awaitSwept(start, end)
}

func TestO24CopyDisabledThenTieringOffAndOn(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1, evictAll)
	tiered := f.fillObjects(2, 100)
	f.awaitEvicted()
	f.mustAlter("remote.log.copy.disable=true")
	end := f.fill(1500)
	f.wantLog(0, end)
	bt.Want(t, "off without consent", f.alter("remote.storage.enable=false"), bt.ErrInvalidConfig)
	bt.Want(t, "compact with evicted records", f.alter("cleanup.policy=compact"), bt.ErrInvalidConfig)
	f.restart(f.broker.Stop)
	bt.Want(t, "uploaded", f.offset(earliestPending), tiered)

	f.mustAlter("remote.storage.enable=false", "remote.log.delete.on.disable=true")
	f.wantLog(tiered, end)
	f.awaitSwept(end, end)
	f.mustAlter("remote.storage.enable=true", "remote.log.copy.disable=false")
	f.awaitEvicted()
	f.wantLog(tiered, end)
	f.awaitSwept(tiered, end)
}

// No upload, election or restart triggers this sweep.
func TestO24TieringOffDeletesTheObjectsOfAQuietPartition(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket, "millrace.tier.delete.delay.ms=0").with(1)
	end := f.fillObjects(5, 10) // meanwhile the two sweeps of a new leader pass
	f.mustAlter("remote.storage.enable=false", "remote.log.delete.on.disable=true")
	f.awaitSwept(end, end)
}

func TestO28BadTopicConfigsNameTheWayOut(t *testing.T) {
	f := start(t, objstoretest.NewBucket)
	without := bt.Dial(t, bt.Start(t, map[string]string{"log.retention.hours": "1"}).Addr)
	refused := func(c *bt.Conn, want string, pairs ...string) {
		t.Helper()
		req := bt.CreateTopicsRequest(false, bt.NewTopicSpec("refused", 1, configs(pairs...)))
		got := c.Request(req, 7).(*kmsg.CreateTopicsResponse).Topics[0]
		if got.ErrorCode != bt.ErrInvalidConfig || !strings.Contains(*got.ErrorMessage, want) {
			t.Errorf("%v: %+v", pairs, got)
		}
	}
	refused(without, "millrace.tier.url")
	refused(f.conn, "keeps more than retention.ms", "retention.ms=1000", "local.retention.ms=1001")
	refused(f.conn, "keeps more than retention.bytes", "retention.bytes=1000", "local.retention.bytes=-1")
	refused(f.conn, "local.retention.ms", "local.retention.ms=-3")
}

func TestO31CompressionAndRateOfUploadsChangeWhileRunning(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1)
	f.fillObjects(1, 100)
	bt.Want(t, "none", f.conn.AlterBroker("", "millrace.tier.compression", new("none")), 0)
	bt.Want(t, "rate", f.conn.AlterBroker("", "remote.log.manager.copy.max.bytes.per.second", new("1")), 0)
	end := f.fillObjects(1, 100) // uses up a day's worth of the rate limit
	if o := f.objects(); len(o[0].data) > 50_000 || len(o[1].data) < 100_000 {
		t.Errorf("objects of %d and %d bytes", len(o[0].data), len(o[1].data))
	}
	f.fill(100)
	f.awaitMetric("pending_seconds", 1)
	bt.Want(t, "uploaded", f.offset(earliestPending), end)
	bt.Want(t, "no rate", f.conn.AlterBroker("", "remote.log.manager.copy.max.bytes.per.second", nil), 0)
	f.awaitUploaded()
}

// awaitRetention waits for a whole round of retention.
func (f *fixture) awaitRetention() {
	witness := f.with(1, "retention.ms=1")
	for range 3 { // The first may have begun already, and the third begins after the second has ended.
		end := witness.fill(1)
		witness.await("a round of retention", func() bool { return witness.offset(-2) == end })
	}
}

func TestO86BurstBeforeTheFirstUploadIsCompressedAndKept(t *testing.T) {
	f := start(t, objstoretest.NewBucket, seldom).with(1, "remote.log.copy.disable=true", "retention.bytes=3000000")
	end := f.fill(6000)
	f.awaitRetention()
	f.wantLog(0, end)
}

func TestO86BurstPushesOutNothingUntilItHasItsFinalSize(t *testing.T) {
	f := start(t, objstoretest.NewBucket).with(1)
	f.fillObjects(10, 100)
	objects := f.objects()
	objectBytes := len(objects[5].data)

	// The limit leaves room for 25 objects. Uncompressed, either the history or the burst would exceed it.
	bt.Want(t, "interval", f.conn.AlterBroker("", "millrace.tier.upload.interval.ms", new("3600000")), 0)
	f.mustAlter("local.retention.bytes=-2", fmt.Sprint("retention.bytes=", 25*objectBytes))
	f.fill(1000)
	f.awaitRetention()
	bt.Want(t, "log start after the burst", f.offset(-2), 0)

	f.mustAlter("remote.log.copy.disable=true", "millrace.compress.after.ms=-1")
	f.await("records that stay on the disk count by their size there", func() bool { return f.offset(-2) >= 1000 })
	bt.Want(t, "method", objects[0].Chunks[0].Method, chunkformat.Streams)
}
