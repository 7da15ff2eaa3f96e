package rpc

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"millrace/internal/sleep"
	"millrace/netio/peer"
)

// Two nodes may lose the link between them while both reach the controller. Their calls then pass through a third node, which
// copies frames. The callee need not know, because each request names its sender. A relayed link begins with a frame that holds the
// callee's id, and the relay echoes it once it has reached the callee.

const (
	// relayAfter is how long a direct dial may take before a relay is tried beside it.
	relayAfter = time.Second
	// directRetry is the interval at which a relayed link looks whether the direct one is back.
	directRetry = 30 * time.Second
)

type dialed struct {
	conn    *peer.Conn
	relayed bool
	err     error
}

// dial opens a link for calls, directly if it can. It returns the error of the direct dial if neither way works.
func (e *Endpoint) dial(ctx context.Context, nodeID int32) (first dialed) {
	ctx, cancel := context.WithCancel(ctx)
	results, failed := make(chan dialed, 2), make(chan struct{})
	go func() {
		c, err := e.dialDirect(ctx, nodeID)
		if results <- (dialed{c, false, err}); err != nil {
			close(failed)
		}
	}()
	go func() {
		patience := time.NewTimer(relayAfter)
		defer patience.Stop()
		select {
		case <-failed:
		case <-patience.C:
		case <-ctx.Done():
		}
		c, err := e.dialRelay(ctx, nodeID)
		results <- dialed{c, true, err} //rule: calls go around a lost link; off: dialed{nil, true, context.Canceled}
	}()
	defer cancel()
	for range cap(results) {
		switch r := <-results; {
		case r.err == nil && first.conn != nil:
			r.conn.Close()
		case r.err == nil:
			first = r
			cancel()
		case !r.relayed && first.conn == nil:
			first.err = r.err
		}
	}
	return first
}

func (e *Endpoint) dialDirect(ctx context.Context, nodeID int32) (*peer.Conn, error) {
	return e.o.Peers.DialNode(ctx, nodeID, e.o.Address(nodeID), peer.RPC)
}

func (e *Endpoint) dialRelay(ctx context.Context, nodeID int32) (*peer.Conn, error) {
	var relays []int32
	image := e.o.Image()
	for _, b := range image.Brokers() {
		if !b.Fenced && b.NodeID != nodeID && b.NodeID != e.o.NodeID {
			relays = append(relays, b.NodeID)
		}
	}
	if relays == nil || !image.Live(nodeID) || ctx.Err() != nil {
		return nil, errors.New("there is no relay")
	}
	relay := relays[rand.IntN(len(relays))]
	ctx, cancel := context.WithTimeout(ctx, e.o.Timeout)
	defer cancel()
	c, err := e.o.Peers.DialNode(ctx, relay, e.o.Address(relay), peer.Relay)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { c.Close() })
	if err = c.Send(binary.AppendVarint(nil, int64(nodeID))); err == nil {
		_, err = c.Receive(nil)
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// closeWhenDirect closes a relayed link once the direct one works again. Its calls are retried.
func (e *Endpoint) closeWhenDirect(ctx context.Context, nodeID int32, relayed *peer.Conn) {
	for sleep.For(ctx, directRetry) {
		if c, err := e.dialDirect(ctx, nodeID); err == nil {
			c.Close()
			relayed.Close()
			return
		}
	}
}

// serveRelay runs on the link's own goroutine.
func (e *Endpoint) serveRelay(caller *peer.Conn) {
	ctx, cancel := context.WithCancel(e.ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { caller.Close() })
	hello, err := caller.Receive(nil)
	nodeID, size := binary.Varint(hello)
	if err != nil || size <= 0 || !e.o.Image().Live(int32(nodeID)) {
		return
	}
	callee, err := e.dialDirect(ctx, int32(nodeID))
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { callee.Close() })
	if caller.Send(hello) != nil {
		return
	}
	var copying sync.WaitGroup
	for _, way := range [][2]*peer.Conn{{caller, callee}, {callee, caller}} {
		copying.Go(func() {
			defer cancel()
			copyFrames(way[0], way[1])
		})
	}
	copying.Wait()
}

func copyFrames(from, to *peer.Conn) {
	var frame []byte
	for err := error(nil); err == nil; {
		if frame, err = from.Receive(frame); err == nil {
			err = to.Send(frame)
		}
	}
}
