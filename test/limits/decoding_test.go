package limits

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

// decodingPath is a row of the table: one way in which the broker decompresses batches or decodes chunks.
type decodingPath struct {
	name string
	from []history
	run  func(*decodingRun)
	// knownFailure, if set, says where the row may pass the limit or starve its bystander.
	knownFailure func(*decodingRun) bool
}

// The memory that fetches decode with is bounded by the number of workers, and so grows with the CPUs.
func ofLargeBatches(r *decodingRun) bool { return r.megabytes > 1 }

// For each of its chunks, a replay waits for a turn of every consumer whose large chunk does not fit into the cache.
func ofLargeChunks(r *decodingRun) bool { return r.megabytes > 1 && r.from == unpackedBy11 }

func decodingPaths() []decodingPath {
	local := []history{packedAtRest, unpackedBy11}
	everywhere := []history{packedAtRest, unpackedBy11, uploaded, uploadedBy11}
	return []decodingPath{
		{name: "produce", from: []history{nothing}, run: func(r *decodingRun) { r.produce() }},
		{name: "produce uncompressed", from: []history{nothing}, run: func(r *decodingRun) { r.alter(uncompressed).produce() }},
		{name: "produce to gzip", from: []history{nothing}, run: func(r *decodingRun) { r.alter("compression.type=gzip").produce() }},
		{name: "produce v2", from: []history{nothing}, run: (*decodingRun).produceMessageSets},
		{name: "mirror", from: []history{nothing}, run: (*decodingRun).mirror},

		{name: "compression at rest", from: []history{young, youngUncompressed}, run: (*decodingRun).compressAtRest},
		{name: "upload on arrival", from: []history{nothing}, run: func(r *decodingRun) { r.alter(tiered, unpacksUploads).produce().upload() }},
		{name: "upload", from: []history{young, youngUncompressed, unpackedBy11}, run: func(r *decodingRun) { r.alter(unpacksUploads).upload() }},
		{name: "compaction", from: []history{young, packedAtRest, unpackedBy11}, run: (*decodingRun).compact},

		{name: "fetch", from: everywhere, run: func(r *decodingRun) { r.fetch(12) }},
		{name: "fetch v4", from: local, run: func(r *decodingRun) { r.fetch(4) }, knownFailure: ofLargeBatches},
		{name: "fetch v3", from: local, run: func(r *decodingRun) { r.fetch(3) }, knownFailure: ofLargeBatches},
		{name: "fetch uncompressed", from: local, run: func(r *decodingRun) { r.alter(uncompressed).fetch(12) },
			knownFailure: ofLargeBatches},
		{name: "fetch recompressed", from: local, run: (*decodingRun).fetchRecompressed, knownFailure: ofLargeBatches},
		{name: "fetch beside a replay", from: local, run: (*decodingRun).replayBeside, knownFailure: ofLargeChunks},
		{name: "share fetch", from: local, run: (*decodingRun).shareFetch},
		{name: "dead letters", from: local, run: (*decodingRun).deadLetters},
		{name: "MQTT", from: []history{nothing}, run: (*decodingRun).subscribe},
		{name: "records of the page", from: everywhere, run: func(r *decodingRun) { r.page("records?partition=%d&offset=700") }},
		{name: "search of the page", from: local, run: func(r *decodingRun) { r.page("topic/records?partitions=%d&search=order-500&order=oldest") }},
		{name: "lookup by time", from: everywhere, run: (*decodingRun).lookUpTimes},

		{name: "scrub", from: local, run: (*decodingRun).scrub},
		{name: "start without an index", from: local, run: (*decodingRun).rebuildIndex},
		{name: "eviction without receipts", from: []history{inBothForms}, run: (*decodingRun).verifyObjects},
		{name: "repair", from: []history{inBothForms}, run: (*decodingRun).repair},
		{name: "comparison", from: []history{inBothForms}, run: (*decodingRun).compare},
		{name: "inspect", from: local, run: (*decodingRun).inspect},
	}
}

// The simulation sees neither CPU nor memory. This runs each path on a real broker that takes its host for a large one.
func TestL23DecodingStaysWithinTheMemoryLimit(t *testing.T) {
	released := os.Getenv("MILLRACE_TEST_RELEASED")
	if released == "" {
		t.Skip("runs in make test-memory")
	}

	var table []string
	for _, megabytes := range []int{1, 7, 30} {
		t.Run(fmt.Sprint(megabytes, "MB"), func(t *testing.T) {
			site := newDecodingSite(t, megabytes, released)
			for _, path := range decodingPaths() {
				for _, from := range path.from {
					t.Run(path.name+"/"+string(from), func(t *testing.T) {
						r := site.open(t, from)
						r.known = path.knownFailure != nil && path.knownFailure(r)
						defer func() {
							r.finish()
							table = append(table, fmt.Sprintf("%-26s %-20s %2d MB %5d MiB  %s", path.name, from, megabytes, r.peak>>20, r.remark))
							t.Log(table[len(table)-1])
						}()
						path.run(r)
					})
				}
			}
		})
	}
	slices.Sort(table)
	t.Logf("the most memory of the broker and its workers:\n%s", strings.Join(table, "\n"))
}

// each runs a client for each partition, all at once.
func (r *decodingRun) each(client func(partition int32)) {
	var all sync.WaitGroup
	for p := range int32(decodingPartitions) {
		all.Go(func() { client(p) })
	}
	all.Wait()
	if r.Failed() {
		r.FailNow()
	}
}

func (r *decodingRun) produce() *decodingRun { return r.send(9, r.batch, bt.ErrNone) }

func (r *decodingRun) send(version int16, batch []byte, want int16) *decodingRun {
	r.each(func(p int32) {
		answer := r.dial().ProduceParts(version, -1, r.topic, bt.Part{Partition: p, Records: batch})[0]
		bt.Want(r.T, "error code", answer.ErrorCode, want)
	})
	return r
}

func (r *decodingRun) produceMessageSets() {
	var messages []bt.Message
	for i, record := range r.records {
		messages = append(messages, bt.Message{Magic: 1, Offset: int64(i), Timestamp: record.Timestamp, Key: record.Key, Value: record.Value})
	}
	set := bt.MessageSet(bt.Wrapped(bt.Gzip, messages...))

	want := int16(bt.ErrNone)
	if r.megabytes == 30 { // Messages may expand to a quarter of queued.max.request.bytes.
		want = bt.ErrMessageTooLarge
		r.remark = "refused as too large"
	}
	r.send(2, set, want)
}

func (r *decodingRun) mirror() {
	source := bt.Start(r, nil)
	topic, c := source.CreateTopic(r, "copied", decodingPartitions, decodingConfigs()), bt.Dial(r, source.Addr)
	for p := range int32(decodingPartitions) {
		bt.RequireCode(r.T, "produce", c.Produce(topic, p, r.batch).ErrorCode, bt.ErrNone)
	}

	r.command("mirror", "start", source.Addr, "--admin", r.node.AdminAddr)
	r.topic = topic
	r.awaitOffsets("all is copied", latest, func(int32) int64 { return r.end() })
}

func (r *decodingRun) compressAtRest() {
	large := len(r.batch)
	if r.from == youngUncompressed {
		large = len(r.records) * orderBytes
	}
	r.compress(decodingPartitions * (leadingRecords*orderBytes + large))
}

// compress waits until the topic, which has a little more than so many bytes, is compressed at rest.
func (r *decodingRun) compress(bytes int) {
	const read = "engine_compression_read_bytes_total"
	before := r.metric(read)
	r.alter(bt.CompressAfter + "=0")
	r.awaitMetric(read, before+float64(bytes))
	r.await("nothing waits", func() bool { return r.metric("engine_compression_waiting_bytes") == 0 })
}

func (r *decodingRun) upload() *decodingRun {
	r.alter(tiered)
	c := r.dial()
	r.awaitOffsets("all is uploaded", earliestPending, func(p int32) int64 { return c.LogEnd(r.topic, p) })
	return r
}

func (r *decodingRun) evict() {
	r.alter("local.retention.bytes=0")
	r.awaitOffsets("all is evicted", earliestLocal, func(int32) int64 { return r.end() })
}

// compact removes a record of each large batch.
func (r *decodingRun) compact() {
	r.send(9, bt.NewBatch(r.records[len(r.records)-1]).Encode(), bt.ErrNone)
	r.alter("cleanup.policy=compact", "min.cleanable.dirty.ratio=0", "segment.ms=100", "max.compaction.lag.ms=100")
	r.awaitMetric("engine_cleaned_records_total", decodingPartitions)
}

// fetchFrom returns the offset after the whole batches or messages of one response of 1 MiB, and their size. It decodes none.
func (r *decodingRun) fetchFrom(c *bt.Conn, version int16, topic bt.Topic, partition int32, offset int64) (next int64, bytes int) {
	part := c.FetchParts(bt.FetchRequest(version, 500, topic, bt.FetchFrom{Partition: partition, Offset: offset, BytesMax: 1 << 20}))[0]
	bt.RequireCode(r.T, "fetch", part.ErrorCode, bt.ErrNone)

	const lengthAt, magicAt, lastDeltaAt = 8, 16, 23
	be := binary.BigEndian
	for b := part.RecordBatches; len(b) > lastDeltaAt+4; {
		size := lengthAt + 4 + int(be.Uint32(b[lengthAt:]))
		if size > len(b) {
			break
		}
		offset = int64(be.Uint64(b)) + 1
		if b[magicAt] == 2 {
			offset += int64(be.Uint32(b[lastDeltaAt:]))
		}
		b = b[size:]
	}
	return offset, len(part.RecordBatches)
}

// fetch reads the first records of each large batch, several times.
func (r *decodingRun) fetch(version int16) {
	r.each(func(p int32) {
		c := r.dial()
		for range 2 {
			r.await("records arrive", func() bool {
				next, _ := r.fetchFrom(c, version, r.topic, p, r.first)
				return next > r.first
			})
		}
	})
}

func (r *decodingRun) fetchRecompressed() {
	r.dial().SetQuota(r.T, "client-id", *r.dial().ClientID, "consumer_byte_rate", 1e12)
	r.alter("compression.type=lz4").fetch(9) // It lacks zstd, so packed batches change their codec too.
	bt.Want(r.T, "records were compressed again", r.metric("kafka_fetch_recoded_bytes_total") > 0, true)
}

// replayBeside replays a topic of ordinary batches while the consumers of the large ones begin again and again.
func (r *decodingRun) replayBeside() {
	const (
		// Alone, the replay takes less than a second.
		patience = 20 * time.Second
		// handling is how long a heavy consumer is busy with a response.
		handling = 50 * time.Millisecond
	)
	var ended atomic.Bool
	var all, begun sync.WaitGroup
	defer all.Wait()
	defer ended.Store(true)
	for p := range int32(decodingPartitions) {
		begun.Add(1)
		all.Go(func() {
			hasBegun := sync.OnceFunc(begun.Done)
			defer hasBegun()
			for c, at := r.dial(), r.first; !ended.Load(); time.Sleep(handling) {
				if at, _ = r.fetchFrom(c, 12, r.topic, p, at); at == r.end() {
					at = r.first
				}
				hasBegun()
			}
		})
	}
	begun.Wait()

	c, at, began := r.dial(), int64(0), time.Now()
	for at < ordinaryRecords && time.Since(began) < patience {
		at, _ = r.fetchFrom(c, 12, r.ordinary, 0, at)
	}
	r.remark = fmt.Sprintf("the other topic's replay gets %d of %d MB in %.1f s", at/1000, ordinaryRecords/1000, time.Since(began).Seconds())
	if at < ordinaryRecords {
		r.fail(r.remark)
	}
}

// queue returns a share group that begins at the large batches.
func (r *decodingRun) queue(configs ...string) string {
	group, member := r.node.NewQueue(r, r.topic, configs...)
	bt.RequireCode(r.T, "leave", member.Leave(), bt.ErrNone)
	for p := range int32(decodingPartitions) {
		bt.RequireCode(r.T, "start offset", member.AlterShareOffset(group, r.topic.Name, p, r.first), bt.ErrNone)
	}
	return group
}

// take acquires some records of each partition.
func (r *decodingRun) take(group, verdict string) {
	r.each(func(p int32) {
		c := r.node.NewShareConsumer(r, group, r.topic)
		c.Partitions = []int32{p}
		r.await("records are acquired", func() bool {
			c.Poll(bt.Limit(10), func(q *kmsg.ShareFetchRequest) { q.MaxWaitMillis = 500 })
			return len(c.Records) > 0
		})
		bt.Want(r.T, "acknowledgement", c.AckAll(verdict), "ok")
	})
}

func (r *decodingRun) shareFetch() { r.take(r.queue(), "a") }

func (r *decodingRun) deadLetters() {
	letters := r.node.CreateTopic(r, "dlq.large", 1, map[string]string{"errors.deadletterqueue.group.enable": "true"})
	r.take(r.queue("errors.deadletterqueue.topic.name="+letters.Name, "errors.deadletterqueue.copy.record.enable=true"), "j")
	c := r.dial()
	r.await("the letters are written", func() bool { return c.LogEnd(letters, 0) >= 10*decodingPartitions })
}

// subscribe has each subscriber get the last record of each batch: first as it arrives, and then from the backlog of its session.
func (r *decodingRun) subscribe() {
	r.restart(func() { r.node.Settings["millrace.mqtt.listeners"] = "127.0.0.1:0" })
	addr, name := r.node.MQTTAddr(r, "mqtt"), fmt.Sprintf("$kafka/%s/%s", r.topic.Name, r.records[len(r.records)-1].Key)
	connect := func(id int32) *bt.MQTT {
		c := bt.DialMQTT(r, addr, packet.V311)
		c.Send(bt.MQTTConnect(packet.Connect{Version: packet.V311, ClientID: fmt.Append(nil, "device", id)})).Expect("20*")
		return c
	}

	const subscribers = 4
	var clients [subscribers]*bt.MQTT
	for id := range int32(subscribers) {
		clients[id] = connect(id).Subscribe(name, 1)
		if id%2 == 1 {
			clients[id].Disconnect()
		}
	}
	r.produce()
	r.each(func(id int32) {
		if id >= subscribers {
			return
		}
		c := clients[id]
		if id%2 == 1 {
			c = connect(id)
		}
		for range decodingPartitions {
			c.Ack(packet.TypePuback, c.Expect(name+" *").ID)
		}
	})
}

// page asks the admin API for records of each partition. In the throng an answer may be a refusal, or end at its time limit.
func (r *decodingRun) page(format string) {
	finds := func(partition int32) bool {
		code, body := r.node.AskAdmin(r.T, "GET", "/api/"+fmt.Sprintf(format, partition)+"&topic="+r.topic.Name)
		return code == http.StatusOK && strings.Contains(body, `"order-500"`)
	}
	r.each(func(p int32) { finds(p) })
	r.await("a lone request finds its record", func() bool { return finds(0) })
}

func (r *decodingRun) lookUpTimes() {
	last := r.records[len(r.records)-1].Timestamp
	r.each(func(p int32) {
		c := r.dial()
		r.await("the offset is found", func() bool { return c.ListOffset(r.topic, p, last).Offset == r.end()-1 })
	})
}

func (r *decodingRun) scrub() {
	r.restart(func() { r.node.Settings["millrace.scrub.period.ms"] = "2000" })
	r.awaitMetric("scrub_bytes_total", float64(decodingPartitions*len(r.batch)/2))
}

func (r *decodingRun) rebuildIndex() {
	r.restart(func() { bt.Require(r.T, "remove", os.RemoveAll(filepath.Join(r.node.DataDir, "index")), nil) })
	r.awaitOffsets("the logs are whole", latest, func(int32) int64 { return r.end() })
}

func (r *decodingRun) verifyObjects() {
	r.restart(func() { bt.Require(r.T, "remove", os.Remove(filepath.Join(r.node.DataDir, "receipts.v1")), nil) })
	r.evict()
	bt.Want(r.T, "objects were read", r.metric("tier_read_bytes_total") > 0, true)
}

// repair damages each large chunk. The store has the batches packed.
func (r *decodingRun) repair() {
	r.restart(func() {
		segments, _ := filepath.Glob(fmt.Sprintf("%s/%x-*/*.msg", r.node.DataDir, r.topic.ID))
		for _, path := range segments {
			data, err := os.ReadFile(path)
			bt.Require(r.T, "read", err, nil)
			if filepath.Base(path) == filepath.Base(segments[0]) { // The other is the empty active one.
				data[len(data)*3/4] ^= 1
				bt.Require(r.T, "write", os.WriteFile(path, data, 0o600), nil)
			}
		}
	})
	r.fetch(12)
	r.awaitMetric("damage_mended_total", decodingPartitions)
	r.command("inspect", "--data-dir", r.node.DataDir)
}

// compare has the leader find out that its unpacked chunks have the same records as the store's packed ones.
func (r *decodingRun) compare() {
	r.alter("cleanup.policy=compact", "min.cleanable.dirty.ratio=0")
	r.awaitMetric("tier_read_bytes_total", float64(decodingPartitions*len(r.batch)))
}

func (r *decodingRun) inspect() {
	r.node.Stop(r)
	out := r.command("inspect", "--data-dir", r.node.DataDir, "--topic", r.topic.Name)
	if want := fmt.Sprint(decodingPartitions*r.end(), " records"); !strings.Contains(out, want) {
		r.Errorf("the output lacks %q:\n%s", want, out)
	}
}

// command runs the program, whose memory counts too.
func (r *decodingRun) command(args ...string) string {
	binary, err := bt.Binary()
	bt.Require(r.T, "build", err, nil)
	var out strings.Builder
	cmd := exec.Command(binary, args...)
	cmd.Env = append(os.Environ(), decodingCPUs)
	cmd.Stdout, cmd.Stderr = &out, &out
	bt.Require(r.T, "start", cmd.Start(), nil)
	r.commandPid.Store(int64(cmd.Process.Pid))
	if err := cmd.Wait(); err != nil {
		r.Fatalf("%v: %v\n%s", args, err, &out)
	}
	return out.String()
}
