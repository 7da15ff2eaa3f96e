package kafka

import "time"

// lightDivisor gives the fraction of Thresholds.WindowsFrom that each connection may always have in progress.
const lightDivisor = 64

// enterWindow counts a new request, and stops reading its connection if that has to wait for its answers (package inflight).
func (l *loop) enterWindow(p *produceRequest) {
	c := p.e.conn
	p.frameBytes = int64(len(p.e.body))
	l.producing += p.frameBytes
	c.window.Take(p.frameBytes)
	p.windowBytes = c.window.Bytes()
	if l.mustWait(c) {
		c.net.Pause(true) //path: loops: a producer waits for its answers
	}
}

// leaveWindow counts the answer to a request, which has taken the given time. It never pauses, since a frame may be half read.
func (l *loop) leaveWindow(p *produceRequest, took time.Duration) {
	c := p.e.conn
	l.producing -= p.frameBytes
	c.window.Answer(p.frameBytes, p.windowBytes, took, l.server.node.FollowerRoundTrip()+p.timing.Sync)
	if !l.mustWait(c) {
		c.net.Pause(false)
	}
}

// mustWait is true only for a connection with a request in progress, whose answer will resume it.
func (l *loop) mustWait(c *conn) bool {
	from := l.server.thresholds.WindowsFrom
	return l.producing > from && c.window.Bytes() > from/lightDivisor && c.window.Full()
}
