package brokertest

import (
	"context"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// JoinGate delays the JoinGroup requests of a franz-go client, which writes each request in one piece. The zero value is open.
type JoinGate struct {
	closed  sync.RWMutex
	waiting atomic.Int32
}

// Close holds back JoinGroup requests until the returned function is first called.
func (g *JoinGate) Close() (open func()) {
	g.closed.Lock()
	return sync.OnceFunc(g.closed.Unlock)
}

// Holds reports whether a request waits at the gate.
func (g *JoinGate) Holds() bool { return g.waiting.Load() > 0 }

// Dial is for kgo.Dialer.
func (g *JoinGate) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := (&net.Dialer{}).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return gatedConn{c, g}, nil
}

type gatedConn struct {
	net.Conn
	gate *JoinGate
}

// Write implements net.Conn.
func (c gatedConn) Write(frame []byte) (int, error) {
	if len(frame) < 6 || kmsg.Key(binary.BigEndian.Uint16(frame[4:])) != kmsg.JoinGroup {
		return c.Conn.Write(frame)
	}
	c.gate.waiting.Add(1)
	c.gate.closed.RLock()
	defer c.gate.closed.RUnlock()
	c.gate.waiting.Add(-1)
	c.SetWriteDeadline(time.Time{}) // simulate a network delay, which must not time out the client's write
	return c.Conn.Write(frame)
}
