package netio

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// slowDevice is a client's transport that sends its hello, and goes on only when answer returns.
type slowDevice struct {
	net.Conn
	writes int
	answer func()
}

func (d *slowDevice) Write(p []byte) (int, error) {
	d.writes++
	if d.writes == 2 {
		d.answer()
	}
	return d.Conn.Write(p)
}

func connectSlowly(c net.Conn, config *tls.Config, answer func()) error {
	client := tls.Client(&slowDevice{Conn: c, answer: answer}, config)
	if _, err := client.Write(appendFrame(nil, []byte("hello"))); err != nil {
		return err
	}
	_, err := readFrame(client)
	return err
}

// MILLRACE_TEST_DEVICES=3000 runs it against the default number of slots, with devices that take 3 s.
func TestS62EverySlowDeviceOfACrowdConnectsAtItsFirstAttempt(t *testing.T) {
	t.Parallel()
	devices, o, delay := 24, Options{Loops: 2, HandshakesMax: 16}, 1200*time.Millisecond
	if _, err := fmt.Sscan(os.Getenv("MILLRACE_TEST_DEVICES"), &devices); err == nil {
		o.HandshakesMax, delay = 1000, 3*time.Second
	}
	s, config := startTLS(t, o)
	var all sync.WaitGroup
	var excess atomic.Bool
	began := time.Now()
	for range devices {
		c := dial(t, s)
		all.Go(func() {
			if err := connectSlowly(c, config, func() {
				excess.CompareAndSwap(false, int(s.handshakeSlots.Load()) > o.HandshakesMax)
				time.Sleep(delay) // The device computes its keys.
			}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	t.Logf("%d devices connected in %v", devices, time.Since(began))
	if dropped := s.metrics.Closed(CauseTLS); dropped > 0 || excess.Load() || s.handshakeSlots.Load() != 0 {
		t.Errorf("%d were dropped; %d slots are left taken; too many were taken: %v", dropped, s.handshakeSlots.Load(), excess.Load())
	}
}

func TestS63StalledHandshakesOfOneAddressLeaveSlotsToOthers(t *testing.T) {
	const slots, stalled = 18, 30
	plain, config := startTLS(t, Options{})
	s := start(t, behindProxy(Options{Listeners: slices.Clone(plain.options.Listeners), Loops: 1, HandshakesMax: slots,
		HandshakeTimeout: time.Hour}, "127.0.0.0/8"))
	from := func(address string) net.Conn {
		c := dial(t, s)
		send(t, c, fmt.Appendf(nil, "PROXY TCP4 %s 192.0.2.2 1 1\r\n", address))
		return c
	}
	hello := clientHello(config)
	var flood []net.Conn
	for range stalled {
		flood = append(flood, from("192.0.2.66"))
		send(t, flood[len(flood)-1], hello)
	}
	eventually(t, "the flood has its share", func() bool { return s.handshakeSlots.Load() == slots*8/9 })
	must(t, connectSlowly(from("192.0.2.1"), config, func() {}))
	if taken := s.handshakeSlots.Load(); taken != slots*8/9 {
		t.Errorf("one address holds %d of %d slots", taken, slots)
	}
	neighbour, connected := from("192.0.2.66"), make(chan error)
	go func() { connected <- connectSlowly(neighbour, config, func() {}) }()
	for _, c := range flood {
		c.Close()
	}
	must(t, <-connected)
	eventually(t, "nothing is left", func() bool { return s.handshakeSlots.Load() == 0 && s.metrics.HandshakesOpen.Load() == 0 })
}

func TestS64StalledHandshakesEndWithOrWithoutASlot(t *testing.T) {
	const stalled = 20
	s, config := startTLS(t, Options{Loops: 1, HandshakesMax: 1, HandshakeTimeout: 20 * time.Millisecond})
	hello := clientHello(config)
	var flood []net.Conn
	for range stalled {
		flood = append(flood, dial(t, s))
		_, _ = flood[len(flood)-1].Write(hello) // It may have timed out already.
	}
	for _, c := range flood {
		if _, err := io.ReadAll(c); os.IsTimeout(err) {
			t.Fatal(err)
		}
	}
	eventually(t, "all are counted", func() bool { return s.metrics.Closed(CauseTLS) == stalled && s.handshakeSlots.Load() == 0 })
}
