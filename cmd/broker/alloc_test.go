package broker

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// allocationsMax is the average number of allocations allowed per request. Requests must not allocate at all; the margin covers
// the background goroutines of the index store and the clock.
const allocationsMax = 0.05

// dirInMemory makes fsyncs free. On a slow disk, the background goroutines would exceed the margin while the requests wait.
func dirInMemory(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "millrace-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// TestHotPathDoesNotAllocate sends the same Produce, then the same Fetch, again and again through a real
// socket, and counts the allocations of the whole process, of which the client makes none.
func TestHotPathDoesNotAllocate(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	b, _ := start(t, parse(t, dirInMemory(t), "num.partitions", "1"))
	defer stop(t, b)
	cl := client(t, b)
	defer cl.Close()
	topic := "alloc"
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}}
	if _, err := create.RequestWith(t.Context(), cl); err != nil {
		t.Fatal(err)
	}
	c, err := net.Dial("tcp", b.Addresses()[0])
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	values := make([]string, 100)
	for i := range values {
		values[i] = "a value of one hundred bytes, or so: the rest of it is filled with dots ............................"
	}
	produce := kmsg.NewPtrProduceRequest()
	produce.Version, produce.Acks, produce.TimeoutMillis = 9, -1, 1000
	batch := brokertest.NewBatch(brokertest.Values(0, values...)...).Encode()
	produce.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	measure(t, "produce", 1000, c, kmsg.NewRequestFormatter().AppendRequest(nil, produce, 7))

	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.MaxWaitMillis, fetch.MinBytes, fetch.MaxBytes, fetch.SessionEpoch = 12, 100, 1, 1<<20, -1
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{
		{PartitionMaxBytes: 1 << 16, FetchOffset: 250, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}}}}
	measure(t, "fetch", 1000, c, kmsg.NewRequestFormatter().AppendRequest(nil, fetch, 8))

	fetch.MaxBytes, fetch.Topics[0].Partitions[0].PartitionMaxBytes = 3<<20, 3<<20
	measure(t, "streamed fetch", 50, c, kmsg.NewRequestFormatter().AppendRequest(nil, fetch, 9))
}

// TestKeptBatchesDoNotAllocate is the same for compressed batches. With a rack, every Fetch also looks for history to compress.
func TestKeptBatchesDoNotAllocate(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	b, _ := start(t, parse(t, dirInMemory(t), "broker.rack", "a"))
	defer stop(t, b)
	outside := &brokertest.Broker{Addr: b.Addresses()[0]}
	c := brokertest.Dial(t, outside.Addr)
	for _, codec := range []int16{brokertest.Snappy, brokertest.LZ4, brokertest.Zstd} {
		topic := outside.NewTopic(t, 1, map[string]string{"retention.ms": "-1"})
		batch := brokertest.LogBatch(codec, 0)
		for i := range batch.Records {
			batch.Records[i].Value = append(batch.Records[i].Value, rand.Text()+rand.Text()+rand.Text()+rand.Text()...)
		}
		produce := kmsg.NewPtrProduceRequest()
		produce.Acks, produce.TimeoutMillis = -1, 1000
		partitions := []kmsg.ProduceRequestTopicPartition{{Records: batch.Encode()}}
		produce.Topics = []kmsg.ProduceRequestTopic{{Topic: topic.Name, Partitions: partitions}}
		frame, _ := c.Frame(produce, 9)
		measure(t, fmt.Sprint("produce with codec ", codec), 1000, c.NetConn, frame)
		brokertest.Want(t, "codec", c.Batches(topic, 0, 99_900)[0].Codec, codec)

		for limit, requests := range map[int32]int{1 << 16: 1000, 3 << 20: 50} {
			frame, _ = c.Frame(brokertest.FetchRequest(12, 100, topic, brokertest.FetchFrom{Offset: 250, BytesMax: limit}), 12)
			measure(t, fmt.Sprint("fetch of ", limit), requests, c.NetConn, frame)
		}
	}
}

// TestFetchSessionDoesNotAllocate wakes and parks one partition of a session with each request.
func TestFetchSessionDoesNotAllocate(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	b, _ := start(t, parse(t, dirInMemory(t)))
	defer stop(t, b)
	outside := &brokertest.Broker{Addr: b.Addresses()[0]}
	topic, c := outside.NewTopic(t, 20, nil), brokertest.Dial(t, outside.Addr)
	c.MustProduce(topic, 0, brokertest.BatchOf("read again and again"))
	session := c.NewFetchSession(topic, 20, 13)
	session.Request(1000)
	next := brokertest.FetchRequest(13, 1000, topic, brokertest.FetchFrom{Partition: 0}, brokertest.FetchFrom{Partition: 1})
	next.SessionID, next.SessionEpoch = session.ID, 0x11223344
	frame, answer := kmsg.NewRequestFormatter().AppendRequest(nil, next, 7), make([]byte, 4096)
	at, epoch := bytes.Index(frame, []byte{0x11, 0x22, 0x33, 0x44}), uint32(1)
	raw, err := net.Dial("tcp", outside.Addr)
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	count(t, "fetch in a session", 1000, func() {
		binary.BigEndian.PutUint32(frame[at:], epoch)
		epoch++
		exchange(t, raw, frame, answer)
	})
	if !bytes.Contains(answer, []byte("read again")) {
		t.Error("the session is not served")
	}
}

// TestShareRequestsDoNotAllocate acquires two records and accepts one through each API, including the state write.
func TestShareRequestsDoNotAllocate(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	b, _ := start(t, parse(t, dirInMemory(t)))
	defer stop(t, b)
	outside := &brokertest.Broker{Addr: b.Addresses()[0]}
	topic := outside.NewTopic(t, 1, nil)
	group, _ := outside.NewQueue(t, topic)
	c := outside.NewShareConsumer(t, group, topic)
	for i := range 110 {
		c.MustProduce(topic, 0, brokertest.Numbered(1000*i, 1000))
	}
	c.Take(brokertest.Limit(500))             // slack for fetches that get fewer
	const placeholder = "1234605616436508552" // 0x1122334455667788
	fetch := c.FetchRequest(brokertest.Limit(2), brokertest.Acking(placeholder+"a"))
	var frames [2][]byte
	var offsetAt, epochAt [2]int
	for i, request := range []kmsg.Request{fetch, c.AckRequest(placeholder + "a")} {
		frames[i], _ = c.Frame(request, 2)
		offsetAt[i], epochAt[i] = bytes.Index(frames[i], []byte{0x11, 0x22, 0x33, 0x44}), bytes.Index(frames[i], []byte(c.ID))+len(c.ID)
	}
	accepted, answer := uint64(0), make([]byte, 4096)
	count(t, "share fetch and acknowledge", 1000, func() {
		for i, frame := range frames {
			binary.BigEndian.PutUint32(frame[epochAt[i]:], uint32(accepted+1))
			binary.BigEndian.PutUint64(frame[offsetAt[i]:], accepted)
			binary.BigEndian.PutUint64(frame[offsetAt[i]+8:], accepted)
			exchange(t, c.NetConn, frame, answer)
			accepted++
		}
	})
	brokertest.Want(t, "offset", c.Offset(), fmt.Sprint("start ", accepted, " lag ", 110_000-accepted))
}

func exchange(t *testing.T, c net.Conn, frame, answer []byte) {
	c.SetReadDeadline(time.Now().Add(brokertest.Patience))
	if _, err := c.Write(frame); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(c, answer[:4]); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(c, answer[:binary.BigEndian.Uint32(answer)]); err != nil {
		t.Fatal(err)
	}
}

// measure sends frame many times, waiting for each answer.
func measure(t *testing.T, what string, requests int, c net.Conn, frame []byte) {
	t.Helper()
	answer := make([]byte, 4<<20)
	count(t, what, requests, func() { exchange(t, c, frame, answer) })
}

func count(t *testing.T, what string, requests int, exchange func()) {
	t.Helper()
	// Background goroutines allocate at a steady rate, so a window in which the host stalled counts too many allocations. An
	// allocation on the hot path shows in every window.
	const windows = 50
	least := math.Inf(1)
	for i := 0; i < windows && least > allocationsMax; i++ {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range requests {
			exchange()
		}
		runtime.ReadMemStats(&after)
		least = min(least, float64(after.Mallocs-before.Mallocs)/float64(requests))
	}
	t.Logf("%s: %.3f allocations a request", what, least)
	if least > allocationsMax {
		t.Errorf("%s: more than %v allocations a request", what, allocationsMax)
	}
}
