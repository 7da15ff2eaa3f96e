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
// The request is parsed in place twice. The first pass checks that it is complete, so that a truncated request appends nothing,
// and the second appends. The response is sent when every partition's append has met the request's acks.

// errZstdVersion refuses zstd in request versions that predate it (KIP-110).
var errZstdVersion = fmt.Errorf("%w: zstd needs Produce version 7", recordbatch.ErrUnsupportedCodec)

// produceRequest is a Produce request whose appends are in progress. It is pooled per loop. It passes through these stages: the
// frame is validated; a request with many partitions is charged to the memory budget, and waits if it does not fit; the
// client's quota is charged; each batch is looked up, validated and submitted, on the loop up to LoopWorkMax and on a worker
// beyond that; and the response is sent when Appended has been called for the last append.
type produceRequest struct {
	e       *exchange
	acks    int16
	failed  bool // Whether any partition got an error.
	pending int  // The number of unfinished appends.
	topics  []produceTopic
	slots   []produceSlot
	names   []byte // The topic names, copied because the frame is released before the response is built.

	rest           wire.Reader // The part of the frame that is not appended yet.
	topicsLeft     int         // Topics in rest, not counting the current one.
	partitionsLeft int         // Partitions of the current topic in rest.
	refusal        int16       // If set, every partition gets this code and nothing is appended.
	work           int64       // The cost of appending so far; see recordWork.
	unpackCredit   int64       // What its batches have earned and not used on a worker; see expansionMax.
	expands        bool        // It has used that up.
	demoted        bool        // It has just done so, and has yet to change queues.
	accepted       int64       // Bytes of accepted batches.
	recordErrors   int         // The number of bad records listed so far.
	crowding       int         // Batches with engine.Append.Crowds,
	crowdedOut     int         // and those of them that were refused.
	metered        bool        // Whether a producer_byte_rate applies.

	timing     engine.Timing // Of the append that finished last.
	leftAt     int64         // When it was last handed to a worker.
	workerWait time.Duration // How long it has waited for workers.

	timeout      time.Duration
	diskDeadline time.Time // See engine.Append.Deadline.

	// These fields are used only with a transactional ID; see producetxn.go.
	transactional   bool
	enrols          bool // Whether appending paused to ask the coordinator.
	enrolled        bool // Whether it is being asked, so that appending continues after the answer.
	transactionalID string
	enrolments      map[model.ShardID]*enrolment

	// These fields are used only in a cluster.
	deadline  int64
	wait      purgatory.Wait[*engine.Shard]
	catchesUp bool // Whether appending paused to wait for a newer cluster state.
	released  bool // Whether its records no longer count against the memory budget.

	away bool           // Whether another goroutine owns all fields but e and done.
	done *engine.Append // The appends that finished while away was set.
}

type produceTopic struct {
	nameFrom, nameTo int
	id               model.TopicID
	slots            int

	found    model.TopicID // Set once a batch is accepted.
	accepted acceptedBatches
}

type produceSlot struct {
	partition  int32
	code       int16
	crowdedOut bool // Whether its producer was refused for lack of memory.
	baseOffset int64
	appendTime int64
	logStart   int64
	bad        *recordErrors
	message    string        // Empty is sent as null.
	shard      *engine.Shard // Set while its append is in progress.
	lastOffset int64         // The last offset of that append.
}

// produce starts a Produce request.
func (l *loop) produce(e *exchange) {
	most := l.server.node.Config.QueuedRequestBytesMax / 2 / producedPartitionBytes // More could never fit in memory.
	size, whole := checkProduce(wire.NewReader(e.body, e.flexible()), e.version, int(most))
	if !whole {
		l.closeConn(e, "Produce request is malformed or has too many partitions")
		return
	}
	n := size.topics + size.partitions
	if n > l.server.thresholds.WideRequest && !l.afford(e, int64(n)*producedPartitionBytes) {
		return
	}
	p := l.newProduce(e) //path: decode: a wide request; if e.charged > 0
	// Growing by append would leave several times as much garbage.
	p.slots, p.names = slices.Grow(p.slots, size.partitions), slices.Grow(p.names, size.nameBytes)
	p.topics = slices.Grow(p.topics, size.topics)
	p.metered = e.conn.quota.Has(cluster.ProducerByteRate)
	p.rest = wire.NewReader(e.body, e.flexible())
	id, transactional := p.rest.NullableString()
	p.acks = p.rest.Int16()
	p.timeout = time.Duration(p.rest.Int32()) * time.Millisecond
	p.diskDeadline = e.Received.Add(p.timeout)
	if p.acks != -1 { // These clients do not expect a short timeout to apply.
		p.diskDeadline = e.Received.Add(max(p.timeout, l.server.node.Config.Cluster.StallMax()))
	}
	switch {
	case p.acks < -1 || p.acks > 1:
		p.refusal = errcode.InvalidRequiredAcks
	case transactional:
		p.refusal = p.beginTransactional(id)
	}
	p.topicsLeft = p.rest.Array(1)
	l.appendRest(p)
}

// appendRest appends the rest of a request on the loop, and hands it off if the loop cannot finish it.
func (l *loop) appendRest(p *produceRequest) {
	if l.producer.walk(p) {
		l.submitted(p)
	} else {
		l.leave(p)
	}
}

func (p *produceRequest) ref(t *produceTopic) node.TopicRef {
	return node.TopicRef{
		Name: p.names[t.nameFrom:t.nameTo], ID: t.id, ByID: p.e.version >= 13,
		Session: p.e.conn.session, Operation: acl.Write,
	}
}

// producedPartitionBytes is the approximate memory per partition of a request: its slot, its part of the response and an error
// message.
const producedPartitionBytes = 256

// produceSize counts the contents of a request.
type produceSize struct{ topics, partitions, nameBytes int }

// checkProduce reports whether a request is well-formed and has no more than most topics and partitions in total.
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

// finished records the result of an append in its slot.
func (p *produceRequest) finished(a *engine.Append) {
	s := &p.slots[a.Slot]
	if a.Err != nil {
		s.code, s.message, p.failed = p.e.conn.loop.server.codeOfAppend(s.shard, a.Err), a.Err.Error(), true
		if a.BaseOffset < 0 {
			countRefusedAppend(s.shard, s.code)
		}
	}
	if a.Err == nil || a.Err == errNotReplicated || s.code == errcode.NotEnoughReplicasAfterAppend {
		s.baseOffset, s.logStart = a.BaseOffset, a.LogStartOffset
		if a.Duplicate || a.Header.Flags&model.FlagLogAppendTime != 0 {
			s.appendTime = a.MaxTimestamp
		}
	}
	s.shard = nil
	p.timing = a.Timing
	p.pending--
	p.e.conn.loop.freeAppend(a)
}

// produced answers a request once all its appends are done.
func (l *loop) produced(p *produceRequest) {
	l.polls.Remove(&p.wait)
	if !l.checksGaps(p) {
		l.answerProduce(p)
	}
}

// answerProduce ends a request. With acks=0, the only way to signal an error is to close the connection.
func (l *loop) answerProduce(p *produceRequest) {
	e := p.e
	took := l.server.answered(e)
	l.produceTime.add(p, took)
	l.server.metrics.ProducedBytes.Add(p.accepted)
	for i := range p.topics {
		if t := &p.topics[i]; t.accepted.batches > 0 {
			t.accepted.count(e.conn.client.Flow(t.found))
		}
	}
	if p.crowding > 0 {
		l.noteCrowding(p)
	}
	if p.failed && e.old != nil {
		e.old.explain(p)
	}
	for i := 0; p.failed && i < len(p.slots); i++ {
		l.server.errorCounts(e).add(p.slots[i].code)
	}
	switch {
	case p.acks != 0:
		l.replyProduce(p)
	case p.failed:
		l.closeConn(e, "Produce with acks=0 failed")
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
	b = wire.AppendInt32(b, e.throttled)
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

// holds estimates the memory that the request retains while it is pooled.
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
