package backup

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/tierformat"
	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// prompt holds settings under which a topic's last records are soon uploaded and evicted. Under load, objects are cut by size.
var prompt = []string{"millrace.tier.upload.interval.ms=500", "log.retention.check.interval.ms=200"}

// untiered compares produce and fetch on ordinary topics with a build from before tiered storage.
func (b *bench) untiered() {
	run := func(binary string, settings ...string) (spent float64) {
		n := b.alone(binary, settings...)
		defer n.Wipe(b)
		for range 4 {
			topic := n.NewTopic(b, 1, nil)
			spent += b.cpu(n.Pid, func() {
				b.fill(n, topic, b.batches)
				b.readRate(n, topic)
			})
			n.Request(b, bt.DeleteTopicsRequest(topic.Name), 5)
		}
		return spent
	}
	b.pair(figure{name: "CPU of untiered topics", baseline: "the build before", unit: "s", target: "<= 1.01"},
		func() float64 { return run("", b.bucket(false).Settings()...) }, func() float64 { return run(os.Getenv("MILLRACE_TEST_BASE")) })
}

// produceLatency sends a batch every 4 ms, which is 30 MB/s.
func (b *bench) produceLatency() {
	run := func(configs map[string]string, outage bool) float64 {
		bucket := b.bucket(outage)
		n := b.alone("", bucket.Settings(prompt...)...)
		defer n.Wipe(b)
		c, topic, sent := bt.Dial(b, n.Addr), n.NewTopic(b, 1, configs), 0
		b.fill(n, topic, 10)
		if configs != nil {
			b.awaitOffset(c, topic, firstPending, 10*batchRecords)
		}
		if outage {
			bucket.SetFault(objstoretest.Down())
		}
		return p99(4*time.Millisecond, func() bool { return sent < min(b.batches/2, 5000) }, func() {
			b.send(c, topic, b.lines[sent%len(b.lines)].plain)
			sent++
		})
	}
	upload, off, outage := run(tiered(), false), run(nil, false), run(tiered(), true)
	b.add(figure{name: "produce p99 during uploads", baseline: "tiering off", unit: "ms", target: "<= 1.3"}, upload, off)
	b.add(figure{name: "produce p99 during an outage", baseline: "tiering off", unit: "ms", target: "<= 1.3"}, outage, off)
}

// transfer uploads a full topic and reads it back.
func (b *bench) transfer() {
	bucket := b.bucket(true)
	proxy := bucket.Endpoint
	bucket.Endpoint = objstoretest.RealS3()
	n := b.alone("", bucket.Settings(prompt...)...)
	c, topic := bt.Dial(b, n.Addr), n.NewTopic(b, 1, nil)
	zstdBytes := b.fill(n, topic, b.batches)
	alter := func(name, value string) {
		if code := c.AlterTopic(topic.Name, bt.Change(name, 0, &value)); code != 0 {
			b.Fatalf("%s: error %d", name, code)
		}
	}
	uploadCPU := b.cpu(n.Pid, func() {
		alter("remote.storage.enable", "true")
		for time.Sleep(100 * time.Millisecond); c.ListOffsetV(11, topic, 0, firstPending).Offset < b.end(); {
			time.Sleep(100 * time.Millisecond) // rarely, since asking costs the broker CPU too
		}
	})
	alter("local.retention.ms", "1")
	b.awaitOffset(c, topic, localStart, b.end())
	objects, stored := b.objects(bucket, topic), int64(0)
	for _, o := range objects {
		stored += o.size
	}
	b.add(figure{
		name:     "bytes in the bucket",
		baseline: fmt.Sprint("zstd batches of ", batchRecords),
		unit:     "MB",
		target:   "<= 1.05",
	}, float64(stored)/1e6, float64(zstdBytes)/1e6)
	b.add(figure{
		name:     "CPU of the upload",
		baseline: "zstd and PUT alone",
		unit:     "s",
		target:   "<= 1.3",
	}, uploadCPU, b.bareUploadCPU(bucket.Store, objects))

	read := func(endpoint string, faults ...objstore.Interceptor) float64 {
		n.Stop(b) // for an empty cache
		n.Settings["millrace.tier.endpoint"] = endpoint
		n.Restart(b)
		bucket.SetFault(faults...)
		return b.readRate(n, topic)
	}
	b.bareRead(bucket.Store, objects) // the server's caches are warm for all
	b.pair(figure{name: "remote read", baseline: "range GETs and zstd alone", unit: "MB/s", target: ">= 0.6"},
		func() float64 { return read(bucket.Endpoint) }, func() float64 { return b.rate(func() { b.bareRead(bucket.Store, objects) }) })
	b.pair(figure{name: "remote read, 50 ms a request", baseline: "no delay", unit: "MB/s", target: ">= 0.7"},
		func() float64 { return read(proxy, objstoretest.Delay(50*time.Millisecond)) }, func() float64 { return read(proxy) })
}

// getChunks reads adjacent chunks by one request, and visits their appends.
func (b *bench) getChunks(store objstore.Store, name string, chunks []tierformat.Chunk, d *zstd.Decoder, visit func(appends []byte)) {
	first, last := chunks[0], chunks[len(chunks)-1]
	data, appends := make([]byte, last.Position+last.Size-first.Position), make([]byte, 0, 2*tierformat.ChunkBytes)
	_, err := store.GetRange(background, name, first.Position, data)
	b.must(err)
	for _, c := range chunks {
		appends, err = d.DecodeAll(data[c.Position-first.Position:][:c.Size], appends[:0])
		b.must(err)
		visit(appends)
	}
}

// bareRead gets and decompresses everything, by four goroutines in ranges of 16 chunks.
func (b *bench) bareRead(store objstore.Store, objects []object) {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(0))
	b.must(err)
	defer d.Close()
	var readers sync.WaitGroup
	slots := make(chan struct{}, 4)
	for _, o := range objects {
		for chunks := range slices.Chunk(o.chunks, 16) {
			slots <- struct{}{}
			readers.Go(func() {
				defer func() { <-slots }()
				b.getChunks(store, o.name, chunks, d, func([]byte) {})
			})
		}
	}
	readers.Wait()
}

// bareUploadCPU compresses and puts the same chunks in this process.
func (b *bench) bareUploadCPU(store objstore.Store, objects []object) (spent float64) {
	d, err := zstd.NewReader(nil)
	b.must(err)
	defer d.Close()
	e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false))
	b.must(err)
	for i, o := range objects {
		var chunks [][]byte
		b.getChunks(store, o.name, o.chunks, d, func(appends []byte) { chunks = append(chunks, slices.Clone(appends)) })
		body := make([]byte, 0, 2*o.size)
		spent += b.cpu(os.Getpid(), func() {
			for _, appends := range chunks {
				body = e.EncodeAll(appends, body)
			}
			b.must(objstore.PutBytes(background, store, fmt.Sprint("bare/", i), body))
		})
	}
	return spent
}

// tail times a small record from its producer to a waiting consumer, while 100 readers each read their hundredth of a full topic
// at up to 1 MiB a second.
func (b *bench) tail() {
	const readers = 100
	run := func(configs map[string]string) float64 {
		n := b.alone("", b.bucket(false).Settings(prompt...)...)
		defer n.Wipe(b)
		old, live := n.NewTopic(b, 1, configs), n.NewTopic(b, 1, nil)
		b.fill(n, old, b.batches)
		if configs != nil {
			b.awaitOffset(bt.Dial(b, n.Addr), old, localStart, b.end())
		}
		n.Stop(b)
		b.dropPages(n)
		n.Restart(b)
		producer, consumer, record := bt.Dial(b, n.Addr), bt.Dial(b, n.Addr), bt.BatchOf("live").Encode()
		b.awaitOffset(consumer, old, latest, b.end())
		var done atomic.Int32
		for i := range int64(readers) {
			c := b.reader(n)
			go func() {
				defer done.Add(1)
				time.Sleep(time.Duration(i) * time.Second / readers)
				for offset, end, tick := b.end()*i/readers, b.end()*(i+1)/readers, time.Tick(time.Second); offset < end; {
					var bytes int
					offset, bytes = b.fetch(c, old, offset, 1<<20)
					if bytes > 0 && offset < end {
						<-tick
					}
				}
			}()
		}
		var offset int64
		return p99(2*time.Millisecond, func() bool { return done.Load() < readers }, func() {
			poll := bt.FetchRequest(12, 10_000, live, bt.FetchFrom{Offset: offset})
			correlation := consumer.Send(poll, 12)
			b.send(producer, live, record)
			consumer.Receive(poll, correlation)
			offset++
		})
	}
	b.pair(figure{name: "tail p99 beside 100 remote readers", baseline: "100 cold local ones", unit: "ms", target: "<= 1.5"},
		func() float64 { return run(tiered("local.retention.ms=1")) }, func() float64 { return run(nil) })
}

func (b *bench) addReplica() {
	c := bt.StartCluster(b, 2, b.bucket(false).Settings(prompt...)...)
	n := c.Node(1)
	run := func(configs map[string]string) float64 {
		topic := c.NewTopic(b, configs, []int32{1})
		b.fill(n, topic, b.batches)
		if configs != nil {
			b.awaitOffset(bt.Dial(b, n.Addr), topic, firstPending, b.end())
			b.awaitOffset(bt.Dial(b, n.Addr), topic, localStart, b.end()*87/100)
		}
		conn := bt.Dial(b, n.Addr)
		defer conn.Request(bt.DeleteTopicsRequest(topic.Name), 5)
		return seconds(func() {
			conn.Request(&kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 60_000,
				Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: topic.Name,
					Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1, 2}}}}}}, 0)
			bt.Eventually(b, "the new replica is in sync", func() bool {
				return len(conn.Request(bt.MetadataRequest(topic.Name), 12).(*kmsg.MetadataResponse).Topics[0].Partitions[0].ISR) == 2
			})
		})
	}
	b.pair(figure{name: "adding a replica, 90 % evicted", baseline: "untiered", unit: "s", target: "<= 0.2"},
		func() float64 { return run(b.evicting(10)) }, func() float64 { return run(nil) })
}

func (b *bench) restore() {
	run := func(batches int) float64 {
		bucket, dir := b.bucket(false), b.TempDir()
		n := b.alone("", bucket.Settings(prompt...)...)
		topic := n.NewTopic(b, 1, b.evicting(10))
		b.fill(n, topic, batches)
		b.awaitOffset(bt.Dial(b, n.Addr), topic, firstPending, int64(batches)*batchRecords)
		n.Stop(b)
		n.Wipe(b)
		var restored *bt.Broker
		defer func() { restored.End() }()
		return seconds(func() {
			want(b, millrace(b, withStore(bucket, dir, "cluster", "restore", "--dry-run=false")...), "exit 0")
			restored = launch(b, dir, bucket.SettingsMap())
			c := bt.Dial(b, restored.Addr)
			bt.Eventually(b, "the first record", func() bool { return len(c.Fetch(topic, 0, 0).RecordBatches) > 0 })
		})
	}
	b.pair(figure{name: "restore until the first fetch", baseline: "a hundredth of the data", unit: "s", target: "<= 1.5"},
		func() float64 { return run(b.batches) }, func() float64 { return run(b.batches / 100) })
}
