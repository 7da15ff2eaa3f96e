package limits

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/perf/proc"
	bt "millrace/test/brokertest"
)

// A bomb is a small request that expands into a large amount of memory or work. It may cost the broker at most bombSlack of
// memory beyond the bytes sent and the memory that the settings allow for requests.
const bombSlack = 16 << 20

// memoryWatch samples the anonymous memory of a broker and keeps the peak.
type memoryWatch struct {
	t    *testing.T
	b    *bt.Broker
	base int64
	peak int64
	end  chan struct{}
	done sync.WaitGroup
}

// watchMemory begins a watch; a test calls grown to end it.
func watchMemory(t *testing.T, b *bt.Broker) *memoryWatch {
	t.Helper()
	w := &memoryWatch{t: t, b: b, base: b.ResidentBytes(t), end: make(chan struct{})}
	w.done.Go(func() {
		tick := time.NewTicker(2 * time.Millisecond)
		defer tick.Stop()
		for b.Alive() {
			w.peak = max(w.peak, b.ResidentBytes(t))
			select {
			case <-w.end:
				return
			case <-tick.C:
			}
		}
	})
	return w
}

// grown ends the watch and fails the test when memory grew by more than allowed.
func (w *memoryWatch) grown(what string, allowed int64) {
	w.t.Helper()
	close(w.end)
	w.done.Wait()
	grown := w.peak - w.base
	w.t.Logf("%s: memory grew by %.1f MiB (from %.1f), %.1f allowed",
		what, float64(grown)/(1<<20), float64(w.base)/(1<<20), float64(allowed)/(1<<20))
	if grown > allowed {
		w.t.Errorf("%s: memory grew by %d bytes, more than %d", what, grown, allowed)
	}
}

// answerOrClose waits for the response to a request or for the connection to close. If neither happens, the test fails.
func answerOrClose(t *testing.T, c *bt.Conn, what string) (reply []byte) {
	t.Helper()
	body, err := c.ReadFrame(bt.Patience)
	if err != nil && !errors.Is(err, bt.ErrClosed) {
		t.Errorf("%s: %v", what, err)
	}
	return body
}

func TestBombAnnouncedLengths(t *testing.T) {
	bt.Long(t)
	b := bt.Start(t, nil)
	bystander := bt.Dial(t, b.Addr)
	bystander.Alive()
	w := watchMemory(t, b)
	for i := range 100 {
		c := bt.Dial(t, b.Addr)
		c.SendFrame(append(binary.BigEndian.AppendUint32(nil, 100<<20), make([]byte, i%5)...))
	}
	bystander.Alive()
	w.grown("100 announced frames of 100 MiB", bombSlack)
}

// TestBombCounts overwrites every position that may hold a count or a length, in every request, with a huge value.
func TestBombCounts(t *testing.T) {
	bt.Long(t)
	b := bt.Start(t, nil)
	bystander := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 1, nil)
	versions := bystander.Versions()
	w := watchMemory(t, b)
	frames := 0
	send := func(key, version int16, at int, frame []byte) {
		frames++
		c := bt.Dial(t, b.Addr)
		c.SendFrame(bt.Sized(frame))
		c.NetConn.(*net.TCPConn).CloseWrite() // long polls are answered at once
		answerOrClose(t, c, fmt.Sprintf("key %d v%d, byte %d", key, version, at))
		c.NetConn.Close()
	}
	for _, key := range bt.Keys() {
		last := versions[key][1]
		for version := versions[key][0]; version <= last; version++ {
			if version < last && version%3 != 0 {
				continue
			}
			req := bt.Minimal(key, version, topic)
			frame := bt.FrameOf(req, version, 1, nil)
			for at := 14; at < len(frame); at++ {
				if !req.IsFlexible() && at+4 <= len(frame) {
					bad := append([]byte(nil), frame...)
					binary.BigEndian.PutUint32(bad[at:], math.MaxInt32-7)
					send(key, version, at, bad)
				}
				if req.IsFlexible() {
					bad := append([]byte(nil), frame[:at]...)
					bad = append(bad, 0xf0, 0xff, 0xff, 0xff, 0x07)
					send(key, version, at, append(bad, frame[at+1:]...))
				}
			}
		}
	}
	bystander.Alive()
	w.grown(fmt.Sprint(frames, " frames with a huge count"), bombSlack)
}

// countBombs returns batches that announce more than they hold, in every codec.
func countBombs() map[string][]byte {
	bombs := map[string][]byte{}
	f := func(what string, spoil func(*bt.Batch)) {
		for codec := bt.None; codec <= bt.Zstd; codec++ {
			batch := bt.BatchOf("v").Compressed(codec)
			spoil(batch)
			bombs[fmt.Sprintf("%s, codec %d", what, codec)] = batch.Encode()
		}
	}
	f("record count", func(b *bt.Batch) { b.Count, b.LastOffsetDelta = math.MaxInt32, math.MaxInt32-1 })
	f("record length", func(b *bt.Batch) { b.Plain = bt.Varints(math.MaxInt32, 0, 0) })
	f("record length of 64 bits", func(b *bt.Batch) { b.Plain = bt.Varints(math.MaxInt64, 0, 0) })
	f("key length", func(b *bt.Batch) { b.Plain = bt.RecordOf(bt.Varints(0, 0, math.MaxInt32)) })
	f("value length", func(b *bt.Batch) { b.Plain = bt.RecordOf(bt.Varints(0, 0, -1, math.MaxInt32)) })
	f("header count", func(b *bt.Batch) { b.Plain = bt.RecordOf(bt.Varints(0, 0, -1, -1, math.MaxInt32)) })
	f("header key length", func(b *bt.Batch) { b.Plain = bt.RecordOf(bt.Varints(0, 0, -1, -1, 1, math.MaxInt32)) })
	f("header value length", func(b *bt.Batch) {
		b.Plain = bt.RecordOf(append(bt.Varints(0, 0, -1, -1, 1, 1), append([]byte("k"), bt.Varints(math.MaxInt32)...)...))
	})
	return bombs
}

func TestBombRecordCounts(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 1, nil)
	c.Alive()
	w := watchMemory(t, b)
	for what, raw := range countBombs() {
		rp := c.Produce(topic, 0, raw)
		bt.WantOneOf(t, what, rp.ErrorCode, bt.ErrInvalidRecord, bt.ErrCorruptMessage, bt.ErrMessageTooLarge)
	}
	bt.Want(t, "log end", c.LogEnd(topic, 0), 0)
	w.grown("counts inside batches", bombSlack)
}

// decodedMax is the total memory allowed for batches that are being decompressed.
const decodedMax = 64 << 20

// decompressionBombs returns batches with a compression ratio of about 1:1,000 that decompress to more than decodedMax.
func decompressionBombs() map[string][]byte {
	zeros := make([]byte, decodedMax+1<<20)
	half := make([]byte, len(zeros)/2)
	bombs := map[string][]byte{}
	for codec := bt.Gzip; codec <= bt.Zstd; codec++ {
		if codec == bt.Snappy { // its ratio is only 1:21
			continue
		}
		batch := bt.BatchOf("").Compressed(codec)
		batch.Payload = bt.Compress(codec, zeros)
		bombs[fmt.Sprint("codec ", codec)] = batch.Encode()
		parts := bt.BatchOf("").Compressed(codec)
		parts.Payload = append(bt.Compress(codec, half), bt.Compress(codec, half)...)
		bombs[fmt.Sprint("codec ", codec, " in two frames")] = parts.Encode()
	}
	unsized := bt.BatchOf("").Compressed(bt.Zstd)
	unsized.Payload = bt.CompressZstdStream(zeros)
	bombs["zstd without its size"] = unsized.Encode()
	announced := bt.BatchOf("").Compressed(bt.Snappy)
	announced.Payload = binary.AppendUvarint(nil, 1<<31-1)
	bombs["snappy that announces 2 GiB"] = announced.Encode()
	nested := bt.BatchOf("").Compressed(bt.Zstd)
	nested.Payload = bt.Compress(bt.Zstd, bt.Compress(bt.Zstd, zeros))
	bombs["zstd in zstd"] = nested.Encode()
	return bombs
}

// TestBombDecompression sends several batches at once that decompress to more than the limit.
func TestBombDecompression(t *testing.T) {
	b := bt.Start(t, nil)
	bystander := bt.Dial(t, b.Addr)
	topic, kept := b.NewTopic(t, 2, bt.Decoded()), b.NewPackedTopic(t)
	bystander.Alive()
	bombs := decompressionBombs()
	w := watchMemory(t, b)
	var all sync.WaitGroup
	for what, raw := range bombs {
		t.Logf("%s: %d bytes", what, len(raw))
		all.Go(func() {
			c := bt.Dial(t, b.Addr)
			for _, rp := range append(c.ProduceParts(9, -1, topic, bt.Part{Partition: 0, Records: raw},
				bt.Part{Partition: 1, Records: raw}), c.Produce(kept, 0, raw)) {
				bt.WantOneOf(t, what, rp.ErrorCode, bt.ErrMessageTooLarge, bt.ErrInvalidRecord)
			}
			c.Alive()
		})
	}
	all.Wait()
	w.grown("decompression bombs", decodedMax+2*bombSlack) // One is decompressed while the next is being found out.
	bt.Want(t, "log end", bystander.LogEnd(topic, 0), 0)
}

// The wait is measured in the broker's CPU time, which a busy host does not stretch. A bystander that queues behind the bombs
// waits for nearly all of it.
func TestL12BystandersDoNotWaitForDecompressionBombs(t *testing.T) {
	bt.Long(t)
	if bt.Outside() != "" {
		t.Skip("measures a broker of its own")
	}
	b := bt.Start(t, nil)
	bystander, topic, target := bt.Dial(t, b.Addr), b.NewTopic(t, 1, nil), b.NewTopic(t, 1, nil)
	noise := make([]byte, 300<<10) // too large for an event loop to decompress
	rand.Read(noise)
	batches := []*bt.Batch{bt.BatchOf("small"), bt.BatchOf(string(noise)).Compressed(bt.Gzip)}
	bomb := bt.BatchOf("").Compressed(bt.Gzip)
	bomb.Payload = bt.Compress(bt.Gzip, make([]byte, decodedMax+1<<20))
	cpu := func() time.Duration {
		used, err := proc.CPUTime(b.Pid)
		bt.Want(t, "CPU time", err, nil)
		return used
	}
	bystander.MustProduce(topic, 0, batches[1])
	const bombs = 40
	raw, began, started := bomb.Encode(), cpu(), time.Now()
	var left atomic.Int32
	left.Store(bombs)
	for range bombs {
		c := bt.Dial(t, b.Addr)
		c.Send(bt.ProduceRequest(9, -1, target, bt.Part{Records: raw}), 9)
		go func() {
			defer left.Add(-1)
			answerOrClose(t, c, "a bomb")
		}()
	}
	var longest, longestWall time.Duration
	for i := 0; left.Load() > 0; i++ {
		before, sent := cpu(), time.Now()
		bystander.MustProduce(topic, 0, batches[i%len(batches)])
		longest, longestWall = max(longest, cpu()-before), max(longestWall, time.Since(sent))
		time.Sleep(10 * time.Millisecond) // The bystander's own work is to be a small part of the total.
	}
	total := cpu() - began
	t.Logf("the bombs took %v of CPU in %v; the longest wait was %v of CPU, and %v", total, time.Since(started), longest, longestWall)
	if longest > total/3 {
		t.Error("a bystander waited for the bombs")
	}
}

// TestBombWideRequests sends valid requests with very many entries. Each is answered or its connection is closed, and their
// memory stays within the limit on bytes in flight.
func TestBombWideRequests(t *testing.T) {
	bt.Long(t)
	b := bt.Start(t, map[string]string{"auto.create.topics.enable": "false"})
	bystander := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 1, nil)
	bystander.Alive()
	const inflight = 256 << 20
	f := func(what string, frame []byte) {
		t.Run(what, func(t *testing.T) {
			w := watchMemory(t, b)
			c := bt.Dial(t, b.Addr)
			began := time.Now()
			if err := c.TrySendFrame(frame); err != nil {
				t.Fatal(err)
			}
			reply := answerOrClose(t, c, what)
			t.Logf("%d bytes sent, %d answered in %v", len(frame), len(reply), time.Since(began))
			c.NetConn.Close()
			w.grown(what, int64(len(frame))+inflight/2+bombSlack)
			bystander.Alive()
		})
	}
	one := bt.Topic{Name: "a"}
	f("Metadata of 16 MiB of names", bt.FrameOf(metadataOf(5_000_000), 1, 1, nil))
	f("Metadata of 500,000 names", bt.FrameOf(metadataOf(500_000), 1, 1, nil))
	f("CreateTopics of 100,000 names", bt.FrameOf(createOf(100_000), 7, 1, nil))
	f("CreateTopics of 40,000 names", bt.FrameOf(createOf(40_000), 7, 1, nil))
	configured := createOf(30_000)
	for i := range configured.Topics {
		configured.Topics[i].Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.ms", Value: kmsg.StringPtr("5")}}
	}
	f("CreateTopics of 30,000 names with a config each", bt.FrameOf(configured, 7, 1, nil))
	f("Produce to 200,000 partitions", bt.FrameOf(bt.ProduceRequest(9, -1, one, make([]bt.Part, 200_000)...), 9, 1, nil))
	f("Produce of 200,000 empty batches", bt.FrameOf(bt.ProduceRequest(9, -1, topic, make([]bt.Part, 200_000)...), 9, 1, nil))
	f("Produce to 1,000,000 partitions", bt.FrameOf(bt.ProduceRequest(9, -1, topic, make([]bt.Part, 1_000_000)...), 9, 1, nil))
	for _, version := range []int16{4, 12} {
		f(fmt.Sprintf("Fetch v%d of 1,000,000 partitions", version), bt.FrameOf(fetchOf(version, one, 1_000_000, -1), version, 1, nil))
	}
	f("Fetch of 1,000,000 partitions in a session", bt.FrameOf(fetchOf(12, one, 1_000_000, 0), 12, 1, nil))
	long := bt.Topic{Name: strings.Repeat("n", 32_000)}
	f("Fetch of a session with a long name", bt.FrameOf(fetchOf(12, long, 10_000, 0), 12, 1, nil))
	f("DescribeConfigs of 500,000 topics", bt.FrameOf(describeOf(500_000), 4, 1, nil))
	made := createOf(10_000)
	made.ValidateOnly = false
	f("CreateTopics of 10,000 topics", bt.FrameOf(made, 7, 1, nil))
	asked := kmsg.NewPtrDescribeConfigsRequest()
	asked.IncludeSynonyms = true
	for i := range made.Topics {
		asked.Resources = append(asked.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: made.Topics[i].Topic})
	}
	f("DescribeConfigs of 10,000 topics that are there", bt.FrameOf(asked, 4, 1, nil))
	f("AlterConfigs of 1,000,000 configs", bt.FrameOf(alterOf(topic.Name, 1_000_000), 1, 1, nil))
}

// TestBombUnreadAnswers requests a few large and many small responses on connections that never read them. The memory of the
// queued responses must be limited.
func TestBombUnreadAnswers(t *testing.T) {
	bt.Long(t)
	const most = 64 << 20
	b := bt.Start(t, map[string]string{"socket.request.max.bytes": "1048576", "queued.max.request.bytes": fmt.Sprint(most)})
	f := func(connections, topics, least int) {
		t.Helper()
		frame := bt.FrameOf(createOf(topics), 7, 1, nil)
		answered := 0
		for range connections {
			c := bt.Dial(t, b.Addr)
			c.SendFrame(frame)
			if _, err := c.NetConn.Read(make([]byte, 1)); err == nil {
				answered++
			}
		}
		if waits := b.Metric(t, "millrace_net_outbound_bytes"); answered < least || answered == connections || waits > most {
			t.Errorf("%d of %d were answered, %.0f bytes wait", answered, connections, waits)
		}
	}
	f(20, 5000, 4) // of 6 MB each
	f(200, 500, 0) // of 600 KB each
	bt.Dial(t, b.Addr).Alive()
}

// TestBombCommittedOffsets sends small requests on many connections at once for all offsets of a group with large metadata.
func TestBombCommittedOffsets(t *testing.T) {
	bt.Long(t)
	b := bt.Start(t, nil)
	topic := b.CreateTopic(t, "many", 5000, nil)
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group, commit.Generation = "g", -1
	offsets := kmsg.NewOffsetCommitRequestTopic()
	offsets.Topic = topic.Name
	for i := range int32(5000) {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Metadata = i, kmsg.StringPtr(strings.Repeat("m", 4000))
		offsets.Partitions = append(offsets.Partitions, p)
	}
	commit.Topics = append(commit.Topics, offsets)
	c := bt.Dial(t, b.Addr)
	bt.Want(t, "commit", c.Request(commit, 8).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode, 0)
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Group = "g"
	w := watchMemory(t, b)
	var connections []*bt.Conn
	for range 60 {
		c := bt.Dial(t, b.Addr)
		c.SendFrame(bt.FrameOf(fetch, 7, 1, nil))
		connections = append(connections, c)
	}
	for _, c := range connections {
		c.NetConn.Read(make([]byte, 1)) // wait for the response or the close
	}
	w.grown("60 times 20 MB of offsets", 512<<20)
	c.Alive()
}

func metadataOf(n int) *kmsg.MetadataRequest {
	r := kmsg.NewPtrMetadataRequest()
	name := kmsg.StringPtr("a")
	r.Topics = make([]kmsg.MetadataRequestTopic, n)
	for i := range r.Topics {
		r.Topics[i].Topic = name
	}
	return r
}

func createOf(n int) *kmsg.CreateTopicsRequest {
	r := bt.CreateTopicsRequest(true)
	for i := range n {
		r.Topics = append(r.Topics, bt.NewTopicSpec(fmt.Sprint("bomb-", i), 1, nil))
	}
	return r
}

func fetchOf(version int16, topic bt.Topic, n int, epoch int32) *kmsg.FetchRequest {
	from := make([]bt.FetchFrom, n)
	for i := range from {
		from[i].Partition = int32(i)
	}
	r := bt.FetchRequest(version, 0, topic, from...)
	r.SessionEpoch = epoch
	return r
}

func describeOf(n int) *kmsg.DescribeConfigsRequest {
	r := kmsg.NewPtrDescribeConfigsRequest()
	r.IncludeDocumentation, r.IncludeSynonyms = true, true
	for i := range n {
		rr := kmsg.NewDescribeConfigsRequestResource()
		rr.ResourceType, rr.ResourceName = kmsg.ConfigResourceTypeTopic, fmt.Sprint("t", i)
		r.Resources = append(r.Resources, rr)
	}
	return r
}

func alterOf(topic string, n int) *kmsg.IncrementalAlterConfigsRequest {
	r := kmsg.NewPtrIncrementalAlterConfigsRequest()
	rr := kmsg.NewIncrementalAlterConfigsRequestResource()
	rr.ResourceType, rr.ResourceName = kmsg.ConfigResourceTypeTopic, topic
	rr.Configs = make([]kmsg.IncrementalAlterConfigsRequestResourceConfig, n)
	for i := range rr.Configs {
		rr.Configs[i].Name = "retention.ms"
	}
	r.Resources = append(r.Resources, rr)
	return r
}

// TestBombManyPartitions asks for all of very many partitions from many connections at once.
func TestBombManyPartitions(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	const partitions = 30_000
	b.CreateTopic(t, "many", partitions, nil)
	resp := c.Request(bt.CreateTopicsRequest(false, bt.NewTopicSpec("more", 100_001, nil)), 7).(*kmsg.CreateTopicsResponse)
	bt.Want(t, "100,001 partitions at once", resp.Topics[0].ErrorCode, bt.ErrPolicyViolation)
	w := watchMemory(t, b)
	var all sync.WaitGroup
	for range 64 {
		c := bt.Dial(t, b.Addr)
		all.Go(func() {
			c.SendFrame(bt.FrameOf(kmsg.NewPtrMetadataRequest(), 9, 1, nil))
			if reply := answerOrClose(t, c, "metadata of all"); len(reply) < partitions*20 {
				t.Errorf("%d bytes tell of %d partitions", len(reply), partitions)
			}
		})
	}
	all.Wait()
	w.grown("64 times the metadata of 30,000 partitions", 9*bombSlack)
	c.Alive()
}
