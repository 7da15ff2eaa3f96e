package kafka

import (
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/tailcache"
	"millrace/internal/hotpath"
	"millrace/kafka/errcode"
	"millrace/kafka/fetchcodec"
	"millrace/kafka/fetchsession"
	"millrace/kafka/purgatory"
	"millrace/kafka/recode"
	"millrace/kafka/wire"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/node/quota"
	"millrace/node/work"
	"millrace/perf"
)

// Fetch, key 1, versions 4 to 18 (KIP-227 incremental sessions from v7, KIP-320 epochs from v9, KIP-516
// topic ids from v13, KIP-392 followers from v11, KIP-951 leader hints from v16).
// A request is parsed in place, planned against the records that are cached or resident in memory, and encoded on the loop. It
// moves to a worker if records must be read from disk or recoded, or if those of one partition are many. It becomes a long poll
// if there is too little to send. A large response is encoded in turns (fetchturns.go), and for a consumer that is far behind mostly
// while it is sent (fetchstream.go).
//
// Invariants:
//   - No record at or above the high watermark is sent, since it may yet be truncated. With read_committed the bound is the last
//     stable offset, since records above it may yet be aborted.
//   - The loop never waits for the disk, which would hold up all its connections.
//   - Every attempt resolves its partitions again, since leadership and ACLs may change during a wait. Parked partitions are exempt
//     until they wake (fetchpark.go).
//   - A long poll holds no lease on records, so it keeps neither segments nor cached batches alive.
//   - A fetch waits for room to decode a chunk in only while it holds no lease (fetchchunks.go).
//   - A long poll checks its shards again after it has begun to watch them. Otherwise it could miss a wake-up.
//   - Only the first batch of a response may exceed the limits, so that a consumer always makes progress (KIP-74). That is
//     a batch as it was produced, which may be sent as several.

// fetchRequest is a Fetch being answered. It is pooled per loop. When it cannot be answered yet, one of these calls attempt
// again later:
//   - retryStalledOf: the peer has read enough of earlier replies;
//   - retryPoll: a watched shard changed, parked partitions were woken, the long poll timed out, or the connection is draining;
//   - poll: a shard changed between the plan and the watch;
//   - caughtUpFetch: the cluster state has caught up, after an error that a stale one could have caused;
//   - RunOnLoop: a worker found too little, and the request may no longer wait.
type fetchRequest struct {
	pollsAs       string // The user for whom its slots count while it waits.
	e             *exchange
	loop          *loop
	maxWait       time.Duration
	minBytes      int
	maxBytes      int
	readCommitted bool
	usesIDs       bool   // Whether topics are named by ID.
	rack          string // The client's rack, if a replica is to be selected by it.
	consumer      fetchcodec.Consumer
	quota         *quota.Client // The connection's, for workers.

	topics       wire.Reader           // The unparsed topics, until the session is opened.
	session      *fetchsession.Session // Nil for a sessionless fetch.
	sessionID    int32                 // The request's session ID until the session is opened, then the response's.
	sessionEpoch int32                 // The epoch in the request.
	wide         bool                  // Whether it has so many partitions that a worker does all the work.
	opened       bool                  // Whether the worker of a wide request has opened the session.
	full         bool                  // Whether the response lists every partition, changed or not.
	partial      bool                  // Whether the session has parked partitions, which have no slots; see fetchpark.go.
	code         int16                 // The session's error code.
	overQuota    bool                  // Whether the client is over its quota and gets no records.

	slots    []fetchSlot
	names    []byte            // The slots' topic names, copied because a long poll releases its frame.
	cached   []tailcache.Batch // The batches that the slots have leased from the tail cache, or recoded.
	aborted  []model.Aborted   // The slots' aborted transactions, with read_committed.
	uncached bool              // Whether the tail cache is bypassed.
	terms    fetchTerms        // The terms under which the slots were resolved, if there is a session.
	deadline int64             // The end of the long poll, or 0 if it has not started.
	wait     purgatory.Wait[*engine.Shard]
	woken    bool          // Whether the long poll is in loop.woken.
	connPrev *fetchRequest // With connNext, its links in conn.polls.
	connNext *fetchRequest

	capped       bool         // Whether there are more records than one response can carry; see due.
	farBehind    bool         // Whether some partition is; see fetchSlot.farBehind.
	offered      int          // The bytes that count towards minBytes; see due.
	askedMax     int          // maxBytes before chargeReply lowered it.
	credit       int          // The connection's credit at that time.
	heldTo       int          // The connection's credit, if the planned response exceeded it.
	planned      int          // The cached and stored bytes that the response is made from.
	decodedBytes int          // The chunks that its reads were the first to need.
	reply        *perf.Buffer // The encoded response.
	stream       fetchStream  // Used if the response has holes.
	search       recordSearch
	hints        leaderHints
	records      int // The number of records in the response so far.
	bytes        int // The bytes of records in the response so far.

	// See fetchchunks.go.
	postponed *fetchSlot // The first partition that the plan has left out for lack of room to decode in.
	awaited   *fetchSlot // The partition for which the request has waited, and which is therefore not left out.
	vainWaits int        // How often it has waited for room without getting any.
	replans   bool       // Whether it returns to its loop from such a wait.

	// See fetchrecode.go.
	recoding     recoding
	survey       spanSurvey
	swollenBytes int // The records in the response that lack their producer's codec because nothing asks for it.

	collected int          // The slots whose records were encoded ahead of the response; see fetchturns.go.
	pieces    []perf.Piece // Their records.
}

// fetchSlot is one requested partition.
type fetchSlot struct {
	nameFrom, nameTo int                     // The topic name's range in fetchRequest.names.
	known            *fetchsession.Partition // Its entry in the fetch session, if any.
	topic            model.TopicID
	partition        int32
	offset           int64
	maxBytes         int
	leaderEpoch      int32
	lastFetchedEpoch int32

	found                  node.Partition
	atLeader               bool  // Whether this broker was its leader in any attempt.
	early                  bool  // Whether the offset is past this follower's log end; refused after the wait.
	loading                bool  // Whether its records are being loaded from the object store.
	behind                 bool  // Whether its records may have come from the disk, also by read-ahead.
	readReplica            int32 // The preferred read replica, or -1 for this broker.
	code                   int16
	state                  engine.State
	upTo                   int64 // The exclusive upper bound of the offsets to serve.
	cache                  tailcache.View
	codecs                 recode.Key
	cachedFrom, cachedTo   int   // Its range in fetchRequest.cached.
	recodedBytes           int   // The size of those that are recoded.
	compresses             bool  // Whether the span needs a compressor.
	abortedFrom, abortedTo int   // Its range in fetchRequest.aborted.
	spanOffset             int64 // The offset at which the cached batches end and the span takes over.
	span                   engine.Span
	spanBytes              int
	divergesEpoch          int32 // With divergesAt, where the client's log diverges; -1 if it does not.
	divergesAt             int64
	recordBytes            int // Bytes of records in the response.
	piecesFrom, piecesTo   int // Its range in fetchRequest.pieces.
	hole                   hole
}

// fetch starts a Fetch request. A client that is over its quota, or whose session is in error, gets a response without topics.
func (l *loop) fetch(e *exchange) {
	f := l.newFetch(e)
	r := wire.NewReader(e.body, e.flexible())
	switch l.parseFetch(f, &r) {
	case fetchMalformed:
		l.freeFetch(f)
		l.closeConn(e, "Fetch request is malformed or has too many partitions")
		return
	// The request does not fit in memory. It starts over once it does, or its connection was closed.
	case fetchNotNow:
		l.freeFetch(f)
		return
	}

	f.limitToQuota()
	f.overQuota = e.conn.overQuota()
	if f.overQuota && f.sessionEpoch <= 0 { // The client will start a new session.
		l.server.sessions.Close(f.sessionID)
		l.sendFetch(f, nil)
		return
	}

	if f.wide {
		// A worker opens the session, so it needs the frame. Retaining the frame may move it.
		parsed := len(e.body) - len(f.topics.Rest())
		e.retain()
		f.topics = wire.NewReader(e.body[parsed:], e.flexible())
	} else {
		l.reader.openSession(f)
		if f.withoutTopics() {
			l.sendFetch(f, nil)
			return
		}
	}
	l.attempt(f)
}

// withoutTopics reports whether f, whose session is open, is answered without reading its partitions.
func (f *fetchRequest) withoutTopics() bool { return f.code != errcode.None || f.overQuota }

// attempt answers f with the available records, hands it to a worker, or makes it wait.
func (l *loop) attempt(f *fetchRequest) {
	// A fetch is queued while the peer has not read enough of the connection's earlier responses.
	stalled := l.stall(f)
	if stalled {
		return
	}

	superseded := false // Whether a later request has taken over the session.
	if f.partial {
		superseded = !l.addWoken(f)
	}
	// A hurried request is answered with whatever there is.
	hurried := superseded || f.e.conn.hurried || (f.deadline != 0 && l.now() >= f.deadline) || !l.mayPoll(f)
	if f.wide {
		l.fetchWide(f, hurried)
		return
	}

	// failed means that some partition has an answer that must not wait, such as an error.
	failed := l.reader.resolve(f)
	if failed {
		deferred := l.startCatchUp(f)
		if deferred {
			return
		}
	}

	total, needsDisk := f.plan(false /* block */)
	switch {
	case needsDisk:
		l.fetchOnWorker(f, work.Ordinary) //path: encode: on a worker, for the disk

	case hurried || f.due(failed):
		// Any class but work.Ordinary means that the response needs compression, or is too large to encode in one go.
		switch class := f.encoderClass(); {
		case class == work.Ordinary:
			l.chargeReply(f, total, f.e.conn.credit())
			f.encode(&l.encoder) //path: encode: on the loop; if total > 0
			l.sendFetch(f, f.reply)
		case class == work.Replies && f.fitsTurns():
			l.fetchInTurns(f, total)
		default:
			l.fetchOnWorker(f, class)
		}

	default:
		if len(f.cached) > f.thresholds().PollBatchesMax {
			f.uncached = true // Every wake-up would lease all those batches again.
		}
		f.releaseSpans()
		l.poll(f) //path: wake: a poll gives up the cache; if f.uncached
	}
}

func (f *fetchRequest) thresholds() *hotpath.Thresholds { return f.loop.server.thresholds }

func (f *fetchRequest) name(s *fetchSlot) []byte { return f.names[s.nameFrom:s.nameTo] }

func (f *fetchRequest) sameTopic(a, b *fetchSlot) bool {
	if f.usesIDs {
		return a.topic == b.topic
	}
	return string(f.name(a)) == string(f.name(b))
}

// chargeReply charges the response to the memory budget. It shrinks the response if it does not fit, if much output is already
// waiting for slow readers, or if it exceeds credit. A response of up to leastReply is not charged, so that every fetch makes
// progress. total is the expected size of the records. Shrinking lowers f.maxBytes, which the encoder obeys.
func (l *loop) chargeReply(f *fetchRequest, total, credit int) {
	f.askedMax = f.maxBytes
	f.credit = credit
	if total > credit {
		f.heldTo = credit
	}

	allowed := min(l.server.fetchRoom(f.e.Conn), credit)
	if total > allowed {
		total = allowed
		f.maxBytes = min(f.maxBytes, allowed)
	}

	for size := total; size > leastReply; size /= 4 {
		charged := f.e.ChargeReply(int64(size))
		if charged {
			f.maxBytes = min(f.maxBytes, max(size, 1))
			return
		}
	}
	if total > leastReply {
		f.maxBytes = min(f.maxBytes, leastReply)
	}
}

// leastReply is the response size that is always allowed, without being charged to the memory budget.
const leastReply = 64 << 10

// sendFetch sends reply, or a response without topics if reply is nil, and finishes the request. It charges the client's quota,
// which may mute the connection, and parks the session's idle partitions. f must not be used afterwards.
func (l *loop) sendFetch(f *fetchRequest, reply *perf.Buffer) {
	e := f.e
	m := &l.server.metrics
	l.server.answered(e)
	f.countFetch()
	m.FetchedBytes.Add(int64(f.bytes))
	if f.decodedBytes > 0 {
		e.conn.net.ChargeWork(f.decodedBytes)
		f.decodedBytes = 0
	}
	e.Preferred = !f.farBehind // Consumers that keep up are served before those that catch up, and before producers.
	for i := 0; f.bytes > 0 && i < len(f.slots); i++ {
		if s := &f.slots[i]; s.recordBytes > 0 && s.found.Topic != nil {
			flow := e.conn.client.Flow(s.found.Topic.ID)
			flow.Fetched.Add(int64(s.recordBytes))
			if s.behind {
				flow.Backlog.Add(int64(s.recordBytes))
			}
		}
	}
	m.FetchedRecords.Add(int64(f.records))
	m.FetchPartitions.Add(int64(len(f.slots)))

	if reply == nil {
		reply = f.replyWithoutTopics()
	}
	throttled := e.conn.throttle(cluster.ConsumerByteRate, float64(f.bytes))
	if throttled > 0 {
		f.putThrottle(reply.B, throttled)
	}
	if f.heldTo > 2*f.bytes {
		// The credit has limited a response that used less than half of it, so the next batch needs more.
		e.conn.unusedCredit += f.heldTo
	}
	f.observeLink()
	l.park(f)

	f.reply = nil
	if f.stream.request != nil {
		f.e = nil
		e.SetStream(&f.stream) // The stream frees f when it ends.
	} else {
		l.freeFetch(f)
	}
	l.reply(e, reply)
}

func (l *loop) newFetch(e *exchange) *fetchRequest {
	if n := len(l.freeFetches); n > 0 {
		f := l.freeFetches[n-1]
		l.freeFetches = l.freeFetches[:n-1]
		l.freeBytes -= f.holds()
		f.e = e
		return f
	}
	return &fetchRequest{e: e, loop: l}
}

// freeFetch ends the leases of f, and pools it if the pool has room. It does not finish the exchange.
func (l *loop) freeFetch(f *fetchRequest) {
	f.releaseSpans()
	for i := range f.slots {
		s := &f.slots[i]
		s.known = nil
		s.found = node.Partition{}
		s.cache = tailcache.View{}
		s.codecs = recode.Key{}
		s.hole = hole{}
	}

	*f = fetchRequest{loop: l, slots: f.slots[:0], names: f.names[:0], cached: f.cached, aborted: f.aborted[:0], wait: f.wait,
		pieces: f.pieces[:0]}
	fits := l.chargePool(len(l.freeFetches), f.holds())
	if fits {
		l.freeFetches = append(l.freeFetches, f)
	}
}

// The approximate memory of a slot, a lease on a cached batch and an aborted transaction.
const (
	fetchSlotBytes   = 700
	cachedBatchBytes = 48
	abortedBytes     = 24 // in memory; on the wire it is less
)

// holds estimates the memory that the request retains while it is pooled.
func (f *fetchRequest) holds() int {
	return cap(f.slots)*fetchSlotBytes + (cap(f.cached)+cap(f.pieces))*cachedBatchBytes + cap(f.aborted)*abortedBytes + cap(f.names)
}
