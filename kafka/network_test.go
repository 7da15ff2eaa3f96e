package kafka

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/hotpath"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/netio"
	"millrace/node/auth"
	"millrace/node/work"
	"millrace/perf"
)

// networkTest is a server behind a socket, for what goes through event loops.
type networkTest struct {
	*handlerTest
	*net.TCPConn
	halfClosed chan struct{} // gets one for each connection whose peer sends no more
	onFrame    atomic.Pointer[func(*netio.Exchange)]
}

// OnHalfClose implements netio.Handler.
func (n *networkHandler) OnHalfClose(c *netio.Conn) {
	n.Server.OnHalfClose(c)
	n.test.halfClosed <- struct{}{}
}

// OnFrame implements netio.Handler.
func (n *networkHandler) OnFrame(x *netio.Exchange) {
	if watch := n.test.onFrame.Load(); watch != nil {
		(*watch)(x)
	}
	n.Server.OnFrame(x)
}

type networkHandler struct {
	*Server
	test *networkTest
}

func newNetworkTest(t *testing.T) *networkTest {
	t.Helper()
	h := newHandlerTest(t)
	n := &networkTest{handlerTest: h, halfClosed: make(chan struct{}, 1)}
	server, err := netio.Start(netio.Options{Listeners: []netio.Listener{{Name: "OUT", Address: "127.0.0.1:0"}}, Loops: 1,
		Pool: perf.NewPool(1 << 20), Handler: &networkHandler{h.s, n}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Stop(t.Context()) })
	c, err := net.Dial("tcp", server.Addresses()[0])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(2 * time.Minute))
	n.TCPConn = c.(*net.TCPConn)
	return n
}

// send sends requests at once.
func (n *networkTest) send(requests ...kmsg.Request) {
	n.Helper()
	var all []byte
	for _, r := range requests {
		all = append(all, kmsg.NewRequestFormatter().AppendRequest(nil, r, 1)...)
	}
	if _, err := n.Write(all); err != nil {
		n.Fatal(err)
	}
}

// receive reads the given number of responses and returns the last, without its length prefix.
func (n *networkTest) receive(answers int) (last []byte) {
	n.Helper()
	for range answers {
		var size [4]byte
		_, err := io.ReadFull(n, size[:])
		if err == nil {
			last = make([]byte, binary.BigEndian.Uint32(size[:]))
			_, err = io.ReadFull(n, last)
		}
		if err != nil {
			n.Fatal(err)
		}
	}
	return last
}

// fetch sends one Fetch and returns the answer.
func (n *networkTest) fetch(req *kmsg.FetchRequest) *kmsg.FetchResponse {
	n.Helper()
	n.send(req)
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	if err := resp.ReadFrom(n.receive(1)[5:]); err != nil {
		n.Fatal(err)
	}
	return resp
}

// hold blocks the workers until the returned function is called.
func (n *networkTest) hold(w work.Class) (release func()) {
	gate := make(chan struct{})
	for range n.s.node.Work.Loads()[w].Max {
		n.s.node.Work.Run(w, func() { <-gate })
	}
	return func() { close(gate) }
}

// fetchOften returns a Fetch that lists one partition the given number of times.
func fetchOften(topic string, times int, wait time.Duration) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 12, 1, 1<<20, int32(wait.Milliseconds())
	p := kmsg.NewFetchRequestTopicPartition()
	p.PartitionMaxBytes = 1 << 20
	t := kmsg.NewFetchRequestTopic()
	t.Topic = topic
	for range times {
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	return req
}

// produceToNone returns a Produce with batches for many partitions of a topic that does not exist.
func produceToNone(partitions int32) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks = 9, -1
	t := kmsg.NewProduceRequestTopic()
	t.Topic = "none"
	for i := range partitions {
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: i, Records: []byte{0}})
	}
	req.Topics = append(req.Topics, t)
	return req
}

// Requests behind a Produce that is on a worker wait for it, even if a fetch on another worker finishes meanwhile.
func TestWideFetchEndsBesideProduce(t *testing.T) {
	n := newNetworkTest(t)
	n.create("t", 1)
	release := n.hold(work.Busy)
	n.send(fetchOften("t", hotpath.Defaults().WideRequest+1, 500*time.Millisecond),
		produceToNone(int32(hotpath.Defaults().LoopWorkMax)/partitionWork+1), produceToNone(1))
	n.receive(1)
	equal(n.handlerTest, "produces on workers", n.s.Metrics().ProducesLeft.Load(), 1)
	equal(n.handlerTest, "produces that were answered", n.s.Metrics().Requests[keyProduce].Count.Load(), 0)
	release()
	n.receive(2)
}

// If a peer disconnects while a worker plans its fetch, the fetch is dropped without waiting for its timeout.
func TestWideFetchOfPeerThatGoes(t *testing.T) {
	n := newNetworkTest(t)
	n.create("t", 1)
	release := n.hold(work.Large)
	n.send(fetchOften("t", hotpath.Defaults().WideRequest+1, time.Hour))
	if err := n.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	<-n.halfClosed
	release()
	n.receive(1)
}

// A worker may make a reply while those before it are sent.
func TestWideFetchBehindOthers(t *testing.T) {
	n := newNetworkTest(t)
	n.create("t", 1)
	var requests []kmsg.Request
	for i := range 40 {
		requests = append(requests, fetchOften("t", 1, time.Duration(i)*25*time.Millisecond))
	}
	wide := fetchOften("none", 100_000, 0)
	for i := range wide.Topics[0].Partitions {
		wide.Topics[0].Partitions[i].Partition = int32(i)
	}
	began := time.Now()
	n.send(append(requests, wide)...)
	n.receive(len(requests))
	if took := time.Since(began); took >= 19500*time.Millisecond { // the sum of their waits
		t.Errorf("fetches that wait at once took %v", took)
	}
	n.receive(1)
}

// A client over its quota gets no records, however many partitions it asks for, and a session that it closes is removed.
func TestFetchOverQuota(t *testing.T) {
	for _, times := range []int{1, hotpath.Defaults().WideRequest + 1} {
		n := newNetworkTest(t)
		n.create("t", 1)
		req := fetchOften("t", times, 0)
		req.SessionEpoch = 0
		req.SessionID = n.fetch(req).SessionID
		equal(n.handlerTest, "sessions", n.s.SessionCount(), 1)
		n.limitQuotas(false, "user=ANONYMOUS", "consumer_byte_rate=1000")
		// This is one second too much, given that the quota spans 11 windows.
		n.s.node.Quotas.Client(nil, auth.Anonymous, nil).Record(cluster.ConsumerByteRate, 11_000)
		f := func(epoch int32, code int16) {
			t.Helper()
			req.SessionEpoch = epoch
			resp := n.fetch(req)
			equal(n.handlerTest, fmt.Sprint("topics for epoch ", epoch), len(resp.Topics), 0)
			equal(n.handlerTest, fmt.Sprint("code for epoch ", epoch), resp.ErrorCode, code)
			equal(n.handlerTest, fmt.Sprint("has to wait at epoch ", epoch), resp.ThrottleMillis > 0, true)
			n.s.node.Quotas.Client(nil, auth.Anonymous, nil).Record(cluster.ConsumerByteRate, 10_100)
		}
		f(1, errcode.None)
		f(-1, errcode.None)
		equal(n.handlerTest, "sessions that are left", n.s.SessionCount(), 0)
	}
}
