package tier

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// The special timestamps of ListOffsets.
const (
	maxTimestamp    = -3
	earliestLocal   = -4
	latestTiered    = -5
	earliestPending = -6
)

// evictAll is the topic config under which whatever is uploaded is evicted.
const evictAll = "local.retention.bytes=0"

// brisk returns settings under which uploads, retention and deletion happen within moments. Later settings win.
func brisk(more ...string) []string {
	return append([]string{"millrace.tier.upload.interval.ms=40", "millrace.tier.delete.delay.ms=100", "log.retention.check.interval.ms=40",
		"log.segment.delete.delay.ms=0", "group.initial.rebalance.delay.ms=0"}, more...)
}

func configs(pairs ...string) map[string]string {
	all := map[string]string{"remote.storage.enable": "true", "segment.bytes": "1048576", "retention.ms": "-1"}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		all[name] = value
	}
	return all
}

// fixture is a tiered topic at its leader. Methods without a partition mean partition 0.
type fixture struct {
	*testing.T
	bucket *objstoretest.Bucket
	broker *bt.Broker
	conn   *bt.Conn
	topic  bt.Topic
	// atFollower makes read retry NOT_LEADER_OR_FOLLOWER, which is a follower's answer for a while after any failure of the store.
	atFollower bool
}

// start runs a single broker. Call with to create a topic.
func start(t *testing.T, newBucket func(testing.TB) *objstoretest.Bucket, settings ...string) *fixture {
	t.Parallel()
	f := &fixture{T: t, bucket: newBucket(t)}
	f.use(bt.Start(t, f.bucket.SettingsMap(brisk(settings...)...)))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(f.broker.LogTail(4000))
		}
	})
	return f
}

func (f *fixture) use(b *bt.Broker) { f.broker, f.conn = b, bt.Dial(f, b.Addr) }

// with returns a fixture for a new topic.
func (f *fixture) with(partitions int32, pairs ...string) *fixture {
	other := *f
	other.topic = f.broker.NewTopic(f, partitions, configs(pairs...))
	return &other
}

// restart ends the broker by Stop or Kill, and waits until it serves the topic again.
func (f *fixture) restart(end func(testing.TB)) {
	end(f)
	f.broker.Restart(f)
	f.use(f.broker)
	f.awaitServed()
}

func (f *fixture) awaitServed() {
	f.Helper()
	f.await("the partition is served", func() bool { return f.conn.ListOffset(f.topic, 0, -1).ErrorCode == 0 })
}

func (f *fixture) await(what string, cond func() bool) {
	f.Helper()
	bt.Eventually(f, what, func() bool {
		if cond() {
			return true
		}
		time.Sleep(10 * time.Millisecond)
		return false
	})
}

// awaitMetric waits until the metric millrace_tier_<name> reaches the given value.
func (f *fixture) awaitMetric(name string, least float64) {
	f.Helper()
	f.await(fmt.Sprint(name, " reaches ", least), func() bool { return f.metric(name) >= least })
}

func (f *fixture) metric(name string) float64 { return f.broker.Metric(f, "millrace_tier_"+name) }

func (f *fixture) alter(pairs ...string) int16 {
	var changes []bt.ConfigChange
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		changes = append(changes, bt.Change(name, 0, &value))
	}
	return f.conn.AlterTopic(f.topic.Name, changes...)
}

func (f *fixture) mustAlter(pairs ...string) {
	f.Helper()
	if code := f.alter(pairs...); code != 0 {
		f.Fatalf("alter %v: error %d", pairs, code)
	}
}

// valueAt returns the 1,000 bytes that fill puts at an offset. They compress to a third.
func valueAt(offset int64) []byte {
	value, random := fmt.Appendf(nil, "%012d", offset), rand.NewPCG(uint64(offset), 0)
	for len(value) < 1000 {
		value = fmt.Appendf(value, " level=info trace=%x", random.Uint64())
	}
	return value[:1000]
}

// fill appends records in batches of a hundred, and returns the log end.
func (f *fixture) fill(records int64) int64 {
	return f.fillAt(0, records, func(int64) int64 { return bt.Now() })
}

func (f *fixture) fillAt(partition int32, records int64, timeOf func(offset int64) int64) (end int64) {
	f.Helper()
	offset := f.conn.LogEnd(f.topic, partition)
	for end = offset + records; offset < end; {
		var batch []bt.Record
		for ; offset < end && len(batch) < 100; offset++ {
			batch = append(batch, bt.Record{Value: valueAt(offset), Timestamp: timeOf(offset)})
		}
		f.conn.MustProduce(f.topic, partition, bt.NewBatch(batch...))
	}
	return end
}

// fillObjects creates at least the given number of objects, and returns the log end.
func (f *fixture) fillObjects(objects int, records int64) (end int64) {
	f.Helper()
	for range objects {
		end = f.fill(records)
		f.awaitUploaded()
	}
	return end
}

func (f *fixture) offset(spec int64) int64 {
	f.Helper()
	answer := f.conn.ListOffsetV(11, f.topic, 0, spec)
	if answer.ErrorCode != 0 {
		f.Fatalf("list offset %d: error %d", spec, answer.ErrorCode)
	}
	return answer.Offset
}

func (f *fixture) awaitUploaded() {
	f.Helper()
	f.await("all is uploaded", func() bool { return f.offset(earliestPending) == f.offset(-1) })
}

func (f *fixture) awaitEvicted(partitions ...int32) {
	f.Helper()
	for _, p := range append(partitions, 0) {
		f.await("all is evicted", func() bool { return f.conn.ListOffset(f.topic, p, earliestLocal).Offset == f.conn.LogEnd(f.topic, p) })
	}
}

// fetch waits up to 100 ms for records.
func (f *fixture) fetch(offset int64, isolation int8) kmsg.FetchResponseTopicPartition {
	req := bt.FetchRequest(12, 100, f.topic, bt.FetchFrom{Offset: offset})
	req.IsolationLevel = isolation
	return f.conn.FetchParts(req)[0]
}

// read returns the records that a consumer gets from an offset to the end. An error fails the test.
func (f *fixture) read(from int64, isolation int8) (all []bt.Record) {
	f.Helper()
	for atEnd := false; !atEnd; {
		bt.Eventually(f, fmt.Sprint("records at ", from), func() bool {
			p := f.fetch(from, isolation)
			if f.atFollower && p.ErrorCode == bt.ErrNotLeader {
				return false
			}

			records, next, err := bt.Delivered(p, from)
			if p.ErrorCode != 0 || err != nil {
				f.Fatalf("fetch at %d: error %d, %v", from, p.ErrorCode, err)
			}
			advanced := next > from
			all, from = append(all, records...), next
			atEnd = from >= p.HighWatermark || isolation == 1 && from >= p.LastStableOffset
			return advanced || atEnd
		})
	}
	return all
}

// wantLog checks that the log holds exactly the records that fill wrote at the offsets [start, end).
func (f *fixture) wantLog(start, end int64) {
	f.Helper()
	records := f.read(start, 0)
	if got := f.offset(-2); got != start || int64(len(records)) != end-start {
		f.Fatalf("%d records from offset %d, want the offsets %d to %d", len(records), got, start, end)
	}
	f.wantFilled(records, start)
}

func (f *fixture) wantFilled(records []bt.Record, from int64) {
	f.Helper()
	for i, r := range records {
		if offset := from + int64(i); r.Offset != offset || !bytes.Equal(r.Value, valueAt(offset)) {
			f.Fatalf("offset %d with the value %.12s in place of %d", r.Offset, r.Value, offset)
		}
	}
}

// object is an uploaded object of partition 0.
type object struct {
	name string
	data []byte
	*tierformat.Footer
}

func (f *fixture) names() []objstore.Object {
	return f.bucket.Objects(f, tierformat.TopicPrefix(f.topic.ID))
}

// objects returns the objects of partition 0 by sequence, skipping any that are deleted during the listing.
func (f *fixture) objects() []object {
	f.Helper()
	return f.objectsCached(map[string]object{})
}

// objectsCached is like objects, but downloads only those that are not in known.
func (f *fixture) objectsCached(known map[string]object) (all []object) {
	f.Helper()
	shard := model.ShardID{Topic: f.topic.ID}
	for _, listed := range f.bucket.Objects(f, tierformat.Prefix(shard)) {
		if o, ok := known[listed.Name]; ok {
			all = append(all, o)
			continue
		}
		data, err := objstore.Get(context.Background(), f.bucket.Store, listed)
		if err != nil {
			continue
		}
		id, _ := tierformat.ParseName(shard, listed.Name[strings.Index(listed.Name, "topics/"):])
		size, _ := tierformat.FooterSize(data, listed.Size)
		footer, err := tierformat.ParseFooter(data[listed.Size-size:], shard, tierformat.Ref{ID: id, Size: listed.Size, FooterSize: size})
		if err != nil {
			f.Fatalf("%s: %v", listed.Name, err)
		}
		known[listed.Name] = object{listed.Name, data, footer}
		all = append(all, known[listed.Name])
	}
	return all
}

// awaitSwept waits until the objects hold each offset of [start, end) exactly once, and every object holds at least one of
// them.
func (f *fixture) awaitSwept(start, end int64) {
	f.Helper()
	known := map[string]object{}
	f.await(fmt.Sprintf("the store has just the offsets %d to %d", start, end), func() bool {
		next := start
		for i, o := range f.objectsCached(known) {
			if o.End <= next || o.Base > next || o.Base < next && i > 0 {
				return false
			}
			next = o.End
		}
		return next == end
	})
}

func ofTopics(op objstore.Op) func(objstore.Request) bool {
	return func(r objstore.Request) bool { return r.Op == op && strings.Contains(r.Name, "/topics/") }
}

// gets returns the reads of topics' objects so far.
func (f *fixture) gets() []objstore.Request {
	return slices.DeleteFunc(f.bucket.Requests(), func(r objstore.Request) bool { return !ofTopics(objstore.OpGet)(r) })
}

// heldPut is an upload that the test has paused.
type heldPut struct {
	arrived chan string // its name
	resume  func()
	done    chan struct{}
}

// holdPut stops the next upload before or after it takes effect. Later ones pass.
func (f *fixture) holdPut(after bool) heldPut {
	first, released := make(chan struct{}, 1), make(chan struct{})
	first <- struct{}{}
	h := heldPut{make(chan string, 1), sync.OnceFunc(func() { close(released) }), make(chan struct{})}
	f.Cleanup(h.resume)
	f.bucket.Calm()
	f.bucket.SetFault(objstoretest.When(ofTopics(objstore.OpPut),
		func(_ context.Context, r objstore.Request, send func() error) (err error) {
			select {
			case <-first:
			default:
				return send()
			}
			defer close(h.done)
			if after {
				err = send()
			}
			h.arrived <- r.Name
			<-released
			if !after {
				err = send()
			}
			return err
		}))
	return h
}

func (h heldPut) await(f *fixture) (name string) {
	f.Helper()
	f.await("an upload arrives", func() bool { return len(h.arrived) > 0 })
	return <-h.arrived
}

// release resumes a paused upload, and waits until the store has it.
func (h heldPut) release() {
	h.resume()
	<-h.done
}

// awaitDeleted waits until an object is gone.
func (f *fixture) awaitDeleted(name string) {
	f.Helper()
	f.await(name+" is deleted", func() bool { return len(f.bucket.Objects(f, name)) == 0 })
}

func (f *fixture) deleteRecords(before int64) {
	f.Helper()
	req := bt.DeleteRecordsRequest(f.topic, 0, before)
	req.TimeoutMillis = int32(bt.Patience.Milliseconds())
	if p := f.conn.Request(req, 2).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]; p.ErrorCode != 0 || p.LowWatermark != before {
		f.Fatalf("delete records below %d: error %d, log start %d", before, p.ErrorCode, p.LowWatermark)
	}
}

// localBytes returns the size of a broker's replica.
func (f *fixture) localBytes(b *bt.Broker) int64 {
	c := bt.Dial(f, b.Addr)
	defer c.NetConn.Close()
	req := &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: f.topic.Name, Partitions: []int32{0}}}}
	return c.Request(req, 4).(*kmsg.DescribeLogDirsResponse).Dirs[0].Topics[0].Partitions[0].Size
}
