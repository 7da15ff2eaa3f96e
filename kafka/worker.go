package kafka

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/meta/cluster"
	"millrace/netio"
	"millrace/node/work"
	"millrace/perf"
)

// largeRequest is the memory from which on a request goes to the few workers for large ones: decoding and answering
// it takes tens of milliseconds of a processor.
const largeRequest = 4 << 20

const requestTooLarge = "request would take more memory than half of queued.max.request.bytes"

// admit lets a request go to a worker when what it will take fits into the bytes in flight. One that can
// never fit closes its connection; one that does not fit now is tried again.
func (l *loop) admit(e *exchange) {
	version := e.version
	if e.api.key == keyApiVersions && version > e.api.max {
		l.reply(e, l.server.apiVersionsTooNew(e.correlation))
		return
	}
	if len(e.body) <= loopEstimateMax {
		bytes, err := e.api.estimate(version, e.body)
		l.estimated(e, bytes, err)
		return
	}
	l.server.node.Work.Run(work.Busy, func() {
		l.server.o.Lender.During(func() {
			bytes, err := e.api.estimate(version, e.body)
			l.net.Post(&estimate{l, e, bytes, err})
		})
	})
}

// loopEstimateMax is the size of the largest request whose memory an event loop estimates itself: that takes up to 10
// nanoseconds a byte.
const loopEstimateMax = 256 << 10

// giveWayAt lets others have their turn after every 512 elements that a worker reads, some 50 microseconds.
func giveWayAt(element int) {
	if element%512 == 511 {
		perf.GiveWay()
	}
}

// estimate is what a worker found that a request will take.
type estimate struct {
	loop  *loop
	e     *exchange
	bytes int64
	err   error
}

// RunOnLoop goes on with the request.
func (s *estimate) RunOnLoop(*netio.Loop) { s.loop.estimated(s.e, s.bytes, s.err) }

// estimated lets a request go on that will take so much.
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
	if len(l.waiting) > 0 || !e.Charge(bytes) {
		l.waiting = append(l.waiting, e)
		l.armTimer()
		return
	}
	l.work(e)
}

// wideRequest is the number of partitions from which on a Produce or Fetch is counted beyond its frame: below,
// what is kept of each is small beside the rest.
const wideRequest = 4096

// afford counts what a request that runs on the loop takes beside its frame. It returns false when the request
// is not to go on: it can never fit and was closed, or it does not fit now and will be started again.
func (l *loop) afford(e *exchange, bytes int64) bool {
	switch {
	case e.charged > 0:
		return true // it has waited for it
	case bytes > l.server.node.Config.QueuedRequestBytesMax/2:
		l.closeConn(e, requestTooLarge)
		return false
	}
	e.charged = bytes
	if len(l.waiting) == 0 && e.Charge(bytes) {
		return true
	}
	e.retain()
	e.conn.alone++ // those behind it stay behind it
	l.waiting = append(l.waiting, e)
	l.armTimer()
	return false
}

// resume starts a request whose bytes were granted.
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

// job is a request on its way through a worker and back.
type job struct {
	loop   *loop
	e      *exchange
	reply  *perf.Buffer // nil: close the connection
	reason string

	throttling throttling
}

func (l *loop) work(e *exchange) {
	j := &job{loop: l, e: e}
	r := &request{lookup: l.server.node.Lookup(), ctx: l.server.ctx, key: e.api.key, version: e.version, clientID: string(e.clientID),
		quota: e.conn.quota, conn: e.conn.net, listener: e.conn.net.Listener(), remote: e.conn.net.RemoteAddress()}
	if r.key == keyApiVersions {
		j.do(r) // a client begins with it, it costs microseconds, and slow requests must not hold it up
		return
	}
	if e.charged > largeRequest {
		l.server.node.Work.Run(work.Large, func() { l.server.o.Lender.During(func() { j.do(r) }) })
		return
	}
	l.server.node.Work.Run(work.Ordinary, func() { j.do(r) })
}

func (j *job) do(r *request) {
	s := j.loop.server
	if j.e.api.write != nil {
		r.frame = j.e.body
		r.quota.During(func() { j.reply = j.e.api.write(s, r, j.lease) })
		if r.wide > 0 {
			defer s.wide.release(r.wide)
		}
		j.written(r)
		return
	}
	r.body = kmsg.RequestForKey(r.key)
	r.body.SetVersion(r.version)
	if err := r.decode(j.e); err != nil {
		j.reason = "malformed request: " + err.Error()
		j.loop.net.Post(j)
		return
	}
	if j.e.api.later != nil {
		r.finish = func(response kmsg.Response) { j.finish(r, response) }
		r.forget = func() { j.loop.net.Post((*forgotten)(j.e)) }
		r.quota.During(func() { j.e.api.later(s, r) })
		return
	}
	var response kmsg.Response
	r.quota.During(func() { response = j.e.api.handle(s, r) })
	if r.wide > 0 {
		defer s.wide.release(r.wide)
	}
	j.finish(r, response)
}

// finish encodes the answer and sends it to the loop.
func (j *job) finish(r *request, response kmsg.Response) {
	j.count(r)
	if response != nil {
		if t, ok := response.(kmsg.SetThrottleResponse); ok && r.throttling.wait > 0 {
			t.SetThrottle(r.throttling.milliseconds())
		}
		response.SetVersion(r.version)
		s := j.loop.server
		if int64(r.bytes) > s.node.Config.OutboundBytesMax && r.wide == 0 { // large ones are written one after the other
			n := r.bytes / widePartitionOnWire
			s.wide.acquire(n)
			defer s.wide.release(n)
		}
		room := 4096 + r.bytes
		if j.e.charged > largeRequest { // the response may repeat all that was named; room that stays unused is free
			room += perf.PooledBytesMax + 2*int(j.e.charged)
		}
		j.reply = j.lease(room)
		j.reply.B = response.AppendTo(j.reply.B)
		if r.conn != nil && int64(len(j.reply.B)) > max(s.replyRoom(r.conn)/2, leastReply) {
			j.reply.Release()
			j.reply, j.reason = nil, "the answer is large while much waits for slow readers"
		}
	}
	j.send()
}

// written sends an answer that was written in place to the loop.
func (j *job) written(r *request) {
	j.count(r)
	if j.reply != nil && r.throttleAt > 0 {
		binary.BigEndian.PutUint32(j.reply.B[r.throttleAt:], uint32(r.throttling.milliseconds()))
	}
	j.send()
}

// count notes what the request took of its client's quotas.
func (j *job) count(r *request) {
	r.throttling.add(r.quota.Record(cluster.RequestPercentage, 0), cluster.RequestPercentage)
	j.throttling, j.reason = r.throttling, r.reason
}

// lease returns a buffer with room for an answer of so many bytes, which begins with its header.
func (j *job) lease(bytes int) *perf.Buffer {
	b := j.loop.server.o.Pool.Reserve(bytes)
	b.B = beginReply(b.B, j.e.correlation, j.e.flexible() && j.e.api.key != keyApiVersions)
	return b
}

func (j *job) send() {
	if j.reply != nil {
		endReply(j.reply.B)
	}
	j.loop.net.Post(j)
}

// forgotten is an exchange whose request was read and waits.
type forgotten exchange

// RunOnLoop gives the request's bytes back.
func (f *forgotten) RunOnLoop(*netio.Loop) {
	e := (*exchange)(f)
	e.forget()
	e.conn.waits = true
	e.conn.giveUp()
}

// RunOnLoop sends the answer.
func (j *job) RunOnLoop(*netio.Loop) {
	s := j.loop.server
	s.answered(j.e)
	if j.reply == nil {
		if j.reason == "" {
			j.reason = "request is not answered"
		}
		j.loop.closeConn(j.e, j.reason)
		return
	}
	j.e.conn.mute(j.throttling)
	j.loop.reply(j.e, j.reply)
}
