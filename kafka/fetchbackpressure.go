package kafka

import "slices"

// A client may pipeline many fetches without reading any response. Its fetches are therefore answered one at a time: the next
// starts when no worker is building a response for the connection and the peer has read enough of the earlier ones.

// stall queues f if it has to wait for the peer to read, and reports whether it waits. The loop's timer retries it; see retryStalled.
func (l *loop) stall(f *fetchRequest) bool {
	c := f.e.conn
	if c.mayAnswer(f) {
		return false
	}

	// forget releases the frame. charged is the memory that the request was granted beyond that.
	if f.e.charged == 0 {
		f.e.forget() // The wait may be long. A wide request stays charged, because of its slots.
	}
	if len(c.stalled) == 0 {
		l.stalled = append(l.stalled, c)
	}
	c.stalled = append(c.stalled, f)
	f.e.waitsSince = c.loop.server.o.Now()
	l.armTimer()
	return true
}

// mayAnswer reports whether a response to f may be built now. No other fetch may be stalled, and the unsent bytes must be
// small, both absolutely and relative to what the peer has read. The oldest request always proceeds, because later responses
// wait for it.
func (c *conn) mayAnswer(f *fetchRequest) bool {
	if c.fetching {
		return false
	}

	unsentMax := min(c.loop.server.node.Config.OutboundBytesMax, c.net.TakenBytes()/2)
	keepsUp := len(c.stalled) == 0 && c.net.OutboundBytes() <= unsentMax
	return keepsUp || f.e.First()
}

// firstReplyMax limits the first Fetch response on a connection.
const firstReplyMax = 256 << 10

// credit returns the largest Fetch response allowed on the connection. It doubles with each full response that the peer reads,
// so little is built for a peer that asks for much and never reads. It also doubles if the next batch did not fit, or a trickle
// of records in one partition would keep a large batch of a later one out for a long time.
func (c *conn) credit() int { return firstReplyMax + int(c.net.TakenBytes()) + c.unusedCredit }

// retryStalled retries the fetches that are waiting for their peers to read.
func (l *loop) retryStalled() {
	conns := l.stalled
	l.stalled = nil
	for _, c := range conns {
		l.retryStalledOf(c)
	}
}

func (l *loop) retryStalledOf(c *conn) {
	waiting := c.stalled
	c.stalled = nil
	for i, f := range waiting {
		if c.net.Closed() {
			l.abandonStalled(waiting[i:])
			break
		}
		f.e.waited += l.server.o.Now().Sub(f.e.waitsSince)
		l.attempt(f) // It stalls again if necessary.
	}
}

func (l *loop) abandonStalled(list []*fetchRequest) {
	for _, f := range list {
		e := f.e
		l.freeFetch(f)
		l.drop(e)
	}
}

// dropStalled drops the stalled fetches of a closed connection.
func (c *conn) dropStalled() {
	list := c.stalled
	c.stalled = nil
	if len(list) > 0 {
		c.loop.stalled = slices.DeleteFunc(c.loop.stalled, func(other *conn) bool { return other == c })
	}
	c.loop.abandonStalled(list)
}
