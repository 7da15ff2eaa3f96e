package broker

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine"
	"millrace/test/brokertest"
)

// Fetch v9 never uses the cache.
const diskFetch, cachedFetch = 9, 12

// cacheTest is a broker with two directories and a topic of two partitions.
type cacheTest struct {
	*testing.T
	*Broker
	conn   *brokertest.Conn
	topic  brokertest.Topic
	paths  []string
	random *rand.Rand
	bases  []int64 // offsets at which batches of partition 0 began
}

func newCacheTest(t *testing.T, seed uint64, cacheBytes int) *cacheTest {
	t.Parallel()
	c := &cacheTest{T: t, paths: []string{t.TempDir(), t.TempDir()}, random: rand.New(rand.NewPCG(seed, 0))}
	c.Broker, _ = start(t, parse(t, strings.Join(c.paths, ","), "millrace.cache.bytes", fmt.Sprint(cacheBytes),
		"log.cleaner.backoff.ms", "5", "millrace.meta.fsync", "false"))
	t.Cleanup(func() { stop(t, c.Broker) })
	c.conn = brokertest.Dial(t, c.Addresses()[0])
	c.create()
	return c
}

func (c *cacheTest) create() {
	spec := brokertest.NewTopicSpec("t", 2, map[string]string{"min.cleanable.dirty.ratio": "0", "max.message.bytes": "8000000"})
	created := c.conn.Request(brokertest.CreateTopicsRequest(false, spec), 7).(*kmsg.CreateTopicsResponse)
	c.topic, c.bases = brokertest.Topic{Name: "t", ID: created.Topics[0].TopicID}, nil
}

func (c *cacheTest) shard() *engine.Shard { return c.node.Replica(c.topic.ID, 0).Current() }

// set sets a topic config to one of the values, chosen at random.
func (c *cacheTest) set(name string, values ...string) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &values[c.random.IntN(len(values))]}}}}
	if code := c.conn.Request(req, 1).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode; code != 0 {
		c.Fatalf("set %s: error %d", name, code)
	}
}

func (c *cacheTest) batch(count, size int) *brokertest.Batch {
	records := make([]brokertest.Record, count)
	for i := range records {
		r := &records[i]
		r.Key, r.Timestamp = []byte{byte(c.random.IntN(8))}, time.Now().UnixMilli()-c.random.Int64N(1000)
		r.Value = []byte(strings.Repeat(fmt.Sprintf("%08x", c.random.Uint32()), size/8))
		if c.random.IntN(4) == 0 {
			r.Headers = []brokertest.Header{{Key: "h", Value: r.Key}}
		}
	}
	return brokertest.NewBatch(records...)
}

func (c *cacheTest) produce() {
	b := c.batch(1+c.random.IntN(12), 8<<c.random.IntN(12))
	copies := 1
	switch c.random.IntN(8) {
	case 0, 1:
		b.Compressed(int16(2 + c.random.IntN(2)))
	case 2:
		b.MaxTimestamp = -1
	case 3:
		id, epoch := c.conn.ProducerID()
		b, copies = b.Idempotent(id, epoch, 0), 2
	}
	for range copies {
		c.bases = append(c.bases, c.conn.MustProduce(c.topic, 0, b))
	}
}

// read describes each record of partition 0 from offset on.
func (c *cacheTest) read(version int16, offset int64, limit int32) (records []string) {
	for {
		p := c.conn.FetchParts(brokertest.FetchRequest(version, 0, c.topic, brokertest.FetchFrom{Offset: offset, BytesMax: limit}))[0]
		if len(p.RecordBatches) == 0 {
			return append(records, fmt.Sprint("end ", offset, p.ErrorCode, p.HighWatermark))
		}
		batches, err := brokertest.DecodeBatches(p.RecordBatches)
		if err != nil || len(batches) > 1 && len(p.RecordBatches) > int(limit) {
			c.Fatalf("offset %d: %d bytes for a limit of %d: %v", offset, len(p.RecordBatches), limit, err)
		}
		for _, b := range batches {
			for _, r := range b.Records {
				if r.Offset < offset { // a packed batch is never cut
					continue
				}
				records = append(records, fmt.Sprintln(r.Offset, r.Timestamp, r.Key, crc32.ChecksumIEEE(r.Value), r.Headers,
					b.LeaderEpoch, b.Attributes, b.ProducerID))
			}
			offset = b.BaseOffset + int64(b.LastOffsetDelta) + 1
		}
	}
}

// recent returns an offset in one of the last batches, mostly its first.
func (c *cacheTest) recent() int64 {
	return c.bases[max(len(c.bases)-1-c.random.IntN(6), 0)] + c.random.Int64N(5)/4
}

func (c *cacheTest) compare(after string) {
	offset, limit := c.recent(), int32(1000<<c.random.IntN(12))
	want := c.read(diskFetch, offset, 1<<20)
	c.shard().Tail() // waits for a compaction that is being published
	got := c.read(cachedFetch, offset, limit)
	if !slices.Equal(got, want) && slices.Equal(want, c.read(diskFetch, offset, 1<<20)) {
		c.Fatalf("after %s, from offset %d with a limit of %d:\ncache %v\ndisk %v", after, offset, limit, got, want)
	}
	if held := c.cache.Bytes.Load(); held > c.cache.Limit() {
		c.Fatalf("after %s the cache holds %d bytes", after, held)
	}
}

func (c *cacheTest) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *cacheTest) compact() {
	end := c.shard().State().LogEnd
	c.set("segment.ms", "1")
	time.Sleep(3 * time.Millisecond) // ages the segment
	c.produce()
	c.set("segment.ms", "3600000")
	c.set("cleanup.policy", "compact,delete")
	brokertest.Eventually(c, "compaction", func() bool { return c.shard().Cleaned() >= end })
	c.set("cleanup.policy", "delete")
}

func (c *cacheTest) move() {
	for _, dir := range c.paths {
		req := kmsg.NewPtrAlterReplicaLogDirsRequest()
		req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{
			Dir:    dir,
			Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0}}},
		}}
		c.conn.Request(req, 2)
		brokertest.Eventually(c, "the move", func() bool {
			dirs := c.conn.Request(kmsg.NewPtrDescribeLogDirsRequest(), 2).(*kmsg.DescribeLogDirsResponse).Dirs
			return slices.ContainsFunc(dirs, func(d kmsg.DescribeLogDirsResponseDir) bool {
				return d.Dir == dir && len(d.Topics) > 0 && slices.ContainsFunc(d.Topics[0].Partitions,
					func(p kmsg.DescribeLogDirsResponseDirTopicPartition) bool { return p.Partition == 0 && !p.IsFuture })
			}) && c.conn.ListOffset(c.topic, 0, -1).ErrorCode == 0
		})
	}
}

// history applies each kind of change once, in random order, between appends and comparisons.
func (c *cacheTest) history() {
	changes := []struct {
		name  string
		apply func()
	}{
		{"truncation", func() { c.must(c.shard().Truncate(max(c.recent(), c.shard().State().LogStart))) }},
		{"reset", func() { c.must(c.shard().Reset(c.recent())) }},
		{"DeleteRecords", func() { c.conn.Request(brokertest.DeleteRecordsRequest(c.topic, 0, c.recent()), 2) }},
		{"a new epoch", func() { c.shard().Lead(c.shard().State().LeaderEpoch+1, engine.Unreplicated) }},
		{"deletion", func() { c.conn.Request(brokertest.DeleteTopicsRequest("t"), 5); c.create(); c.produce() }},
		{"a new codec", func() { c.set("compression.type", "snappy", "lz4") }},
		{"no codec", func() { c.set("compression.type", "uncompressed") }},
		{"a timestamp type", func() { c.set("message.timestamp.type", "LogAppendTime", "CreateTime") }},
		{"the producer's codec", func() { c.set("compression.type", "producer") }},
		{"a sweep", func() { c.cache.Sweep(); c.produce(); c.cache.Sweep() }},
		{"compaction", c.compact},
		{"a move", c.move},
	}
	traffic := func(after string) {
		for range 8 {
			c.produce()
			for range c.random.IntN(4) {
				c.compare(after)
			}
		}
	}
	traffic("the start")
	for _, i := range c.random.Perm(len(changes)) {
		changes[i].apply()
		c.compare(changes[i].name)
		traffic(changes[i].name)
	}
}

// MILLRACE_TEST_CACHE_SEEDS sets the number of histories; the name of each is its seed.
func TestCachedFetchEqualsDiskFetch(t *testing.T) {
	for seed := range brokertest.Number(t, "MILLRACE_TEST_CACHE_SEEDS", 3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := newCacheTest(t, seed, []int{64 << 20, 1 << 20, 100_000}[seed%3])
			c.history()
			if c.cache.Consumers.HitBytes.Load() == 0 {
				t.Error("nothing came from the cache")
			}
		})
	}
}

func TestCacheIsFilledOnlyWhileAConsumerKeepsUp(t *testing.T) {
	c := newCacheTest(t, 1, 1<<20)
	produce := func() int64 { return c.conn.MustProduce(c.topic, 0, c.batch(10, 10_000)) }
	empty := func(when string) {
		if held := c.cache.Bytes.Load(); held != 0 {
			t.Fatalf("%d bytes are cached %s", held, when)
		}
	}
	keepUp := func() {
		c.read(cachedFetch, 0, 1<<20)
		misses := c.cache.Consumers.MissBytes.Load()
		c.read(cachedFetch, produce(), 1<<20)
		if c.cache.Consumers.MissBytes.Load() != misses {
			t.Fatal("a consumer at the end read the segment")
		}
	}
	produce()
	empty("without a consumer")
	keepUp()
	for range 10 {
		produce()
	}
	if c.shard().ConsumerCache().Wanted() {
		t.Fatal("the producer still fills the cache for a consumer that fell behind")
	}
	keepUp()
	c.cache.Sweep()
	c.cache.Sweep()
	empty("when idle")
	keepUp()
	c.set("compression.type", "snappy")
	if codec := c.conn.Batches(c.topic, 0, c.shard().State().LogEnd-10)[0].Codec; codec != 2 {
		t.Errorf("codec %d after a change of compression.type", codec)
	}
}

func TestPackedBatchIsCachedAsItIsStored(t *testing.T) {
	c := newCacheTest(t, 1, 1<<20)
	c.produce()
	c.read(cachedFetch, 0, 1<<20)
	offset := c.conn.MustProduce(c.topic, 0, c.batch(10, 1000).Compressed(3))
	fetch := func(version int16) []byte {
		return c.conn.FetchParts(brokertest.FetchRequest(version, 0, c.topic,
			brokertest.FetchFrom{Offset: offset, BytesMax: 1 << 20}))[0].RecordBatches
	}
	got, want := fetch(cachedFetch), fetch(diskFetch)
	if hits := c.cache.Consumers.HitBytes.Load(); hits != int64(len(want)) || !slices.Equal(got, want) {
		t.Errorf("%d bytes from the cache:\n%x\nstored:\n%x", hits, got, want)
	}
}

func TestLargeReplyIsWholeAcrossPieces(t *testing.T) {
	c := newCacheTest(t, 1, 4<<20)
	var want []brokertest.Record
	for _, b := range []*brokertest.Batch{c.batch(1500, 1000), c.batch(1, 2500_000), c.batch(1, 8), c.batch(12, 100_000)} {
		c.conn.MustProduce(c.topic, 0, b)
		c.conn.MustProduce(c.topic, 1, b)
		want = append(want, b.Records...)
	}
	for range 2 {
		c.read(cachedFetch, 0, 8<<20) // replies grow with what a connection has read
	}
	req := brokertest.FetchRequest(cachedFetch, 0, c.topic, brokertest.FetchFrom{BytesMax: 8 << 20},
		brokertest.FetchFrom{Partition: 1, BytesMax: 8 << 20})
	for _, p := range c.conn.FetchParts(req) {
		batches, err := brokertest.DecodeBatches(p.RecordBatches)
		c.must(err)
		var got []brokertest.Record
		for _, b := range batches {
			got = append(got, b.Records...)
		}
		if !slices.EqualFunc(got, want, func(a, b brokertest.Record) bool { return string(a.Value) == string(b.Value) }) {
			t.Errorf("partition %d: %d records differ from the %d produced", p.Partition, len(got), len(want))
		}
	}
}
