package checker

import (
	"context"
	"math/rand/v2"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// caller sends single requests of any version to one node. It is not safe for concurrent use.
type caller struct {
	w    *Workload
	node *bt.Node
	id   string
	conn *bt.Conn // nil while it is not connected
}

// call returns nil if no response comes. One that is not well-formed is an anomaly.
func (c *caller) call(req kmsg.Request, version int16) kmsg.Response {
	if c.conn == nil {
		conn, err := c.w.dial(c.node.Addr)
		if err != nil {
			return nil
		}
		c.conn = &bt.Conn{NetConn: conn, ClientID: &c.id}
	}
	frame, correlation := c.conn.Frame(req, version)
	var body []byte
	err := c.conn.TrySendFrame(frame)
	if err == nil {
		body, err = c.conn.ReadFrame(2 * lab.BeyondSession)
	}
	if err != nil {
		c.hangUp()
		return nil
	}
	resp, err := bt.DecodeReply(req, correlation, body)
	if err != nil {
		c.w.Report("malformed", "%s v%d at node %d: %v", kmsg.NameForKey(req.Key()), version, c.node.ID, err)
	}
	return resp
}

func (c *caller) hangUp() {
	if c.conn != nil {
		c.conn.NetConn.Close()
		c.conn = nil
	}
}

func between(first, last int16) int16 { return first + rand.N(last-first+1) }

// dial returns a connection that is closed when the workload ends, if not before.
func (w *Workload) dial(addr string) (net.Conn, error) {
	c, err := (&net.Dialer{Timeout: time.Second}).DialContext(w.WhileOpen, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return ownedConn{c, context.AfterFunc(w.WhileOpen, func() { c.Close() })}, nil
}

type ownedConn struct {
	net.Conn
	disown func() bool
}

func (c ownedConn) Close() error {
	c.disown()
	return c.Conn.Close()
}
