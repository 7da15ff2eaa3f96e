package kafka

import (
	"errors"
	"time"

	"millrace/access/acl"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/tailcache"
	"millrace/kafka/errcode"
	"millrace/kafka/fetchsession"
	"millrace/kafka/purgatory"
	"millrace/kafka/recordbatch"
	"millrace/kafka/wire"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/node/tier"
	"millrace/node/work"
	"millrace/perf"
)

// Fetch, key 1, versions 4 to 18 (KIP-227 incremental sessions from v7, KIP-320 epochs from v9, KIP-516
// topic ids from v13, KIP-392 followers from v11, KIP-951 leader hints from v16).
// A request is walked in place, planned against what is cached or resident, and
// encoded on the loop. It leaves the loop for a worker when bytes must first come from the disk, when a
// codec is asked for, or when the reply is large; it becomes a long poll when there is too little to send.
// Most of a large reply to a consumer that is far behind is encoded while it is sent (fetchstream.go).

// fetchRequest is a Fetch being answered. It is pooled per loop. Each time it cannot be answered, it comes back into attempt
// by one of these ways:
//   - retryStalledOf: the peer has read enough of earlier replies;
//   - retryPoll: a watched shard changed, the long poll timed out, or the connection is draining;
//   - poll: a shard changed between the plan and the watch;
//   - caughtUpFetch: the cluster state has caught up, after an error that a stale one could have caused;
//   - RunOnLoop: a worker found too little, and the request may no longer wait.
type fetchRequest struct {
	e             *exchange
	loop          *loop
	maxWait       time.Duration
	minBytes      int
	maxBytes      int
	readCommitted bool
	usesIDs       bool
	rack          string // see knownRack

	topics       wire.Reader           // what is asked for, until the session is opened
	session      *fetchsession.Session // nil: none
	sessionID    int32                 // for the reply; until the session is opened that of the request
	sessionEpoch int32                 // of the request
	wide         bool                  // of many partitions: a worker does all there is to do
	opened       bool                  // it has opened the session
	full         bool                  // the reply tells of every partition, changed or not
	code         int16                 // of the session
	overQuota    bool                  // it gets no records

	slots    []fetchSlot
	names    []byte
	cached   []tailcache.Batch // leased for the slots
	aborted  []model.Aborted   // for the slots of a read_committed fetch
	uncached bool              // the cache is bypassed
	deadline int64             // of the long poll, 0: not set yet
	wait     purgatory.Wait[*engine.Shard]
	connPrev *fetchRequest
	connNext *fetchRequest

	capped  bool         // a partition has more than one reply can take of it, see due
	planned int          // bytes
	reply   *perf.Buffer // made on a worker
	stream  fetchStream  // if the reply has holes
	hints   leaderHints
	records int
	bytes   int
}

// fetchSlot is one partition that is asked for.
type fetchSlot struct {
	nameFrom, nameTo int                     // in names, without a session
	known            *fetchsession.Partition // in the session
	topic            model.TopicID
	partition        int32
	offset           int64
	maxBytes         int
	leaderEpoch      int32
	lastFetchedEpoch int32

	found                  node.Partition
	atLeader               bool  // this broker led it at some attempt
	early                  bool  // the offset is above this follower's log end: refused only once the wait is over
	loading                bool  // its records are on their way from the object store
	readReplica            int32 // where the client is to read instead, -1: here
	code                   int16
	state                  engine.State
	upTo                   int64 // bound of what may be served, exclusive
	cache                  tailcache.View
	cachedFrom, cachedTo   int   // in fetchRequest.cached
	abortedFrom, abortedTo int   // in fetchRequest.aborted
	spanOffset             int64 // where the cached batches end and the span takes over
	span                   engine.Span
	spanBytes              int
	divergesEpoch          int32 // with divergesAt: where the client's log differs, -1: it does not
	divergesAt             int64
	recordBytes            int // sent
	hole                   hole
}

// fetch starts a Fetch request.
func (l *loop) fetch(e *exchange) {
	f := l.newFetch(e)
	r := wire.NewReader(e.body, e.flexible())
	switch l.parseFetch(f, &r) {
	case fetchMalformed:
		l.freeFetch(f)
		l.closeConn(e, "malformed Fetch request, or one of too many partitions")
		return
	case fetchNotNow:
		l.freeFetch(f)
		return
	}
	f.withinQuota()
	f.overQuota = e.conn.overQuota()
	if f.overQuota && f.sessionEpoch <= 0 { // the client begins again
		l.server.sessions.Close(f.sessionID)
		l.sendFetch(f, nil)
		return
	}
	if f.wide {
		at := len(e.body) - len(f.topics.Rest())
		e.retain()
		f.topics = wire.NewReader(e.body[at:], e.flexible())
	} else if l.reader.openSession(f); f.withoutTopics() {
		l.sendFetch(f, nil)
		return
	}
	l.attempt(f)
}

// withoutTopics tells whether f, whose session is open, is answered without looking at its partitions.
func (f *fetchRequest) withoutTopics() bool { return f.code != errcode.None || f.overQuota }

// attempt answers f with what there is, lets a worker do it, or lets it wait.
func (l *loop) attempt(f *fetchRequest) {
	if l.stalls(f) {
		return
	}
	hurried := f.e.conn.hurried || f.deadline != 0 && l.now() >= f.deadline || !l.mayPoll(f)
	if f.wide {
		l.fetchWide(f, hurried)
		return
	}
	failed := l.reader.resolve(f)
	if failed && l.catchesUp(f) {
		return
	}
	total, outOfReach := f.plan(false)
	switch {
	case outOfReach:
		l.fetchOnWorker(f, work.Ordinary)
	case hurried || f.due(total, failed):
		if of := f.encoders(total); of != work.Ordinary {
			l.fetchOnWorker(f, of)
			return
		}
		l.chargeReply(f, total, f.e.conn.credit())
		f.encode(&l.encoder)
		l.sendFetch(f, f.reply)
	default:
		f.uncached = f.uncached || len(f.cached) > pollBatchesMax
		f.releaseSpans()
		l.poll(f)
	}
}

// loopReplyMax is the largest reply that an event loop encodes itself: about a millisecond.
const loopReplyMax = 2 << 20

// due tells whether f is to be answered with so many bytes. A reply takes a partition's records from one segment or one remote
// chunk, and with a bounded list of aborted transactions. Where that has capped it, waiting would not add the records behind.
func (f *fetchRequest) due(total int, failed bool) bool {
	return failed || total >= f.minBytes || f.capped || f.maxWait <= 0 || len(f.slots) == 0
}

// resolve finds each partition's shard and checks what is asked of it. failed tells whether any is in error.
func (d *fetchReader) resolve(f *fetchRequest) (failed bool) {
	for i := range f.slots {
		s := &f.slots[i]
		s.spanBytes, s.divergesEpoch, s.recordBytes = 0, -1, 0
		s.readReplica, s.early, s.loading = -1, false, false
		f.giveWayAt(i)
		s.check(d.lookup, f)
		if f.rack != "" {
			s.steer(f)
		}
		failed = failed || !s.serves() && !s.early
	}
	return failed
}

// serves reports whether the partition's records may be sent.
func (s *fetchSlot) serves() bool {
	return s.code == errcode.None && s.divergesEpoch < 0 && s.readReplica < 0
}

func (f *fetchRequest) topicOf(s *fetchSlot) node.TopicRef {
	return node.TopicRef{Name: f.name(s), ID: s.topic, ByID: f.usesIDs, Session: f.e.conn.session, Operation: acl.Read}
}

// check finds what the partition can serve.
func (s *fetchSlot) check(lookup *node.Lookup, f *fetchRequest) {
	err := s.locate(lookup, f)
	if err != nil {
		s.code = errcode.Of(err)
		return
	}
	if s.found.Topic.Name == node.OffsetsTopic && node.IsInternal(s.found.Topic) {
		f.loop.server.explainEmptyOffsetsTopic()
	}
	s.cache = (tailcache.View{})
	if !f.uncached && f.e.version >= cachedFetchVersion && !s.found.Log().Remote(s.offset) {
		s.cache = s.found.Shard.ConsumerCache().View()
	}
	s.state, err = s.found.State(max(s.leaderEpoch, -1))
	s.cache.Form = cacheForm(s.found.Config, s.state.LeaderEpoch)
	s.upTo = s.state.HighWatermark
	if f.readCommitted {
		s.upTo = s.state.LastStable
	}
	s.code = errcode.Of(err)
	switch {
	case s.state.Deleted && f.usesIDs:
		s.code = errcode.UnknownTopicID
	case err != nil:
	case !s.atLeader && s.offset > s.state.LogEnd: // only the leader knows whether it is out of range
		s.code, s.early = errcode.NotLeaderOrFollower, true
	case !s.atLeader && s.offset > s.state.HighWatermark: // this part of a follower's log may yet be truncated
	case !s.atLeader && s.found.Log().Remote(s.offset): // only the leader reads the object store
		s.code = errcode.NotLeaderOrFollower
	case s.offset < s.state.LogStart:
		s.code = errcode.OffsetOutOfRange
	default:
		// Divergence comes first: a client beyond the end of a truncated log is to learn where it was cut.
		if s.lastFetchedEpoch >= 0 {
			s.checkDivergence()
		}
		if s.offset > s.state.LogEnd && s.divergesEpoch < 0 && !s.found.Topic.Mirroring() { // a mirror may yet get there
			s.code = errcode.OffsetOutOfRange
		}
	}
}

// checkDivergence compares the epoch of the client's last record with the log (KIP-595 as of Fetch v12).
func (s *fetchSlot) checkDivergence() {
	epoch, end := s.found.EndOffsetForEpoch(s.lastFetchedEpoch)
	switch {
	case epoch < 0 || end < 0:
		s.code = errcode.OffsetOutOfRange
	case epoch < s.lastFetchedEpoch || end < s.offset:
		s.divergesEpoch, s.divergesAt = epoch, end
	}
}

// plan takes a lease on the bytes that each partition can serve, within the limits of the request. Unless
// block it touches neither disk nor pages that are not resident, and tells when that is not enough.
func (f *fetchRequest) plan(block bool) (total int, outOfReach bool) {
	left := f.maxBytes
	f.aborted, f.capped = f.aborted[:0], false
	for i := range f.slots {
		f.giveWayAt(i)
		s := &f.slots[i]
		s.abortedFrom, s.abortedTo = 0, 0
		if !s.serves() || s.offset >= s.upTo || (left <= 0 && total > 0) {
			continue
		}
		if block && total > 0 && s.found.Shard.Store().ShortOfFiles() {
			continue // as if the reply were full: the next fetch gets it
		}
		if err := f.listAborted(s, block); errors.Is(err, engine.ErrNeedsLoad) {
			f.releaseSpans()
			return 0, true
		} else if err != nil {
			f.readFailed(s, err)
			continue
		}
		limit := max(min(s.maxBytes, left), 1)
		cached, full := f.planCached(s, limit, left == f.maxBytes)
		total, left, limit = total+cached, left-cached, limit-cached
		if full {
			total += limit // or a min_bytes close to the limit would never be reached
		}
		if full || s.spanOffset >= s.upTo {
			continue
		}
		err := s.found.Log().Read(&s.span, s.spanOffset, s.upTo, limit, block)
		if errors.Is(err, engine.ErrNeedsLoad) {
			f.releaseSpans()
			return 0, true
		}
		if err != nil {
			if cached == 0 {
				f.readFailed(s, err)
			}
			continue
		}
		s.spanBytes = len(s.span.Bytes())
		f.capped = f.capped || s.span.Borrowed() || s.span.SegmentEndsBelow(s.upTo)
		total += min(s.spanBytes, limit)
		left -= s.spanBytes
	}
	f.planned = min(total, max(f.maxBytes, 1))
	return f.planned, false
}

// listAborted comes before the records: a shard forgets a transaction once those are gone, but a lease would keep them.
func (f *fetchRequest) listAborted(s *fetchSlot, block bool) (err error) {
	if !f.readCommitted {
		return nil
	}
	stable := s.upTo
	s.abortedFrom = len(f.aborted)
	f.aborted, s.upTo, err = s.found.Log().AppendAborted(f.aborted, s.offset, stable, block)
	s.abortedTo = len(f.aborted)
	f.capped = f.capped || s.upTo < stable
	return err
}

// readFailed notes why a partition gives no records. Those that are being loaded are no error.
func (f *fetchRequest) readFailed(s *fetchSlot, err error) {
	s.loading = err == tier.ErrLoading
	if !s.loading {
		s.code = f.loop.server.readFailed(f.place(s), err)
	}
}

// changed reports whether a partition has more to give than when it was planned.
func (s *fetchSlot) changed() bool {
	log := s.found.Log()
	if log.State() != s.state {
		return true
	}
	if !s.loading {
		return false
	}
	defer s.span.Release()
	return log.Read(&s.span, s.offset, s.upTo, 1, false) != tier.ErrLoading
}

// compresses tells whether any partition's records have to be compressed or unpacked.
func (f *fetchRequest) compresses() bool {
	var in recordbatch.Input
	for i := range f.slots {
		if s := &f.slots[i]; s.spanBytes > 0 && f.needsCompressor(&in, s) {
			return true
		}
	}
	return false
}

// releaseSpans ends the leases of plan.
func (f *fetchRequest) releaseSpans() {
	f.cached = tailcache.Release(f.cached)
	for i := range f.slots {
		s := &f.slots[i]
		s.cachedFrom, s.cachedTo = 0, 0
		if s.spanBytes > 0 {
			s.span.Release()
			s.spanBytes = 0
		}
	}
}

func (f *fetchRequest) name(s *fetchSlot) []byte { return f.names[s.nameFrom:s.nameTo] }

func (f *fetchRequest) sameTopic(a, b *fetchSlot) bool {
	if f.usesIDs {
		return a.topic == b.topic
	}
	return string(f.name(a)) == string(f.name(b))
}

// chargeReply counts the reply against the bytes in flight. Where it does not fit, much waits for readers already, or
// credit does not reach for it, it is made smaller; the least is sent uncounted, so that every fetch goes on.
func (l *loop) chargeReply(f *fetchRequest, total, credit int) {
	if most := min(max(int(l.server.replyRoom(f.e.Conn)/2), leastReply), credit); total > most {
		total = most
		f.maxBytes = min(f.maxBytes, most)
	}
	for size := total; size > leastReply; size /= 4 {
		if f.e.Charge(int64(size)) {
			f.maxBytes = min(f.maxBytes, max(size, 1))
			return
		}
	}
	if total > leastReply {
		f.maxBytes = min(f.maxBytes, leastReply)
	}
}

// leastReply is sent without counting it.
const leastReply = 64 << 10

// sendFetch sends a reply or, where that is nil, one without topics, and ends the request.
func (l *loop) sendFetch(f *fetchRequest, reply *perf.Buffer) {
	e := f.e
	m := &l.server.metrics
	l.server.answered(e)
	m.FetchedBytes.Add(int64(f.bytes))
	e.conn.client.Fetched.Add(int64(f.bytes))
	m.FetchedRecords.Add(int64(f.records))
	if reply == nil {
		reply = f.replyWithoutTopics()
	}
	if throttled := e.conn.throttle(cluster.ConsumerByteRate, float64(f.bytes)); throttled > 0 {
		f.putThrottle(reply.B, throttled)
	}
	f.reply = nil
	if f.stream.request != nil {
		f.e = nil
		e.SetStream(&f.stream)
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

func (l *loop) freeFetch(f *fetchRequest) {
	f.releaseSpans()
	for i := range f.slots {
		s := &f.slots[i]
		s.known, s.found, s.cache, s.hole = nil, node.Partition{}, tailcache.View{}, hole{}
	}
	*f = fetchRequest{loop: l, slots: f.slots[:0], names: f.names[:0], cached: f.cached, aborted: f.aborted[:0], wait: f.wait}
	if l.keeps(len(l.freeFetches), f.holds()) {
		l.freeFetches = append(l.freeFetches, f)
	}
}

// fetchSlotBytes is about what a slot takes, cachedBatchBytes a lease on a cached batch.
const (
	fetchSlotBytes   = 600
	cachedBatchBytes = 48
	abortedBytes     = 24 // in memory; on the wire it is less
)

// holds returns about the bytes that a free request keeps.
func (f *fetchRequest) holds() int {
	return cap(f.slots)*fetchSlotBytes + cap(f.cached)*cachedBatchBytes + cap(f.aborted)*abortedBytes + cap(f.names)
}
