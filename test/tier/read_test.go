package tier

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func TestO01O03EvictedRecordsAreReadAsOneLog(t *testing.T) {
	f := start(t, objstoretest.NewBucket).with(1, "local.retention.bytes=2097152")
	bt.Want(t, "-5 before an upload", f.offset(latestTiered), -1)
	end := f.fill(10_000)
	f.awaitUploaded()
	f.await("the local log is within its limit and a segment", func() bool { return f.localBytes(f.broker) <= 3<<20+4096 })
	if local := f.offset(earliestLocal); local < 6000 || local > end-1900 {
		t.Errorf("the local log begins at %d of %d", local, end)
	}
	bt.Want(t, "-5", f.offset(latestTiered), end-1)
	f.wantLog(0, end)

	f.mustAlter("remote.log.copy.disable=true")
	f.fill(10)
	bt.Want(t, "-6", f.offset(earliestPending), end)
	f.restart(f.broker.Stop)
	f.wantLog(0, end+10)
}

func TestO02EveryKindOfBatchComesBack(t *testing.T) {
	bt.Long(t)
	base := start(t, objstoretest.NewBucket, "millrace.tier.cache.bytes=16777216")
	for _, compression := range []string{"uncompressed", "producer"} {
		f := base.with(1, evictAll, "compression.type="+compression, "max.message.bytes=60000000")
		var sent []bt.Record
		produce := func(b *bt.Batch) {
			f.conn.MustProduce(f.topic, 0, b)
			sent = append(sent, b.Records...)
		}
		for codec := range int16(5) {
			produce(bt.NewBatch(bt.Record{Timestamp: bt.Now()}, bt.Record{Key: []byte{}, Value: valueAt(1), Timestamp: bt.Now() - 5,
				Headers: []bt.Header{{Key: "null"}, {Key: "k", Value: []byte("v")}}}).Compressed(codec))
			produce(bt.NewBatch(bt.Values(bt.Now(), slices.Repeat([]string{string(valueAt(2))}, 900)...)...).Compressed(codec))
		}
		if compression == "uncompressed" { // larger than the cache
			produce(bt.NewBatch(bt.Record{Value: bytes.Repeat(valueAt(3), 50_000), Timestamp: bt.Now()}))
		}
		f.awaitEvicted()
		bt.WantRecords(t, compression, f.read(0, 0), sent, 0)
		bt.WantRecords(t, "from inside a batch", f.read(700, 0), sent[700:], 700)
	}
}

func TestO04LookUpsByTimeAgreeWithAnUntieredTwin(t *testing.T) {
	bt.Long(t)
	base := start(t, objstoretest.NewS3)
	f, twin := base.with(1, "local.retention.bytes=1000000"), base.with(1, "remote.storage.enable=false")
	timeOf := func(offset int64) int64 {
		if offset == 1250 || offset == 2222 {
			return 100_000 - offset
		}
		return 10_000 + 3*offset + offset*7919%900
	}
	for range 4 {
		f.fillAt(0, 1200, timeOf)
		twin.fillAt(0, 1200, timeOf)
		f.awaitUploaded()
	}
	f.await("most is evicted", func() bool { return f.offset(earliestLocal) > 2500 })
	compare := func(specs ...int64) {
		t.Helper()
		for _, spec := range specs {
			got, want := f.conn.ListOffset(f.topic, 0, spec), f.conn.ListOffset(twin.topic, 0, spec)
			bt.Want(t, fmt.Sprint("at ", spec), [3]int64{int64(got.ErrorCode), got.Offset, got.Timestamp},
				[3]int64{0, want.Offset, want.Timestamp})
		}
	}
	f.bucket.Calm()
	f.restart(f.broker.Stop)
	twin.conn = f.conn
	before := len(f.gets())
	compare(12_000)
	if n := len(f.gets()) - before; n > 4 {
		t.Errorf("%d requests for one look-up", n)
	}
	for _, logStart := range []int64{0, 1230, 1251, 2223} {
		if logStart > 0 {
			f.deleteRecords(logStart)
			twin.deleteRecords(logStart)
		}
		compare(maxTimestamp, 0, 10_500, 13_333, 15_000, 18_000, 24_000, 25_200, 97_778, 97_779, 98_750, 98_751)
	}
}

func TestO16ReadersProgressOnASlowThrottlingStore(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3).with(1, evictAll)
	end := f.fillObjects(2, 2500)
	f.awaitEvicted()
	verified := len(f.gets())
	f.bucket.Calm()
	f.bucket.SetFault(objstoretest.Sometimes(0.5, objstoretest.Fail(objstore.ErrThrottled)), objstoretest.Delay(200*time.Millisecond))
	var readers sync.WaitGroup
	for range 4 {
		reader := *f
		reader.use(f.broker)
		readers.Go(func() { reader.wantLog(0, end) })
	}
	readers.Wait()
	isProbe := func(r objstore.Request) bool { return r.Bytes == 1 } // Eviction tries the store first.
	gets := slices.DeleteFunc(f.gets()[verified:], isProbe)
	for i, a := range gets {
		for _, b := range gets[:i] {
			if a.Name == b.Name && a.Position < b.Position+b.Bytes && b.Position < a.Position+a.Bytes {
				t.Errorf("loaded twice: %+v and %+v", a, b)
			}
		}
	}
}

func TestO17OneFetchOfManyRemotePartitionsAndALocalOne(t *testing.T) {
	bt.Long(t)
	const partitions, records, bytesMax = 50, 100, 300_000
	base := start(t, objstoretest.NewS3)
	f, local := base.with(partitions, evictAll), base.with(1, "remote.storage.enable=false")
	local.fill(records)
	var all []int32
	for p := range int32(partitions) {
		f.fillAt(p, records, func(int64) int64 { return bt.Now() })
		all = append(all, p)
	}
	f.awaitEvicted(all...)
	next := map[int32]int64{}
	request := func() *kmsg.FetchRequest {
		var from []bt.FetchFrom
		for _, p := range all {
			from = append(from, bt.FetchFrom{Partition: p, Offset: next[p]})
		}
		req := bt.FetchRequest(12, int32(bt.Patience.Milliseconds()), f.topic, from...)
		req.MaxBytes = bytesMax
		return req
	}
	f.bucket.SetFault(objstoretest.Down())
	req := request()
	req.Topics = append(req.Topics, bt.FetchTopic(local.topic, bt.FetchFrom{}))
	resp := f.conn.Request(req, 12).(*kmsg.FetchResponse)
	got, _, _ := bt.Delivered(resp.Topics[1].Partitions[0], 0)
	bt.Want(t, "local records while the remote ones hang", len(got), records)
	f.bucket.SetFault()
	for done := 0; done < partitions*records; {
		size := 0
		for _, p := range f.conn.FetchParts(request()) {
			got, after, err := bt.Delivered(p, next[p.Partition])
			if p.ErrorCode != 0 || err != nil {
				t.Fatalf("partition %d: error %d, %v", p.Partition, p.ErrorCode, err)
			}
			f.wantFilled(got, next[p.Partition])
			next[p.Partition], done, size = after, done+len(got), size+len(p.RecordBatches)
		}
		if size == 0 || size > bytesMax {
			t.Fatalf("a reply of %d bytes", size)
		}
	}
}

func TestO18ManyReadersShareASmallCache(t *testing.T) {
	bt.Long(t)
	const cacheBytes = 4 << 20
	f := start(t, objstoretest.NewBucket, fmt.Sprint("millrace.tier.cache.bytes=", cacheBytes)).with(1, evictAll)
	end := f.fill(24_000)
	f.awaitEvicted()
	var readers sync.WaitGroup
	var finished atomic.Uint64
	count := bt.Number(t, "MILLRACE_TEST_READERS", 200)
	defer readers.Wait()
	for range count {
		c, from := bt.Dial(t, f.broker.Addr), rand.Int64N(end-200)
		readers.Go(func() {
			defer finished.Add(1)
			for next := from; next < from+200 && !t.Failed(); {
				p := c.FetchParts(bt.FetchRequest(12, 500, f.topic, bt.FetchFrom{Offset: next, BytesMax: 100_000}))[0]
				records, after, _ := bt.Delivered(p, next)
				bt.Want(t, "error", p.ErrorCode, 0)
				f.wantFilled(records, next)
				next = after
			}
		})
	}
	for seen := uint64(0); seen < count; seen = finished.Load() {
		f.await("another reader finishes", func() bool {
			if used := f.metric("cache_bytes"); used > cacheBytes {
				t.Errorf("the cache has %.0f bytes", used)
			}
			return finished.Load() > seen
		})
	}
}

func TestO19DamageCostsOnlyItsOwnOffsets(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1, evictAll)
	end := f.fillObjects(5, 100)
	f.awaitEvicted()
	f.awaitSwept(0, end)
	objects, ctx := f.objects(), context.Background()
	flipped, missing, head := objects[1], objects[2], objects[4]
	damaged := slices.Clone(flipped.data)
	damaged[flipped.Chunks[0].Size/2] ^= 4
	f.broker.Stop(t)
	bt.Want(t, "damage", cmp.Or(objstore.PutBytes(ctx, f.bucket.Store, flipped.name, damaged), f.bucket.Store.Delete(ctx, missing.name),
		f.bucket.Store.Delete(ctx, head.name)), nil)
	f.restart(func(testing.TB) {})
	end = f.fillObjects(1, 100) // the upload succeeds without the lost head
	f.awaitEvicted()
	for _, o := range objects {
		var p kmsg.FetchResponseTopicPartition
		f.await("an answer", func() bool {
			p = f.fetch(o.Base, 0)
			return p.ErrorCode != 0 || len(p.RecordBatches) > 0
		})
		if o.name != flipped.name && o.name != missing.name && o.name != head.name {
			bt.Want(t, "an intact object", p.ErrorCode, 0)
			continue
		}
		bt.Want(t, "a lost object", p.ErrorCode, bt.ErrKafkaStorage)
		f.await("the log names the object", func() bool {
			f.fetch(o.Base, 0)
			return strings.Contains(f.broker.Log(), o.Name(o.Shard))
		})
	}
	for _, o := range []object{flipped, missing, head} {
		bt.Want(t, "put back", objstore.PutBytes(ctx, f.bucket.Store, o.name, o.data), nil)
	}
	for _, o := range []object{flipped, missing, head} {
		f.await("the failure is forgotten", func() bool { return len(f.fetch(o.Base, 0).RecordBatches) > 0 })
	}
	f.wantLog(0, end)
}

func values(records []bt.Record) string {
	var all []string
	for _, r := range records {
		all = append(all, string(r.Value))
	}
	return strings.Join(all, " ")
}

func (f *fixture) transactor() *bt.Transactor {
	x := f.conn.NewTransactor(f.topic)
	bt.Want(f.T, "init", x.Init(600_000), 0)
	return x
}

// write adds a record to a transaction.
func (f *fixture) write(x *bt.Transactor, value string) {
	f.Helper()
	f.await("the record is taken", func() bool { return x.Produce(12, value, 0) == 0 })
}

// finish ends a transaction and waits for its marker.
func (f *fixture) finish(x *bt.Transactor, commit bool) {
	f.Helper()
	end := f.offset(-1)
	bt.Want(f.T, "end", x.End(5, commit), 0)
	f.await("the marker", func() bool { return f.offset(-1) > end })
}

func TestO20AbortedRecordsStayHiddenAcrossObjects(t *testing.T) {
	f := start(t, objstoretest.NewBucket).with(1, evictAll)
	aborted, first, second := f.transactor(), f.transactor(), f.transactor()
	f.write(aborted, "x0")
	f.write(first, "a1")
	f.write(aborted, "x2")
	f.write(second, "b3")
	f.write(aborted, "x4")
	f.finish(aborted, false) // 5
	f.await("the upload stops at the first open transaction", func() bool { return f.offset(earliestPending) == 1 })
	f.finish(first, true) // 6
	f.await("and at the second", func() bool { return f.offset(earliestPending) == 3 })
	bt.Want(t, "while one is open", values(f.read(0, 1)), "a1")
	f.finish(second, true) // 7
	f.write(aborted, "c8")
	f.finish(aborted, true)
	f.awaitEvicted()
	f.restart(f.broker.Kill)
	for from, want := range []string{"a1 b3 c8", "a1 b3 c8", "b3 c8", "b3 c8", "c8", "c8", "c8", "c8", "c8", ""} {
		bt.Want(t, fmt.Sprint("from ", from), values(f.read(int64(from), 1)), want)
	}
	bt.Want(t, "uncommitted", values(f.read(0, 0)), "x0 a1 x2 b3 x4 c8")
	bt.Want(t, "the admin page", fmt.Sprint(awaitPage[struct{ Transaction string }](f, 5, "records", "limit", "5")),
		"[{aborted} {committed} {aborted} {committed} {aborted}]")
}

// awaitPage returns a page of the admin API with at least the given number of records. It retries because a request that times
// out returns fewer.
func awaitPage[Record any](f *fixture, least int, path string, parameters ...string) []Record {
	f.Helper()
	var page struct{ Records []Record }
	f.await(path+" has all records", func() bool {
		f.broker.AdminJSON(f.T, path, &page, append(parameters, "topic", f.topic.Name)...)
		return len(page.Records) >= least
	})
	return page.Records
}

func TestO25MQTTAndTheAdminPageReadEvictedRecords(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket, "millrace.mqtt.listeners=127.0.0.1:0").with(1, evictAll, "mqtt.topics=tiered/#")
	connect := func(id, answer string) *bt.MQTT {
		c := bt.DialMQTT(t, f.broker.MQTTAddr(t, "mqtt"), packet.V311).
			Send(bt.MQTTConnect(packet.Connect{Version: packet.V311, ClientID: []byte(id)}))
		c.Expect(answer)
		return c
	}
	connect("sleeper", "20 0000*").Subscribe("tiered/#", 1).Disconnect()
	publisher := connect("publisher", "20 0000*")
	for i := range 30 {
		publisher.Publish(packet.Publish{Name: []byte("tiered/a"), Payload: fmt.Append(nil, i), QoS: 1, ID: 1})
		if i%10 == 9 {
			f.awaitEvicted()
		}
	}
	f.restart(f.broker.Stop)
	sleeper := connect("sleeper", "20 0100*")
	for i := range 30 {
		sleeper.Ack(packet.TypePuback, sleeper.Expect(fmt.Sprintf("tiered/a %d q1*", i)).ID)
	}
	f.restart(f.broker.Stop)
	for path, parameters := range map[string][]string{"records": {"time", "1"}, "topic/records": {"order", "oldest"}} {
		records := awaitPage[struct{ Value struct{ Text string } }](f, 30, path, parameters...)
		if len(records) != 30 || records[0].Value.Text != "0" {
			t.Errorf("%s: %v", path, records)
		}
	}
}

func TestO26ShareGroupReadsEvictedRecords(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1, evictAll)
	end := f.fillObjects(3, 700)
	f.awaitEvicted()
	for group, reset := range map[string]string{"first": "earliest", "second": "by_duration:PT1H"} {
		bt.Want(t, "config", f.conn.SetGroupConfig(group, "share.auto.offset.reset", reset), 0)
		client, err := kgo.NewClient(kgo.SeedBrokers(f.broker.Addr), kgo.ShareGroup(group),
			kgo.ConsumeTopics(f.topic.Name), kgo.FetchMaxWait(200*time.Millisecond))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), bt.Patience)
		got := map[int64]bool{}
		for int64(len(got)) < end && ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				f.wantFilled([]bt.Record{{Offset: r.Offset, Value: r.Value}}, r.Offset)
				got[r.Offset] = true
			})
		}
		cancel()
		client.Close()
		bt.Want(t, "records of "+reset, int64(len(got)), end)
	}
}

func TestO27AnyOffsetOfManyObjectsIsFound(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket, "millrace.tier.upload.interval.ms=1").with(1, evictAll)
	f.bucket.Calm()
	const end = 270
	for offset := range int64(end) {
		f.fillAt(0, 1, func(int64) int64 { return 1000 + offset })
		bt.Eventually(t, "the upload", func() bool { return f.offset(earliestPending) > offset })
	}
	f.awaitEvicted()
	f.restart(f.broker.Stop)
	bt.Want(t, "by time", f.offset(1100), 100)
	f.wantLog(0, end)
	f.mustAlter("retention.bytes=115000") // the objects' footers are larger than what compression saves, and do not count
	f.await("retention", func() bool { return f.offset(-2) > 0 })
	start := f.offset(-2)
	if kept := end - start; kept < 100 || kept > 115 {
		t.Errorf("%d records are kept", kept)
	}
	f.awaitSwept(start, end)
	f.wantLog(start, end)
}

func TestO32SequentialReaderGetsSeveralChunksWithOneRequest(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3).with(1, evictAll, "remote.log.copy.disable=true")
	end := f.fill(30_000)
	f.mustAlter("remote.log.copy.disable=false")
	f.awaitEvicted()
	f.bucket.Calm()
	verified := len(f.gets())
	f.wantLog(0, end)
	if gets, chunks := len(f.gets())-verified, len(f.objects()[0].Chunks); gets >= chunks {
		t.Errorf("%d requests for %d chunks", gets, chunks)
	}
}
