package kafka

import (
	"bytes"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine"
	"millrace/kafka/call"
	"millrace/kafka/purgatory"
	"millrace/kafka/wire"
	"millrace/meta/cluster"
	"millrace/netio"
	"millrace/node/work"
	"millrace/perf"
)

// job is a request that runs on a worker, and is the request's call.Transport. It passes through these stages: the loop admits
// it against the memory budget (admit.go); a worker decodes it and runs the handler; Reply encodes the response, on the worker
// or later on another goroutine; and the loop sends it and throttles the client.
type job struct {
	request  call.Request
	loop     *loop
	e        *exchange
	class    work.Class
	detached bool         // no slice of the body points into the frame
	reserved int          // partitions counted in Server.wide
	reply    *perf.Buffer // If nil, the connection is closed.
	reason   string       // Why the connection is closed.

	wait purgatory.Wait[*engine.Shard] // see workerWait
	next atomic.Pointer[job]           // The job that waits for this one's handler, or this job once that has returned.
}

func (l *loop) work(e *exchange) {
	j := &job{loop: l, e: e, reason: "the handler returned no response"}
	j.request = call.Request{Ctx: l.server.ctx, Version: e.version, ClientID: string(e.clientID), Listener: e.conn.advertisedListener(),
		Remote: e.Conn.RemoteAddress(), Connection: e.Conn.ID(), Session: e.conn.session,
		Lookup: l.server.node.Lookup(), Quota: e.conn.quota, Transport: j}
	j.class = l.classOf(e)
	if e.api.key == keyListOffsets { // A search by time reads the log.
		l.watchWorker(&j.wait, e.conn)
	}
	switch c := l.server.catchUpOf(e.api); {
	case e.api.key == keyApiVersions:
		j.run() // Clients send it first, it takes microseconds, and slow requests must not delay it.
	case c != nil && c.needed(e):
		c.then(func() { l.server.node.Work.Run(j.class, j.run) })
	case e.api.overlaps:
		e.conn.runInOrder(j)
		l.net.Yield()
	default:
		l.server.node.Work.Run(j.class, j.run)
		l.net.Yield() // The coordinator yields too, and would otherwise be left behind a loop that waits with the only P.
	}
}

// classOf picks the queue of an admitted request, so that none waits behind many far more expensive ones.
func (l *loop) classOf(e *exchange) work.Class {
	switch {
	case e.charged > largeRequest:
		return work.Large
	case e.api.rewrites:
		return work.Busy
	case e.urgent():
		return work.Urgent
	case e.api.key == keyMetadata && asksForAllTopics(e.version, e.body) && l.server.node.Image().PartitionCount() >= widePartitionsMin:
		return work.Wide
	}
	return work.Ordinary
}

// urgent reports whether a request is small and keeps a member in its group, commits offsets or moves a transaction on.
func (e *exchange) urgent() bool {
	switch kmsg.Key(e.api.key) {
	case kmsg.OffsetCommit, kmsg.JoinGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.SyncGroup,
		kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.StreamsGroupHeartbeat,
		kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn, kmsg.TxnOffsetCommit:
		return e.charged <= largeRequest
	}
	return false
}

// asksForAllTopics reports whether a Metadata request begins with a null list, which version 0 writes as an empty one.
func asksForAllTopics(version int16, body []byte) bool {
	switch {
	case version == 0:
		return bytes.HasPrefix(body, []byte{0, 0, 0, 0})
	case version < 9:
		return bytes.HasPrefix(body, []byte{0xff})
	}
	return bytes.HasPrefix(body, []byte{0})
}

func (j *job) run() {
	if err := j.decode(); err != nil {
		j.reason = "malformed request: " + err.Error()
		j.loop.net.Post(j)
		return
	}
	var response kmsg.Response
	j.request.Quota.During(func() { response = j.e.api.answer(&j.request) })
	if _, pending := response.(call.Pending); !pending {
		j.Reply(response)
	}
}

// Reply implements call.Transport.
func (j *job) Reply(response kmsg.Response) {
	r := &j.request
	j.e.api.audit(r, response)
	switch {
	case response == nil:
	case j.e.api.inPlace != nil: // encoding is most of its work, so the throttle is set in the encoded bytes
		response.SetVersion(r.Version)
		r.Quota.During(func() { j.encode(response, r.ReplyBytes) })
		j.throttle(response)
	default:
		response.SetVersion(r.Version)
		j.throttle(response)
		j.encodeBounded(response)
	}
	if j.reserved > 0 {
		j.loop.server.wide.release(j.reserved)
	}
	j.loop.net.Post(j)
}

func (j *job) throttle(response kmsg.Response) {
	r := &j.request
	r.Throttle.Add(r.Quota.Record(cluster.RequestPercentage, 0), cluster.RequestPercentage)
	if t, ok := response.(kmsg.SetThrottleResponse); ok && r.Throttle.Wait > 0 {
		t.SetThrottle(r.Throttle.Milliseconds())
	}
}

// encodeBounded encodes a response whose size is only estimated, and drops it if it exceeds the room left for unsent responses.
func (j *job) encodeBounded(response kmsg.Response) {
	s, estimate := j.loop.server, j.request.ReplyBytes
	if int64(estimate) > s.node.Config.OutboundBytesMax && j.reserved == 0 { // Large responses are encoded one at a time.
		j.reserved = estimate / widePartitionOnWire
		s.wide.acquire(j.reserved)
	}
	room := 4096 + estimate
	if j.e.charged > largeRequest { // The response may echo the whole request, and unused room costs nothing.
		room += perf.PooledBytesMax + 2*int(j.e.charged)
	}
	j.encode(response, room)
	if int64(len(j.reply.B)) > max(s.replyRoom(j.e.Conn)/2, leastReply) {
		j.reply.Release()
		j.reply, j.reason = nil, "the response is too large while slow readers hold much of queued.max.request.bytes"
	}
}

func (j *job) encode(response kmsg.Response, room int) {
	j.loop.server.countErrors(j.e, response)
	j.reply = j.loop.server.o.Pool.Reserve(room)
	j.reply.B = response.AppendTo(wire.BeginReply(j.reply.B, j.e.correlation, j.e.flexible() && j.e.api.key != keyApiVersions))
	wire.EndReply(j.reply.B)
}

// RunOnLoop sends the response.
func (j *job) RunOnLoop(*netio.Loop) {
	j.loop.polls.Remove(&j.wait)
	j.loop.server.answered(j.e)
	if j.reply == nil {
		j.loop.closeConn(j.e, j.reason)
		return
	}
	c := j.e.conn
	if heartbeat, ok := j.request.Body.(*kmsg.ShareGroupHeartbeatRequest); ok {
		c.noteShareHeartbeat(heartbeat.GroupID)
	}
	c.followMembership(j.request.Body, j.e.code)
	c.mute(j.request.Throttle)
	if c.turnsAway(j.e.api) {
		j.e.Reply(j.reply)
		c.net.Close("no contact with a controller: the client should ask another broker")
		c.finished(j.e)
		return
	}
	j.loop.reply(j.e, j.reply)
}

// Forget implements call.Transport.
func (j *job) Forget() { j.loop.net.Post((*forgotten)(j.e)) }

// forgotten is an exchange whose request has been decoded and is now waiting.
type forgotten exchange

// RunOnLoop releases the request's frame.
func (f *forgotten) RunOnLoop(*netio.Loop) {
	e := (*exchange)(f)
	e.forget()
	e.conn.waits = true
	e.conn.giveUp()
}
