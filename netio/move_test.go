package netio

import (
	"crypto/tls"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"millrace/internal/hotpath"
)

// mover answers each frame from another goroutine, as a broker does, and checks that a connection's events come on its loop.
type mover struct {
	handler
	t       *testing.T
	refuses bool
	asked   atomic.Int64
}

func (m *mover) OnOpen(c *Conn)   { c.State = c.Loop() }
func (m *mover) OnArrive(c *Conn) { c.State = c.Loop() }

func (m *mover) OnLeave(c *Conn) bool {
	m.asked.Add(1)
	if !m.refuses {
		c.State = nil
	}
	return !m.refuses
}

func (m *mover) OnFrame(x *Exchange) {
	l := x.Conn.Loop()
	if x.Conn.State != l {
		m.t.Error("a frame has come before OnArrive")
	}
	x.Retain()
	go l.Post(taskFunc(func(*Loop) { echo(x) }))
}

// byLoad returns options under which any traffic makes a loop busy.
func byLoad(h Handler) Options {
	o := Options{Handler: h, Loops: 3, ByLoad: true, Thresholds: hotpath.Defaults()}
	o.Thresholds.LoopBusy = 1e-6
	return o
}

// pipelineUntil keeps numbered frames in flight on four connections, and checks their order.
func pipelineUntil(t *testing.T, dial func() net.Conn, what string, done func() bool) {
	const depth = 5
	var stop atomic.Bool
	var clients sync.WaitGroup
	for _, c := range []net.Conn{dial(), dial(), dial(), dial()} {
		clients.Go(func() {
			for sent, received := uint64(0), uint64(0); !stop.Load() || received < sent; {
				if !stop.Load() && sent-received < depth {
					_, _ = c.Write(appendFrame(nil, binary.BigEndian.AppendUint64(nil, sent)))
					sent++
				} else if b, err := readFrame(c); err != nil || binary.BigEndian.Uint64(b) != received {
					t.Errorf("reply %d is %v, %v", received, b, err)
					return
				} else {
					received++
				}
			}
		})
	}
	eventually(t, what, done)
	stop.Store(true)
	clients.Wait()
}

func TestBusyLoopGivesConnectionsAwayInOrder(t *testing.T) {
	s := start(t, byLoad(&mover{t: t}))
	pipelineUntil(t, func() net.Conn { return dial(t, s) }, "moves", func() bool { return s.metrics.ConnectionsMoved.Load() >= 2 })
	balanced(t, s)
}

func TestTLSConnectionsMove(t *testing.T) {
	s, config := startTLS(t, byLoad(&mover{t: t}))
	pipelineUntil(t, func() net.Conn { return tls.Client(dial(t, s), config) }, "moves",
		func() bool { return s.metrics.ConnectionsMoved.Load() >= 2 })
	balanced(t, s)
}

func TestConnectionThatMayNotMoveIsServedOn(t *testing.T) {
	m := &mover{t: t, refuses: true}
	s := start(t, byLoad(m))
	pipelineUntil(t, func() net.Conn { return dial(t, s) }, "refusals", func() bool { return m.asked.Load() >= 3 })
	if moved := s.metrics.ConnectionsMoved.Load(); moved != 0 {
		t.Errorf("%d connections have moved", moved)
	}
}

func TestLightLoadStaysOnTheFirstLoop(t *testing.T) {
	o := byLoad(&mover{t: t})
	o.Thresholds.LoopBusy = 1
	s := start(t, o)
	for range 6 {
		echoes(t, dial(t, s), 10)
	}
	if first := s.loops[0].load.Load(); first != 6 {
		t.Errorf("the first loop has %d of 6 connections", first)
	}
}
