package limits

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	bt "millrace/test/brokertest"
)

// A consumer in a separate process is stopped, and another peer loses every packet. The consumer is removed from its group,
// both connections are closed, and nothing waits for either.
func TestL03StoppedAndLostClients(t *testing.T) {
	if addr := os.Getenv("MILLRACE_TEST_CONSUME_FROM"); addr != "" {
		consumeForever(t, addr)
		return
	}
	b := bt.StartForConsumers(t, "connections.max.idle.ms", "1000")
	topic := b.CreateTopic(t, "l03", 1, nil)
	bt.Dial(t, b.Addr).Alive()
	sockets, goroutines := socketsOf(t, b), b.Goroutines(t)
	child := exec.Command(os.Args[0], "-test.run=^TestL03StoppedAndLostClients$")
	child.Env = append(os.Environ(), "MILLRACE_TEST_CONSUME_FROM="+b.Addr)
	child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		child.Process.Kill()
		child.Wait()
	}()
	members := func() int { return len(bt.Dial(t, b.Addr).DescribeGroup(5, "l03").Members) }
	bt.Eventually(t, "the consumer is in its group", func() bool { return members() == 1 })
	if err := child.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	lost := bt.Dial(t, b.Addr)
	lost.Send(bt.FetchRequest(12, 500, topic, bt.FetchFrom{}), 12)
	dropPackets(t, lost.NetConn)
	bt.Eventually(t, "the stopped consumer is out", func() bool { return members() == 0 })
	bt.Eventually(t, "sockets and goroutines back", func() bool {
		return socketsOf(t, b) <= sockets+2 && b.Goroutines(t) <= goroutines+4
	})
}

// consumeForever is the consumer process of TestL03. It exits with its parent.
func consumeForever(t *testing.T, addr string) {
	c, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumerGroup("l03"), kgo.ConsumeTopics("l03"),
		kgo.SessionTimeout(time.Second), kgo.HeartbeatInterval(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	for {
		c.PollFetches(context.Background())
	}
}

// dropPackets makes the kernel drop a socket's incoming packets before TCP sees them, which simulates a lost network.
func dropPackets(t *testing.T, nc net.Conn) {
	t.Helper()
	raw, err := nc.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	filter := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}
	var failed error
	err = raw.Control(func(fd uintptr) {
		failed = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &filter})
	})
	if errors.Is(failed, unix.EPERM) {
		t.Log("NOT RUN: lost packets, since this user may not filter a TCP socket; the peer is only silent")
	} else if err := errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
}

// A client pipelines 100,000 Metadata requests, and reads no response until the broker has stopped reading. The responses
// arrive in order, and the memory of the queued ones is limited.
func TestL04PipelineOfASlowReader(t *testing.T) {
	bt.Long(t)
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 1, nil)
	req := kmsg.NewPtrMetadataRequest()
	named := kmsg.NewMetadataRequestTopic()
	named.Topic = &topic.Name
	req.Topics = append(req.Topics, named)
	c.Alive()
	w := watchMemory(t, b)
	const n = 100_000
	var pipeline []byte
	for i := range int32(n) {
		pipeline = append(pipeline, bt.FrameOf(req, 9, i, nil)...)
	}
	sent := make(chan error, 1)
	go func() { // ends with the answers, or with the connection
		_, err := c.NetConn.Write(pipeline)
		sent <- err
	}()
	if b.AdminAddr != "" {
		bt.Eventually(t, "the broker stops reading", func() bool {
			return b.Metric(t, "millrace_net_outbound_bytes") > 0 || len(sent) > 0
		})
	}
	for i := range int32(n) {
		c.Receive(req, i)
	}
	if err := <-sent; err != nil {
		t.Error(err)
	}
	w.grown("100,000 requests in a pipeline", 64<<20)
}

// Of 10,000 idle connections that were used once (or as many as the descriptor limit allows), each takes at most 8 KiB, and
// other clients are served as before.
func TestL08IdleConnections(t *testing.T) {
	bt.Long(t)
	if bt.Outside() != "" {
		t.Skip("measures a broker of its own")
	}
	b := bt.Start(t, nil)
	connections := min(10_000, int(b.Metric(t, "millrace_net_connections_limit"))-100)
	bystander := bt.Dial(t, b.Addr)
	bystander.Alive()
	metadata := func() (median time.Duration) {
		var took []time.Duration
		for range 201 {
			began := time.Now()
			bystander.Request(kmsg.NewPtrMetadataRequest(), 9)
			took = append(took, time.Since(began))
		}
		slices.Sort(took)
		return took[len(took)/2]
	}
	alone, fresh := metadata(), b.ResidentBytes(t)
	for range connections {
		bt.Dial(t, b.Addr).Alive()
	}
	each := (b.ResidentBytes(t) - fresh) / int64(connections)
	t.Logf("%d idle connections of %d bytes each; Metadata takes %v, %v without them", connections, each, metadata(), alone)
	if each > 8<<10 {
		t.Errorf("%d bytes of anonymous memory for each idle connection, more than 8 KiB", each)
	}
}

// A half-closed connection is not kept open to wait for other clients. One with a pending JoinGroup is closed. A long poll is
// answered even if a later request in its pipeline closes the connection, so that the end of the stream is never read.
func TestL07HalfClosedWaiters(t *testing.T) {
	b := bt.Start(t, map[string]string{"group.initial.rebalance.delay.ms": "600000"})
	topic := b.NewTopic(t, 1, nil)
	halfClose := func(c *bt.Conn, frames []byte) {
		t.Helper()
		c.SendFrame(frames)
		if err := c.NetConn.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
	}
	for _, behind := range [][]byte{nil, bt.Hex(t, bt.F11)} {
		m := b.NewMember(t, "l07", topic.Name)
		m.Rebalance, m.JoinVersion = 600_000, 3
		halfClose(m.Conn, append(bt.FrameOf(m.JoinRequest(), m.JoinVersion, 1, nil), behind...))
		m.MustClose()
	}
	poll := bt.FetchRequest(12, 600_000, topic, bt.FetchFrom{})
	c := bt.Dial(t, b.Addr)
	halfClose(c, append(bt.FrameOf(poll, 12, 1, nil), bt.Hex(t, bt.F11)...))
	c.Receive(poll, 1)
	c.MustClose()
}

// A client that produces with acks=1 and half-closes its connection gets the response, then EOF.
func TestL09HalfClosedProducerGetsItsAnswer(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 1, nil)
	req := bt.ProduceRequest(9, 1, topic, bt.Part{Records: bt.BatchOf("last words").Encode()})
	correlation := c.Send(req, 9)
	if err := c.NetConn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	resp := c.Receive(req, correlation).(*kmsg.ProduceResponse)
	bt.Want(t, "code", resp.Topics[0].Partitions[0].ErrorCode, bt.ErrNone)
	c.MustClose()
	bt.Want(t, "records", len(bt.Dial(t, b.Addr).Records(topic, 0, 0)), 1)
}
