package backup

import (
	"context"
	"encoding/binary"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"millrace/bench/wire"
	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/objstore"
	"millrace/objstore/objstoretest"
	"millrace/perf/proc"
	bt "millrace/test/brokertest"
)

const batchRecords = 500

var background = context.Background()

// logBatch is a producer's batch, and its size had the producer used zstd.
type logBatch struct {
	plain     []byte
	zstdBytes int
}

// logBatches returns 8 MB of JSON log lines, which is more than any window of compression here.
func logBatches() (all []logBatch) {
	random, now := rand.New(rand.NewPCG(1, 2)), time.Now().Add(-time.Hour)
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	for range 64 {
		var records []bt.Record
		for range batchRecords {
			now = now.Add(time.Duration(random.IntN(2000)) * time.Microsecond)
			records = append(records, bt.Record{Timestamp: now.UnixMilli(), Value: fmt.Appendf(nil,
				`{"time":%q,"level":%q,"service":%q,"host":"web-%02d","method":%q,"path":"/api/v2/%s/%d",`+
					`"status":%s,"duration_ms":%d,"trace_id":"%016x","message":%q}`,
				now.UTC().Format("2006-01-02T15:04:05.000Z"), pick("info", "info", "info", "warn"),
				pick("checkout", "catalog", "search", "accounts"), random.IntN(40),
				pick("GET", "GET", "POST"), pick("orders", "items", "carts", "users"),
				random.IntN(100_000), pick("200", "200", "200", "304", "404", "500"),
				random.IntN(400), random.Uint64(), pick("request completed", "served from the cache", "upstream timed out, retrying"))})
		}
		all = append(all, logBatch{bt.NewBatch(records...).Encode(), len(bt.NewBatch(records...).Compressed(bt.Zstd).Encode())})
	}
	return all
}

func (b *bench) send(c *bt.Conn, topic bt.Topic, batch []byte) {
	if code := c.Produce(topic, 0, batch).ErrorCode; code != 0 {
		b.Fatalf("produce: error %d", code)
	}
}

// fill produces to partition 0, and returns how many bytes that would have been with zstd.
func (b *bench) fill(n *bt.Node, topic bt.Topic, batches int) (zstdBytes int) {
	c := bt.Dial(b, n.Addr)
	for i := range batches {
		batch := b.lines[i%len(b.lines)]
		b.send(c, topic, batch.plain)
		zstdBytes += batch.zstdBytes
	}
	return zstdBytes
}

// reader returns a connection that reuses its buffer. A brokertest connection re-encodes each reply, which costs more than the
// broker's work.
func (b *bench) reader(n *bt.Node) *wire.Conn {
	c, err := wire.Dial(b.Context(), n.Addr)
	b.must(err)
	return c
}

// fetch does one Fetch, and returns the next offset and the size of the reply. It decodes no record.
func (b *bench) fetch(c *wire.Conn, topic bt.Topic, offset int64, bytesMax int32) (next int64, bytes int) {
	reply, err := wire.Call[*kmsg.FetchResponse](c, bt.FetchRequest(12, 500, topic, bt.FetchFrom{Offset: offset, BytesMax: bytesMax}))
	b.must(err)
	part := reply.Topics[0].Partitions[0]
	if part.ErrorCode != 0 {
		b.Fatalf("fetch at %d: error %d", offset, part.ErrorCode)
	}
	for rest := part.RecordBatches; len(rest) > 27; rest = rest[min(len(rest), 12+int(binary.BigEndian.Uint32(rest[8:]))):] {
		offset = int64(binary.BigEndian.Uint64(rest)) + int64(binary.BigEndian.Uint32(rest[23:])) + 1
	}
	return offset, len(part.RecordBatches)
}

func (b *bench) end() int64 { return int64(b.batches) * batchRecords }

// readRate reads a full topic, and returns MB/s.
func (b *bench) readRate(n *bt.Node, topic bt.Topic) float64 {
	b.awaitOffset(bt.Dial(b, n.Addr), topic, latest, b.end())
	c := b.reader(n)
	return b.rate(func() {
		for offset := int64(0); offset < b.end(); {
			offset, _ = b.fetch(c, topic, offset, 4<<20)
		}
	})
}

// rate times work and returns the throughput, counting the bytes of a full topic in whatever form work handles them.
func (b *bench) rate(work func()) float64 {
	return float64(b.batches*len(b.lines[0].plain)) / 1e6 / seconds(work)
}

func seconds(work func()) float64 {
	began := time.Now()
	work()
	return time.Since(began).Seconds()
}

// cpu returns the CPU seconds that a process uses while work runs.
func (b *bench) cpu(pid int, work func()) float64 {
	before, err := proc.CPUTime(pid)
	b.must(err)
	work()
	after, err := proc.CPUTime(pid)
	b.must(err)
	return (after - before).Seconds()
}

// p99 repeats step at the given pace while more returns true, and returns the 99th-percentile latency in milliseconds.
func p99(pace time.Duration, more func() bool, step func()) float64 {
	var took []float64
	for tick := time.Tick(pace); more(); <-tick {
		took = append(took, 1000*seconds(step))
	}
	slices.Sort(took)
	return took[len(took)*99/100]
}

// Special timestamps of ListOffsets.
const latest, localStart, firstPending = -1, -4, -6

func (b *bench) awaitOffset(c *bt.Conn, topic bt.Topic, which, atLeast int64) {
	deadline := time.Now().Add(30 * time.Minute)
	for ; c.ListOffsetV(11, topic, 0, which).Offset < atLeast; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			b.Fatalf("offset %d does not reach %d", which, atLeast)
		}
	}
}

// evicting returns the configs of a topic that keeps the given percentage of a full topic on the local disk.
func (b *bench) evicting(percent int, more ...string) map[string]string {
	full := b.batches * len(b.lines[0].plain)
	return tiered(append(more, fmt.Sprint("local.retention.bytes=", max(full*percent/100, 1)),
		fmt.Sprint("segment.bytes=", max(full/100, 1<<20)))...)
}

// dropPages takes a broker's files out of the page cache.
func (b *bench) dropPages(n *bt.Node) {
	b.must(filepath.WalkDir(n.DataDir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	}))
}

// object is one of a partition's objects, with its chunks.
type object struct {
	name   string
	size   int64
	chunks []tierformat.Chunk
}

func (b *bench) objects(bucket *objstoretest.Bucket, topic bt.Topic) (all []object) {
	shard := model.ShardID{Topic: topic.ID}
	for _, o := range bucket.Objects(b, tierformat.Prefix(shard)) {
		_, name, _ := strings.Cut(o.Name, "/")
		id, _ := tierformat.ParseName(shard, name)
		tail := make([]byte, 1<<20)
		n, err := bucket.Store.GetRange(background, o.Name, objstore.Tail, tail)
		b.must(err)
		size, err := tierformat.FooterSize(tail[:n], o.Size)
		b.must(err)
		footer, err := tierformat.ParseFooter(tail[n-int(size):n], shard, tierformat.Ref{ID: id, Size: o.Size, FooterSize: size})
		b.must(err)
		all = append(all, object{o.Name, o.Size, footer.Chunks})
	}
	return all
}
