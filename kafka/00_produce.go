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
	"millrace/node"
)

// Produce, key 0, versions 3 to 13 (KIP-98, KIP-467 record errors from v8, KIP-516 topic ids from v13,
// KIP-951 leader hints from v10).
//
// Invariants:
//   - A malformed request appends nothing. So it is parsed in place twice: checkProduce validates it, and producer.walk appends.
//   - A connection's batches reach their shards in the order in which they were sent, or idempotent producers would get sequence
//     errors. While a request is away from its loop, the later ones of the connection wait.
//   - One goroutine owns a request at a time, so it needs no lock. The appends that finish while it is away are only queued.
//   - A request is answered and pooled only after each of its appends has met the acks or failed, since the appends point to it.

// The values of a request's acks.
const (
	acksAll    = -1
	acksNone   = 0
	acksLeader = 1
)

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
	unpackCredit   int64       // The bytes that a worker may still decompress, without expansionSlack.
	expands        bool        // Whether it has exceeded unpackCredit, and so runs in work.Expanding.
	demoted        bool        // Whether it has exceeded unpackCredit, and has yet to move to work.Expanding.
	accepted       int64       // Bytes of accepted batches.
	grown          int64       // What they have grown by from the wire to the log, since chargeGrowth.
	usedItsTurn    bool        // Whether appending paused because they have grown by a round of the loop.
	recordErrors   int         // The number of bad records listed so far.
	crowding       int         // Batches that needed a new producer state while the broker had very many.
	crowdedOut     int         // Batches that were refused for lack of memory for their producer state.

	// These fields are used if a batch finds no memory to be decompressed in; see producememory.go.
	starved       bool  // Whether appending paused for that.
	lacks         int64 // What the batch had needed by then.
	reserved      int64 // What the last wait was for.
	storedCharged int64 // The decompressed bytes of its appends that are charged to the budget.
	storedBeyond  int64 // Those that did not fit.

	timing     engine.Timing // Of the append that finished last.
	leftAt     int64         // When it was last handed to a worker.
	workerWait time.Duration // How long it has waited for workers.

	frameBytes  int64
	windowBytes int64 // What its connection had in progress once it was taken.

	timeout      time.Duration
	diskDeadline time.Time // See engine.Append.Deadline.

	// These fields are used only with a transactional ID; see producetxn.go.
	transactional   bool
	enrols          bool // Whether appending paused to ask the coordinator.
	enrolled        bool // Whether the coordinator is being asked, so that appending continues after its answer.
	transactionalID string
	enrolments      map[model.ShardID]*enrolment

	// These fields are used only in a cluster.
	deadline  int64 // When it stops waiting for followers, on the clock of loop.now.
	wait      purgatory.Wait[*engine.Shard]
	catchesUp bool // Whether appending paused to wait for a newer cluster state.
	released  bool // Whether its records no longer count against the memory budget.

	away bool           // Whether another goroutine owns all fields but e and done.
	done *engine.Append // The appends that finished while away was set.
}

// produceTopic is one topic of a request.
type produceTopic struct {
	nameFrom, nameTo int           // The name's range in produceRequest.names.
	id               model.TopicID // Sent instead of the name from version 13 on.
	slots            int           // How many of produceRequest.slots are its partitions. They follow those of the previous topic.

	found    model.TopicID // Set once a batch is accepted.
	accepted acceptedBatches
}

// produceSlot is the result for one partition of a request.
type produceSlot struct {
	partition  int32
	code       int16
	routine    bool // The code only asks for a retry that keeps the order, and counts as no error.
	baseOffset int64
	appendTime int64
	logStart   int64
	bad        *recordErrors
	message    string        // Empty is sent as null.
	shard      *engine.Shard // Set while its append is in progress.
	lastOffset int64         // The last offset of that append.
}

// produce starts a Produce request. A malformed one closes its connection. With invalid acks or a forbidden transactional ID it is
// still walked, so that each partition gets the error.
func (l *loop) produce(e *exchange) {
	entriesMax := l.server.node.Config.QueuedRequestBytesMax / 2 / producedPartitionBytes // More could never fit in memory.
	size, valid := checkProduce(wire.NewReader(e.body, e.flexible()), e.version, int(entriesMax))
	if !valid {
		l.closeConn(e, "Produce request is malformed or has too many partitions")
		return
	}

	entries := size.topics + size.partitions
	if entries > l.server.thresholds.WideRequest {
		charged := l.afford(e, int64(entries)*producedPartitionBytes)
		if !charged { // It waits for memory and starts over, or its connection was closed.
			return
		}
	}

	p := l.newProduce(e) //path: decode: a wide request; if e.charged > 0
	l.enterWindow(p)
	// Growing by append would leave several times as much garbage.
	p.slots = slices.Grow(p.slots, size.partitions)
	p.names = slices.Grow(p.names, size.nameBytes)
	p.topics = slices.Grow(p.topics, size.topics)

	p.rest = wire.NewReader(e.body, e.flexible())
	id, transactional := p.rest.NullableString()
	p.acks = p.rest.Int16()
	p.timeout = time.Duration(p.rest.Int32()) * time.Millisecond
	p.diskDeadline = e.Received.Add(p.timeout)
	if p.acks != acksAll { // Clients that do not wait for followers do not expect a short timeout to apply.
		p.diskDeadline = e.Received.Add(max(p.timeout, l.server.node.Config.Cluster.StallMax()))
	}

	switch {
	case p.acks < acksAll || p.acks > acksLeader:
		p.refusal = errcode.InvalidRequiredAcks
	case transactional:
		p.refusal = p.beginTransactional(id)
	}

	p.topicsLeft = p.rest.Array(1)
	l.appendRest(p)
}

// appendRest appends the rest of a request on the loop, and hands it off if the loop cannot finish it.
func (l *loop) appendRest(p *produceRequest) {
	complete := l.producer.walk(p)
	if complete {
		l.submitted(p)
	} else {
		l.leave(p)
	}
}

// ref names one of p's topics for a lookup, which checks that the client may write to it.
func (p *produceRequest) ref(t *produceTopic) node.TopicRef {
	return node.TopicRef{
		Name:      p.names[t.nameFrom:t.nameTo],
		ID:        t.id,
		ByID:      p.e.version >= 13,
		Session:   p.e.conn.session,
		Operation: acl.Write,
	}
}

// producedPartitionBytes is the approximate memory per partition of a request: its slot, its part of the response and an error
// message.
const producedPartitionBytes = 256

// produceSize counts the contents of a request.
type produceSize struct{ topics, partitions, nameBytes int }

// checkProduce reports whether a request is well-formed and has at most entriesMax topics and partitions in total.
func checkProduce(r wire.Reader, version int16, entriesMax int) (size produceSize, valid bool) {
	r.NullableString() // transactional ID
	r.Int16()          // acks
	r.Int32()          // timeout

	for range r.Array(1) {
		if version >= 13 {
			r.Take(len(model.TopicID{}))
		} else {
			name, present := r.NullableString()
			if !present {
				return size, false
			}
			size.nameBytes += len(name)
		}

		// Array takes the least size of an element, by which it refuses an impossible count.
		partitions := r.Array(6)
		size.topics++
		size.partitions += partitions
		if size.topics+size.partitions > entriesMax {
			return size, false
		}

		for range partitions {
			r.Int32()         // index
			r.NullableBytes() // records
			r.SkipTags()
		}
		r.SkipTags()
	}
	r.SkipTags()
	return size, !r.Bad()
}

// Appended implements engine.Owner. It runs on the loop when an append has met its acks or failed.
func (p *produceRequest) Appended(a *engine.Append) {
	if p.away { // Another goroutine owns the slots. RunOnLoop records the result.
		a.Next = p.done
		p.done = a
		return
	}

	p.finished(a)
	if p.pending == 0 {
		p.e.conn.loop.produced(p)
	}
}

// finished records the result of an append in its slot. It returns a to the loop's pool, and leaves the response to the caller.
func (p *produceRequest) finished(a *engine.Append) {
	s := &p.slots[a.Slot]
	if a.Err != nil {
		s.code = p.e.conn.loop.server.codeOfAppend(s.shard, a.Err)
		s.message = a.Err.Error()
		p.failed = true
		if a.BaseOffset < 0 { // Nothing was stored.
			countRefusedAppend(s.shard, s.code)
		}
	}

	// Records that only lack replicas are in the leader's log, so the producer learns their offset too.
	if a.Err == nil || a.Err == errNotReplicated || s.code == errcode.NotEnoughReplicasAfterAppend {
		s.baseOffset = a.BaseOffset
		s.logStart = a.LogStartOffset
		if a.Duplicate || a.Header.Flags&model.FlagLogAppendTime != 0 {
			s.appendTime = a.MaxTimestamp
		}
	}

	s.shard = nil
	p.timing = a.Timing
	p.pending--
	p.e.conn.loop.freeAppend(a)
}

// produced answers a request once all its appends are done. In a cluster, a sequence error first waits for a quorum to confirm that
// this broker leads (producesequencegap.go).
func (l *loop) produced(p *produceRequest) {
	l.polls.Remove(&p.wait)
	deferred := l.startGapCheck(p)
	if !deferred {
		l.answerProduce(p)
	}
}

// answerProduce ends a request. With acks=0, the only way to signal an error is to close the connection. It counts the request in
// the metrics and returns p to the pool.
func (l *loop) answerProduce(p *produceRequest) {
	e := p.e
	e.replicated = p.timing.Sync + p.timing.Replication
	took := l.server.answered(e)
	l.leaveWindow(p, took)
	l.produceTime.add(p, took)
	p.countProduce(took)
	l.server.metrics.ProducedBytes.Add(p.accepted)
	for i := range p.topics {
		if t := &p.topics[i]; t.accepted.batches > 0 {
			t.accepted.count(e.conn.client.Flow(t.found))
		}
	}
	if p.crowding > 0 {
		l.noteCrowding(p)
	}

	if p.failed {
		// The request was rewritten from a version that Kafka 4 has removed, and that conversion knows why records were left out.
		if e.old != nil {
			e.old.explain(p)
		}
		l.server.errorCounts(e).addProduced(p)
	}

	switch {
	case p.acks != acksNone:
		l.replyProduce(p)
	case p.failed:
		l.closeConn(e, "Produce with acks=0 failed")
	default:
		l.drop(e)
	}
	l.freeProduce(p)
}

// replyProduce encodes and sends the response.
func (l *loop) replyProduce(p *produceRequest) {
	e := p.e
	flexible := e.flexible()

	size := 64 + len(p.names) + len(p.topics)*32 + len(p.slots)*64
	for i := range p.slots {
		size += len(p.slots[i].message) + p.slots[i].bad.wireBytes()
	}
	reply := l.server.o.Pool.Reserve(size)

	b := wire.BeginReply(reply.B, e.correlation, flexible)
	b = wire.AppendArrayLength(b, len(p.topics), flexible)
	slots := p.slots
	// Hints name the current leader of a partition that was sent to the wrong broker (KIP-951).
	hints := l.server.leaderHints(e, produceHintVersion)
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

// append encodes the partition's part of the response, up to its tagged fields.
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
	fits := l.chargePool(len(l.freeProduces), p.holds())
	if fits {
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

	a.Loop = l.inbox.Index
	a.ExpectedEpoch = -1 // Produce carries no leader epoch.
	return a
}

func (l *loop) freeAppend(a *engine.Append) {
	*a = engine.Append{Next: l.freeAppends}
	l.freeAppends = a
}
