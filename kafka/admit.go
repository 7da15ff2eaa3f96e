package kafka

import (
	"millrace/kafka/errcode"
	"millrace/netio"
	"millrace/node/work"
	"millrace/perf"
)

// largeRequest is the estimated memory above which a request runs on the few workers for large requests. Decoding and answering
// it takes tens of milliseconds of CPU.
const largeRequest = 4 << 20

const requestTooLarge = "request would take more memory than half of queued.max.request.bytes"

// admit hands a request to a worker once its estimated memory fits the budget for bytes in flight (queued.max.request.bytes). A
// request that can never fit closes its connection; one that does not fit now waits (memorywait.go).
func (l *loop) admit(e *exchange) {
	version := e.version
	if e.api.key == keyApiVersions && version > e.api.max {
		l.server.errorCounts(e).add(errcode.UnsupportedVersion)
		l.reply(e, l.server.apiVersionsTooNew(e.correlation))
		return
	}
	if len(e.body) <= loopEstimateMax {
		bytes, err := e.api.estimate(version, e.body)
		l.estimated(e, bytes, err)
		return
	}
	l.server.node.Work.Run(work.Busy, func() {
		bytes, err := e.api.estimate(version, e.body)
		l.net.Post(&estimate{l, e, bytes, err})
	})
}

// estimate validates a request and returns the bytes of heap that it and its response will take.
func (a *api) estimate(version int16, body []byte) (int64, error) {
	var onElement func(int)
	if len(body) > loopEstimateMax {
		onElement = perf.GiveWayAt
	}
	size, err := a.request.Measure(version, body, onElement)
	return size.Decoded + size.Reply, err
}

// loopEstimateMax is the largest request whose memory an event loop estimates itself. Estimating takes up to 10 nanoseconds per
// byte.
const loopEstimateMax = 256 << 10

// estimate carries a request's memory estimate from a worker back to the loop.
type estimate struct {
	loop  *loop
	e     *exchange
	bytes int64
	err   error
}

// RunOnLoop continues the admission of the request.
func (s *estimate) RunOnLoop(*netio.Loop) { s.loop.estimated(s.e, s.bytes, s.err) }

// estimated charges a request's estimated memory and starts it, or queues it if that does not fit.
func (l *loop) estimated(e *exchange, bytes int64, err error) {
	switch {
	case err != nil:
		l.closeConn(e, err.Error())
		return
	case bytes > l.server.node.Config.QueuedRequestBytesMax/2:
		l.closeConn(e, requestTooLarge)
		return
	}
	e.charged = bytes
	if !e.Charge(bytes) {
		l.awaitMemory(e, bytes, func() { l.resume(e) })
		return
	}
	l.work(e)
}

// afford charges the memory that a request on the loop needs in addition to its frame. It returns false if the request must
// stop: either it can never fit and its connection was closed, or it does not fit now and will be restarted.
func (l *loop) afford(e *exchange, bytes int64) bool {
	switch {
	case e.charged > 0:
		return true // It was charged before it was restarted.
	case bytes > l.server.node.Config.QueuedRequestBytesMax/2:
		l.closeConn(e, requestTooLarge)
		return false
	}
	e.charged = bytes
	if e.Charge(bytes) {
		return true
	}
	e.retain()
	e.conn.alone++ // Later requests must not overtake it.
	l.awaitMemory(e, bytes, func() { l.resume(e) })
	return false
}

// resume starts a request whose memory has been granted, unless its client has left.
func (l *loop) resume(e *exchange) {
	if e.conn.net.Closed() {
		l.drop(e)
		return
	}

	e.started = l.server.o.Now()
	if e.api.class == onWorker {
		l.work(e)
		return
	}
	c := e.conn
	c.alone--
	e.api.start(l, e)
	c.pump()
}
