package checker

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"reflect"
	"slices"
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
	// healthy means that no fault is left, so that only a refusal can close the connection.
	healthy bool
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
	if oneIn(4) {
		addUnknownTags(reflect.ValueOf(req).Elem())
	}
	frame, correlation := c.conn.Frame(req, version)
	if key := kmsg.Key(req.Key()); (key == kmsg.Produce || key == kmsg.Fetch) && oneIn(10) {
		c.sendCutShort(frame)
	}
	var body []byte
	err := c.conn.TrySendFrame(frame)
	if err == nil {
		body, err = c.conn.ReadFrame(2 * lab.BeyondSession)
	}
	if c.healthy && err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.w.Report("refused", "%s v%d at node %d: %v", kmsg.NameForKey(req.Key()), version, c.node.ID, err)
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

// addUnknownTags gives a request's structures a tagged field of a later release, which a broker must skip.
func addUnknownTags(v reflect.Value) {
	switch v.Kind() {
	case reflect.Slice:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() == reflect.Struct; i++ {
			addUnknownTags(v.Index(i))
		}
	case reflect.Struct:
		if tags, ok := v.Addr().Interface().(*kmsg.Tags); ok {
			tags.Set(1000, make([]byte, rand.IntN(20)))
			return
		}
		for i := range v.NumField() {
			addUnknownTags(v.Field(i))
		}
	}
}

// sendCutShort sends a request that lacks its end on a connection of its own. A broker must close that, and not guess at the rest.
func (c *caller) sendCutShort(frame []byte) {
	conn, err := c.w.dial(c.node.Addr)
	if err != nil {
		return
	}
	defer conn.Close()
	wire, missing := &bt.Conn{NetConn: conn}, 1+upTo(len(frame)/2)
	if wire.TrySendFrame(bt.Sized(slices.Clone(frame[:len(frame)-missing]))) != nil {
		return
	}
	c.w.Count("requests cut short", 1)
	if _, err := wire.ReadFrame(time.Second); err == nil {
		c.w.Report("malformed", "node %d answers a request that lacks %d of %d bytes: %.80x", c.node.ID, missing, len(frame), frame)
	}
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
