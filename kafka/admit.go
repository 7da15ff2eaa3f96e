package kafka

import (
	"time"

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
// request that can never fit closes its connection; one that does not fit now is retried.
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
	if len(l.waiting) > 0 && !e.urgent() || !e.Charge(bytes) { // Those that are overtaken get their turn by overdraw.
		l.waiting = append(l.waiting, e)
		l.armTimer()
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
	if len(l.waiting) == 0 && e.Charge(bytes) {
		return true
	}
	e.retain()
	e.conn.alone++ // Later requests must not overtake it.
	l.waiting = append(l.waiting, e)
	l.armTimer()
	return false
}

// resume starts a request whose memory has been granted.
func (l *loop) resume(e *exchange) {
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

func (l *loop) retryAdmission() {
	for len(l.waiting) > 0 {
		e := l.waiting[0]
		if e.conn.net.Closed() {
			l.waiting = l.waiting[1:]
			l.drop(e)
			continue
		}
		if !e.Charge(e.charged) && !e.overdraw() {
			return
		}
		l.waiting = l.waiting[1:]
		l.resume(e)
	}
	l.waiting = nil
}

// overdraftWait is how long a request waits for memory before it may exceed the limit.
const overdraftWait = time.Second

// overdraw lets one request at a time run without being charged. Requests that wait for memory hold their frames, so
// a few large ones would otherwise block each other, and all requests behind them, for ever.
func (e *exchange) overdraw() bool {
	s := e.conn.loop.server
	due := e.conn.hurried || s.o.Now().Sub(e.started) >= overdraftWait
	e.overdrawn = due && s.overdrawn.CompareAndSwap(false, true)
	return e.overdrawn
}

func (e *exchange) endOverdraft() {
	if e.overdrawn {
		e.overdrawn = false
		e.conn.loop.server.overdrawn.Store(false)
	}
}
