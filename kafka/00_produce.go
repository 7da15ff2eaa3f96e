package kafka

import (
	"fmt"
	"slices"
	"time"

	"millrace/access/acl"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/kafka/errcode"
	"millrace/kafka/purgatory"
	"millrace/kafka/recordbatch"
	"millrace/kafka/wire"
	"millrace/meta/cluster"
	"millrace/node"
)

// Produce, key 0, versions 3 to 13 (KIP-98, KIP-467 record errors from v8, KIP-516 topic ids from v13,
// KIP-951 leader hints from v10).
// The request is walked in place twice: once to see that it is whole, so that a request that is cut appends
// nothing, and once to append. The answer leaves when every partition's append is where acks asks for.

// errZstdVersion refuses zstd from clients whose version does not know it (KIP-110).
var errZstdVersion = fmt.Errorf("%w: zstd needs Produce version 7", recordbatch.ErrUnsupportedCodec)

// produceRequest is a request whose appends are under way. It is pooled per loop. The stages, in order: the frame is
// checked to be whole; a request of many partitions is charged against the bytes in flight, and waits if it does not
// fit; the client's quota is charged; each batch is looked up, validated and submitted, on the loop up to loopWorkMax
// and on a worker beyond; the response is sent when the last append has come back through Appended.
type produceRequest struct {
	e       *exchange
	acks    int16
	failed  bool // a partition got an error
	pending int  // appends that are not done
	topics  []produceTopic
	slots   []produceSlot
	names   []byte // of the topics, copied: the frame is gone when the answer is made

	rest           wire.Reader // what is not appended yet, in the frame
	topicsLeft     int         // in rest, beside the one at hand
	partitionsLeft int         // in rest, of the one at hand
	refusal        int16       // where set, every partition gets it and nothing is appended
	work           int64       // that appending took, see loopWorkMax
	accepted       int64       // bytes of batches
	recordErrors   int         // listed so far
	throttled      int32       // milliseconds that the client has to wait

	timeout time.Duration

	// Only with a transactional id; see producetxn.go.
	transactional   bool
	enrols          bool // the walk stopped to ask the coordinator
	transactionalID string
	enrolments      map[model.ShardID]*enrolment

	// Only in a cluster.
	deadline  int64
	wait      purgatory.Wait[*engine.Shard]
	catchesUp bool // the walk stopped for a newer cluster state
	released  bool // its records no longer count as bytes in flight

	away bool           // a worker has all but e and done
	done *engine.Append // finished meanwhile
}

type produceTopic struct {
	nameFrom, nameTo int
	id               model.TopicID
	slots            int
}

type produceSlot struct {
	partition  int32
	code       int16
	baseOffset int64
	appendTime int64
	logStart   int64
	bad        *recordErrors
	message    string        // empty: null
	shard      *engine.Shard // while its append is under way
	lastOffset int64         // of that append
}

// produce starts a Produce request.
func (l *loop) produce(e *exchange) {
	most := l.server.node.Config.QueuedRequestBytesMax / 2 / producedPartitionBytes // others do not fit
	size, whole := checkProduce(wire.NewReader(e.body, e.flexible()), e.version, int(most))
	if !whole {
		l.closeConn(e, "malformed Produce request, or one of too many partitions")
		return
	}
	if n := size.topics + size.partitions; n > wideRequest && !l.afford(e, int64(n)*producedPartitionBytes) {
		return
	}
	p := l.newProduce(e)
	// Growing by append would leave several times as much garbage.
	p.slots, p.names = slices.Grow(p.slots, size.partitions), slices.Grow(p.names, size.nameBytes)
	p.topics = slices.Grow(p.topics, size.topics)
	p.throttled = e.conn.throttle(cluster.ProducerByteRate, float64(len(e.body)))
	p.rest = wire.NewReader(e.body, e.flexible())
	id, transactional := p.rest.NullableString()
	p.acks = p.rest.Int16()
	p.timeout = time.Duration(p.rest.Int32()) * time.Millisecond
	switch {
	case p.acks < -1 || p.acks > 1:
		p.refusal = errcode.InvalidRequiredAcks
	case transactional:
		p.refusal = p.beginTransactional(id)
	}
	p.topicsLeft = p.rest.Array(1)
	l.appendRest(p)
}

// appendRest appends what is left of a request, as far as the loop may.
func (l *loop) appendRest(p *produceRequest) {
	if l.producer.walk(p) {
		l.submitted(p)
	} else {
		l.leave(p)
	}
}

func (p *produceRequest) ref(t *produceTopic) node.TopicRef {
	return node.TopicRef{Name: p.names[t.nameFrom:t.nameTo], ID: t.id, ByID: p.e.version >= 13, Session: p.e.conn.session, Operation: acl.Write}
}

// producedPartitionBytes is about what a partition of a request takes: its slot, its place in the answer, and
// the message of an error.
const producedPartitionBytes = 256

// produceSize counts what a request names.
type produceSize struct{ topics, partitions, nameBytes int }

// checkProduce tells whether a request is whole and names no more than most topics and partitions together.
func checkProduce(r wire.Reader, version int16, most int) (size produceSize, whole bool) {
	r.NullableString()
	r.Int16()
	r.Int32()
	for range r.Array(1) {
		if version >= 13 {
			r.Take(len(model.TopicID{}))
		} else if name, ok := r.NullableString(); ok {
			size.nameBytes += len(name)
		} else {
			return size, false
		}
		n := r.Array(6)
		size.topics++
		size.partitions += n
		if size.topics+size.partitions > most {
			return size, false
		}
		for range n {
			r.Int32()
			r.NullableBytes()
			r.SkipTags()
		}
		r.SkipTags()
	}
	r.SkipTags()
	return size, !r.Bad()
}

// Appended implements engine.Owner.
func (p *produceRequest) Appended(a *engine.Append) {
	if p.away { // a worker has the slots
		a.Next, p.done = p.done, a
		return
	}
	p.finished(a)
	if p.pending == 0 {
		p.e.conn.loop.produced(p)
	}
}

// finished notes what became of an append.
func (p *produceRequest) finished(a *engine.Append) {
	s := &p.slots[a.Slot]
	if a.Err != nil {
		s.code, s.message, p.failed = p.e.conn.loop.server.codeOfAppend(s.shard, a.Err), a.Err.Error(), true
	}
	if a.Err == nil || a.Err == errNotReplicated || s.code == errcode.NotEnoughReplicasAfterAppend {
		s.baseOffset, s.logStart = a.BaseOffset, a.LogStartOffset
		if a.Duplicate || a.Header.Flags&model.FlagLogAppendTime != 0 {
			s.appendTime = a.MaxTimestamp
		}
	}
	s.shard = nil
	p.pending--
	p.e.conn.loop.freeAppend(a)
}

// produced answers a request all of whose appends are done. Without acknowledgements the only sign of an
// error is the end of the connection.
func (l *loop) produced(p *produceRequest) {
	e := p.e
	l.polls.Remove(&p.wait)
	l.server.answered(e)
	l.server.metrics.ProducedBytes.Add(p.accepted)
	e.conn.client.Produced.Add(p.accepted)
	switch {
	case p.acks != 0:
		l.replyProduce(p)
	case p.failed:
		l.closeConn(e, "produce without acknowledgement failed")
	default:
		l.drop(e)
	}
	l.freeProduce(p)
}

func (l *loop) replyProduce(p *produceRequest) {
	e, flexible := p.e, p.e.flexible()
	size := 64 + len(p.names) + len(p.topics)*32 + len(p.slots)*64
	for i := range p.slots {
		size += len(p.slots[i].message) + p.slots[i].bad.wireBytes()
	}
	reply := l.server.o.Pool.Reserve(size)
	b := wire.BeginReply(reply.B, e.correlation, flexible)
	b = wire.AppendArrayLength(b, len(p.topics), flexible)
	slots, hints := p.slots, l.server.leaderHints(e, produceHintVersion)
	for i := range p.topics {
		t := &p.topics[i]
		if e.version >= 13 {
			b = append(b, t.id[:]...)
		} else {
			b = wire.AppendString(b, p.names[t.nameFrom:t.nameTo], flexible)
		}
		b = wire.AppendArrayLength(b, t.slots, flexible)
		for j := range slots[:t.slots] {
			s := &slots[j]
			b = s.append(b, e.version, flexible)
			if hints.wanted(s.code) {
				b = hints.appendLeader(b, produceHintTag, p.ref(t), s.partition)
			} else {
				b = wire.AppendNoTags(b, flexible)
			}
		}
		slots = slots[t.slots:]
		b = wire.AppendNoTags(b, flexible)
	}
	b = wire.AppendInt32(b, p.throttled)
	reply.B = hints.appendEndpoints(b, e)
	wire.EndReply(reply.B)
	l.reply(e, reply)
}

func (s *produceSlot) append(b []byte, version int16, flexible bool) []byte {
	b = wire.AppendInt32(b, s.partition)
	b = wire.AppendInt16(b, s.code)
	b = wire.AppendInt64(b, s.baseOffset)
	b = wire.AppendInt64(b, s.appendTime)
	if version >= 5 {
		b = wire.AppendInt64(b, s.logStart)
	}
	if version >= 8 {
		b = s.bad.append(b, flexible)
		if s.message == "" {
			b = wire.AppendNullString(b, flexible)
		} else {
			b = wire.AppendString(b, s.message, flexible)
		}
	}
	return b
}

func (l *loop) newProduce(e *exchange) *produceRequest {
	if n := len(l.freeProduces); n > 0 {
		p := l.freeProduces[n-1]
		l.freeProduces = l.freeProduces[:n-1]
		l.freeBytes -= p.holds()
		p.e = e
		return p
	}
	return &produceRequest{e: e}
}

func (l *loop) freeProduce(p *produceRequest) {
	clear(p.slots)
	*p = produceRequest{topics: p.topics[:0], slots: p.slots[:0], names: p.names[:0]}
	if l.keeps(len(l.freeProduces), p.holds()) {
		l.freeProduces = append(l.freeProduces, p)
	}
}

// holds returns about the bytes that a free request keeps.
func (p *produceRequest) holds() int {
	return (cap(p.topics)+cap(p.slots))*producedPartitionBytes + cap(p.names)
}

func (l *loop) newAppend() *engine.Append {
	a := l.freeAppends
	if a == nil {
		a = &engine.Append{}
	} else {
		l.freeAppends = a.Next
		a.Next = nil
	}
	a.Loop, a.ExpectedEpoch = l.inbox.Index, -1
	return a
}

func (l *loop) freeAppend(a *engine.Append) {
	*a = engine.Append{Next: l.freeAppends}
	l.freeAppends = a
}
