package kafka

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/legacy"
	"millrace/kafka/recordbatch"
	"millrace/kafka/wire"
	"millrace/meta/cluster"
	"millrace/netio"
	"millrace/node/tier"
	"millrace/node/work"
	"millrace/packed"
	"millrace/perf"
)

// oldRequest is a Produce or Fetch in a version that Kafka 4 has removed. It begins like any request on a worker, where package
// legacy rewrites it. The loop then runs it in the oldest current version, and a worker converts the response.
type oldRequest struct {
	loop    *loop
	e       *exchange
	version int16  // as it was sent
	body    []byte // The rewritten request, until the loop takes it.

	produce *legacy.Produce
	fetch   *legacy.Fetch
	logs    map[topicPartition]tier.Log // those that the Fetch has read

	reply   *perf.Buffer // The converted response; nil if there is none.
	surplus int          // The bytes of a Fetch response that the current version does not charge to the quota.
}

type topicPartition struct {
	topic     string
	partition int32
}

// rewriting returns the row under which the old versions of an API on the event loop begin.
func (s *Server) rewriting(a *api) *api {
	row := workerRow(a.key, a.name, 0, a.min-1, -1, a.needs, s.rewrite, "")
	row.rewrites = true
	return &row
}

func (s *Server) rewrite(r *call.Request) kmsg.Response {
	j := r.Transport.(*job)
	o := &oldRequest{loop: j.loop, e: j.e, version: r.Version}
	switch req := r.Body.(type) {
	case *kmsg.FetchRequest:
		now := s.o.Now()
		o.fetch = legacy.NewFetch(req, now)
		o.logs = map[topicPartition]tier.Log{}
		o.body = o.fetch.Request(now)
	case *kmsg.ProduceRequest:
		o.rewriteProduce(r, req, false /* expands */)
		return call.Pending{}
	}
	o.loop.net.Post(o)
	return call.Pending{}
}

// rewriteProduce rewrites a request and posts it to its loop. It begins again in work.Expanding if a batch expands too much for another
// class (see expansionMax), and with the overdraft if the memory budget has no room.
func (o *oldRequest) rewriteProduce(r *call.Request, req *kmsg.ProduceRequest, expands bool) {
	s := o.loop.server
	limits := &oldLimits{server: s, request: r, e: o.e, expands: expands, credit: expansionSlack}
	c := s.converters.Get().(*legacy.Converter)
	c.Memory = packed.Memory{Pool: s.o.Pool, Charge: limits.charge, Yields: true}
	o.produce, o.body = c.Produce(req, limits)
	c.Memory = packed.Memory{}
	s.converters.Put(c)

	failed := func(cause error) bool {
		return slices.ContainsFunc(o.produce.Faults(), func(err error) bool { return errors.Is(err, cause) })
	}
	starved := failed(recordbatch.ErrMemory) && !o.e.overdrawn
	demoted := limits.lowered && failed(recordbatch.ErrTooLarge)
	if !starved && !demoted {
		o.loop.net.Post(o)
		return
	}

	o.produce, o.body = nil, nil
	o.e.Uncharge(limits.keptCharged)
	expands = expands || demoted
	class := work.Busy
	if expands {
		class = work.Expanding
	}
	again := func() {
		s.node.Work.Run(class, func() { r.Quota.During(func() { o.rewriteProduce(r, req, expands) }) })
	}
	if starved {
		o.loop.net.Post(loopTask(func() { o.loop.awaitMemory(o.e, onlyOverdraft, again) }))
	} else {
		again()
	}
}

// oldLimits implements legacy.Limits.
type oldLimits struct {
	server  *Server
	request *call.Request
	e       *exchange
	expands bool
	credit  int64 // What is left of expansionSlack.
	lowered bool  // Whether a limit was below that of its topic.

	keptCharged int64 // The converted batches that are charged to the budget.
	keptBeyond  int64 // Those that the overdraft covers.
}

func (l *oldLimits) Decompressed(topic string, setBytes int) (bytesMax int64, allowed bool) {
	n, session := l.server.node, l.request.Session
	if session != nil && !session.Rights().Allows(acl.Write, acl.Topic, topic) {
		return 0, false
	}
	bytesMax = n.Config.ProduceDecodedBytesMax
	if t := n.Image().TopicByName([]byte(topic)); t != nil {
		bytesMax = n.Config.DecodedLimit(n.Settings().Topic(t.Configs)).Bytes
	}
	bytesMax = min(bytesMax, n.Config.QueuedRequestBytesMax/4) // The conversion takes three times as much.
	if most := expansionMax*int64(setBytes) + l.credit; !l.expands && most < bytesMax {
		bytesMax, l.credit, l.lowered = most, l.credit/2, true
	}
	return bytesMax, true
}

// Keep bounds the overdraft too, since all batches of a request are converted before the first is written.
func (l *oldLimits) Keep(bytes int) bool {
	switch {
	case bytes <= leastReply:
		return true
	case l.e.Charge(int64(bytes)):
		l.keptCharged += int64(bytes)
		return true
	}
	l.keptBeyond += int64(bytes)
	return l.e.overdrawn && l.keptBeyond <= l.server.node.Config.QueuedRequestBytesMax/2
}

// charge counts decompressed messages twice, since they are copied into a list of records. With the overdraft it counts nothing.
func (l *oldLimits) charge(bytes int64) bool {
	if l.e.overdrawn {
		return true
	}
	if bytes < 0 {
		l.e.Uncharge(-2 * bytes)
	}
	return bytes < 0 || l.e.Charge(2*bytes)
}

// RunOnLoop runs the rewritten request, or sends the converted response.
func (o *oldRequest) RunOnLoop(*netio.Loop) {
	l, e, c := o.loop, o.e, o.e.conn
	version := int16(legacy.ProduceVersion)
	if o.fetch != nil {
		version = legacy.FetchVersion
	}
	if o.surplus > 0 {
		c.quota.Record(cluster.ConsumerByteRate, float64(o.surplus))
	}
	switch {
	case o.reply != nil:
		e.old = nil
		l.reply(e, o.reply)
	case c.net.Closed():
		l.drop(e)
	case o.body == nil:
		l.closeConn(e, "the response cannot be converted")
	default:
		if e.api.rewrites {
			c.alone--
		}
		if o.fetch != nil { // A long poll holds no memory, and each round is charged anew.
			e.Forget()
			e.clientID = nil
		}
		e.api, e.version, e.body, e.charged, e.old = l.server.table[e.api.key], version, o.body, 0, o
		o.body, o.surplus = nil, 0
		c.quota.During(func() { e.api.start(l, e) })
		c.pump()
	}
}

// explain gives the partitions that were refused for their lack of records the reason why they had none.
func (o *oldRequest) explain(p *produceRequest) {
	s, slots, faults := o.loop.server, p.slots, o.produce.Faults()
	for _, t := range p.topics {
		for i, fault := range faults[:t.slots] {
			if fault == nil || slots[i].code != errcode.InvalidRecord {
				continue
			}
			slots[i].code = legacy.Code(fault)
			if s.largeBatches.Due(time.Minute) { // Old responses have no message.
				s.o.Logger.Warn("batch refused", "topic", string(p.names[t.nameFrom:t.nameTo]), "err", fault.Error())
			}
		}
		slots, faults = slots[t.slots:], faults[t.slots:]
	}
}

// convert takes ownership of the response to the rewritten request.
func (o *oldRequest) convert(reply *perf.Buffer) {
	s, q := o.loop.server, o.e.conn.quota
	room := min(s.fetchRoom(o.e.Conn), s.node.Config.FetchBytesMax)
	if burst, limited := q.Burst(cluster.ConsumerByteRate); limited {
		room = int(min(float64(room), burst))
	}
	s.node.Work.Run(work.Busy, func() {
		q.During(func() { o.convertOnWorker(reply, room) })
		o.loop.net.Post(o)
	})
}

// convertedMax bounds the messages of a Fetch response as a multiple of its batches. The consumer asks again for the rest.
const convertedMax = 8

func (o *oldRequest) convertOnWorker(reply *perf.Buffer, room int) {
	const headerBytes = 8 // the length and the correlation ID
	s := o.loop.server
	if outline := o.e.outline; outline != nil {
		o.e.outline = nil
		if s.fillHoles(reply, outline) != nil { // The connection closes, and the next fetch learns what has become of the record.
			reply.Release()
			return
		}
	}

	flat := s.o.Pool.Reserve(reply.Len())
	defer flat.Release()
	flat.B = reply.AppendTo(flat.B)
	reply.Release()
	body := flat.B[headerBytes:]
	var response kmsg.Response
	size := len(body)
	if o.produce != nil {
		response, _ = o.produce.Response(body)
	} else {
		for room = min(room, max(convertedMax*len(body), leastReply)); room > leastReply && !o.e.Charge(int64(room)); {
			room = max(room/4, leastReply)
		}
		c := s.converters.Get().(*legacy.Converter)
		c.Memory = packed.Memory{Pool: s.o.Pool, Yields: true}
		scratch := s.o.Pool.Reserve(max(room, len(body)))
		defer scratch.Release()
		fetched, messageBytes, err := c.Response(o.fetch, body, scratch.B, room, s.o.Now())
		s.converters.Put(c)
		if fetched != nil {
			response, size, o.surplus = fetched, size+messageBytes, messageBytes-len(body)
		} else if err == nil {
			o.body = o.fetch.Request(s.o.Now())
		}
		if isOversize(messageBytes, room) && !s.chargeOversize(o.e, messageBytes) && o.replyInOutline(fetched) {
			return
		}
	}
	if response != nil {
		o.reply = s.o.Pool.Reserve(headerBytes + size)
		o.reply.B = response.AppendTo(wire.BeginReply(o.reply.B, o.e.correlation, false))
		wire.EndReply(o.reply.B)
	}
}

// replyInOutline makes o.reply of a response without the payloads of its oversize message, and reports whether it could.
func (o *oldRequest) replyInOutline(response *kmsg.FetchResponse) bool {
	m, ok := legacy.SplitOversize(response)
	if !ok {
		return false
	}
	o.e.outline = newOutline(o.logs[topicPartition{m.Topic, m.Partition}], m.Record.Offset, m.Message, recordPayloads(&m.Record))

	o.reply = o.loop.server.o.Pool.Get(replyOverhead + len(m.Before) + len(o.e.outline.rest) + len(m.After))
	w := replyWriter{b: wire.BeginReply(o.reply.B, o.e.correlation, false)}
	w.b = append(w.b, m.Before...)
	o.e.outline.writeTo(&w)
	w.b = append(w.b, m.After...)
	o.reply.B, o.reply.Splices = w.b, w.splices
	binary.BigEndian.PutUint32(o.reply.B, uint32(o.reply.Len()-4))
	return true
}
