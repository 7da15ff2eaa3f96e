package replication

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/netio/peer"
)

func TestFollowerThatReachesAnotherNodeDialsAgain(t *testing.T) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	other := peer.New(peer.Options{Listener: listener})
	defer other.Close()
	other.SetIdentity(peer.Identity{ClusterID: "c", NodeID: 2})
	other.Handle(peer.Replication, func(c *peer.Conn) {
		for err := error(nil); err == nil; {
			_, err = c.Receive(nil)
		}
	})
	p := newPair(t)
	var lookups atomic.Int32
	p.address = func(id int32) string {
		if lookups.Add(1) <= 3 {
			return listener.Addr().String()
		}
		return p.brokers[id].address
	}
	leader, _ := p.start(t, 0), p.start(t, 1)
	must(0, leader.produce([]byte("x"), false))
	p.awaitEqual(t, 1)
}

// relay returns an address that leads to target. answer copies what that sends, until a link ends.
func relay(t *testing.T, target string, answer func(near, far net.Conn)) string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	var running sync.WaitGroup
	t.Cleanup(func() { listener.Close(); running.Wait() })
	running.Go(func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			far := must(net.Dial("tcp", target))
			running.Go(func() {
				defer far.Close()
				io.Copy(far, near)
			})
			running.Go(func() {
				defer near.Close()
				answer(near, far)
			})
		}
	})
	return listener.Addr().String()
}

func TestFrameMayTakeLongerThanASessionOnASlowLink(t *testing.T) {
	p := newPair(t)
	slow := relay(t, p.brokers[0].address, func(near, far net.Conn) { // 1 MB/s
		for range time.Tick(10 * time.Millisecond) {
			if _, err := io.CopyN(near, far, 10_000); err != nil {
				return
			}
		}
	})
	p.address = func(int32) string { return slow }
	p.config.HeartbeatInterval, p.config.SessionTimeout = 100*time.Millisecond, 700*time.Millisecond
	must(0, p.start(t, 0).produce(make([]byte, 1_000_000), false))
	p.start(t, 1)
	p.awaitEqual(t, 1)
}
