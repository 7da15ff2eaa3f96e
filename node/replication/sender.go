package replication

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"syscall"
	"time"

	"millrace/engine"
	"millrace/engine/tailcache"
	"millrace/internal/sys"
	"millrace/netio/peer"
	"millrace/node/replica"
)

// copiedBytesMax bounds the cached appends that are copied into one frame, since the sender keeps its buffer.
const copiedBytesMax = 2 << 20

// sender builds the frames of one feed. Headers and small records are copied into buf. Larger records stay in the cache or their
// file, and are sent as parts between the pieces of buf.
type sender struct {
	*feed
	batch    []*pendingPull // the pulls taken from feed.due, which may need several frames
	answered int            // how many pulls of batch are answered
	updating []*pendingPull // pulls that are to be sent new watermarks
	began    time.Duration  // when the frame was begun
	buf      []byte
	parts    []peer.Part
	cut      int               // buf up to here is in parts
	size     int               // total bytes of the records in the frame
	leases   []*lease          // reused from frame to frame
	leased   int               // how many of leases the frame holds
	cached   []tailcache.Batch // leased until the frame is sent

	answerBytes int            // the limit of each answer to batch
	readable    replica.Window // how much of its logs the sender can read in good time
	compression linkCompression
}

// lease holds records of a segment until they are sent. shard and offset say where to look for damage if that fails.
type lease struct {
	engine.Stored
	shard  *engine.Shard
	offset int64
}

// read is an answer and the records that belong to it.
type read struct {
	answer
	shard      *engine.Shard // nil: no records
	epoch      int32         // the leader epoch in which the pull was matched
	from, upTo int64
	most       int          // the limit in bytes
	throttles  [2]*throttle // the leader's and the follower's; either may be nil
}

// begin starts a frame with the leader's clock reading, unless one is begun already.
func (s *sender) begin() {
	if len(s.buf) == 0 {
		s.began = s.r.now()
		s.buf = binary.AppendVarint(s.buf, int64(s.began))
	}
}

func (s *sender) add(a answer) {
	s.begin()
	s.buf = a.append(s.buf)
}

// addUpdates adds new watermarks for the pulls in updating, except those that get them with a full answer.
func (s *sender) addUpdates() {
	for _, at := range s.updating {
		at.p.mu.Lock()
		at.updateQueued = false
		if at.unanswered && !at.due {
			at.pull.Marks = at.p.leader.Marks()
			s.add(answer{id: at.p.id, Answer: replica.Answer{Number: at.pull.Number, Kind: replica.Watermarks, Marks: at.pull.Marks}})
		}
		at.p.mu.Unlock()
	}
	s.updating = slices.Delete(s.updating, 0, len(s.updating))
}

// addAnswers fills a frame from the queued pulls in their order, which shares the link evenly between partitions. The pulls that do
// not fit stay in s.batch for the next frame.
func (s *sender) addAnswers() {
	// A new batch begins, so s.answerBytes is set anew.
	if s.answered == 0 {
		s.shareWindow()
	}
	defer s.observeReads(s.r.now())

	for ; s.answered < len(s.batch) && s.size < s.r.o.Thresholds.AnswerBytes; s.answered++ {
		at := s.batch[s.answered]
		job, ok := s.plan(at)
		if !ok {
			continue
		}
		if job.shard == nil {
			s.addBare(at, &job)
			continue
		}

		cached := s.addCached(&job)
		if !cached {
			s.addRecords(at, &job)
		}
	}
}

// addBare adds an answer without records. If the answer may empty the follower's log and the topic is tiered, the producer
// state below the leader's local log start is sent with it.
func (s *sender) addBare(at *pendingPull, job *read) {
	var producers []byte
	shard := at.p.shard()
	if job.Kind != replica.Records && shard.Config().RemoteStorage {
		producers = shard.ProducersBelow(job.LogStart)
	}
	s.announce(job, len(producers))
	s.buf = append(s.buf, producers...)
}

// plan decides the answer to a pull and marks the pull as answered, so a caller that cannot read its records must postpone it. ok
// is false if the pull no longer waits, or if a throttle holds it back, in which case the feed's timer queues it again.
func (s *sender) plan(at *pendingPull) (job read, ok bool) {
	p := at.p
	p.mu.Lock()
	defer p.mu.Unlock()
	at.due = false
	if !at.unanswered {
		return job, false
	}

	job = read{
		answer: answer{id: p.id, Answer: at.answer},
		epoch:  p.state.LeaderEpoch,
		from:   at.pull.Next,
		upTo:   p.leader.ReadLimit(),
		most:   s.answerBytes,
	}
	job.Marks = p.leader.Marks()

	if job.Kind == replica.Records && job.from < job.upTo {
		job.throttles = s.throttlesOf(p)
		if job.throttles != [2]*throttle{} {
			job.lane = throttledLane
		} else if s.isBulk(p, job.from) {
			job.lane = bulkLane
		}
		if job.lane <= s.lane { // otherwise the answer only redirects the follower to a slower lane
			job.shard = p.shard()
		}
	}

	for _, t := range job.throttles {
		if t == nil || job.shard == nil {
			continue
		}
		if wait := t.charge(0, s.r.now()); wait > 0 {
			s.delay(at, min(wait, retryPause)) // the rate may be raised meanwhile
			return job, false
		}
		job.most = t.step(job.most)
	}

	if job.shard != nil && slices.Contains(p.state.ISR, s.from.NodeID) {
		s.begin()
		at.sentAt = s.began // It serves only the metric of how long in-sync followers take to confirm.
		p.leader.Follower(s.from.NodeID).Served(s.began)
		if s.compresses.Load() {
			s.noteLate(p)
		}
	}
	at.unanswered = false
	return job, true
}

// isBulk reports whether records would hold up the live lane. A replica that is new or returns has a backlog in each partition, which
// may be cold. It gets that on the bulk lane, but only until one answer holds the rest: a round of that lane can take so long that
// even a quiet partition would never reach its log end there.
func (s *sender) isBulk(p *partition, from int64) bool {
	follower := p.leader.Follower(s.from.NodeID)
	behind := p.shard().Reader().Behind(from)
	if !p.leader.CatchesUp(follower) {
		return behind > s.r.o.Thresholds.BulkBytes
	}
	mayBeCold := s.lane == liveLane && !follower.LacksOnlyRecent()
	return mayBeCold || behind > int64(s.r.o.Thresholds.AnswerBytes)
}

// throttlesOf returns the leader's and the follower's throttle, where they apply. In-sync replicas have none (KIP-73).
func (s *sender) throttlesOf(p *partition) (throttles [2]*throttle) {
	if p.leader.Awaits(p.leader.Follower(s.from.NodeID)) {
		return throttles
	}
	if ofMove, ok := s.r.moveLimits.of(&p.state, s.from.NodeID); ok {
		return ofMove
	}

	config := p.shard().Config()
	if s.r.sendLimit.rate.Load() > 0 && config.LeaderThrottled.Has(p.id.Partition, p.state.Leader) {
		throttles[0] = &s.r.sendLimit
	}
	if s.limit.rate.Load() > 0 && config.FollowerThrottled.Has(p.id.Partition, s.from.NodeID) {
		throttles[1] = &s.limit
	}
	return throttles
}

// addCached answers from memory, and reports whether it could. The batches stay leased until endFrame.
func (s *sender) addCached(job *read) bool {
	cache := job.shard.FollowerCache()
	view := cache.View()
	if job.shard.State().LeaderEpoch != job.epoch { // a later truncation invalidates the view
		return false
	}

	first := len(s.cached)
	var run tailcache.Run
	s.cached, run = view.Read(s.cached, job.from, job.upTo, job.most)
	if run.Bytes == 0 {
		return false
	}

	cache.Cache().Followers.HitBytes.Add(int64(run.Bytes))
	s.announce(job, run.Bytes)
	for _, b := range s.cached[first:] {
		if b.Len() < s.r.o.Thresholds.CopiedAppendMax && len(s.buf) < copiedBytesMax {
			s.buf = append(s.buf, b.Bytes()...) //path: replicate: cached and copied
		} else {
			s.addPart(peer.Part{Bytes: b.Bytes()}) //path: replicate: cached, by writev
		}
	}
	return true
}

// addRecords answers from the log's segments. The answer ends before any known damage. It may wait for the disk. It adds no answer
// if the leader epoch has changed, or if it postpones the pull after a failed read.
func (s *sender) addRecords(at *pendingPull, job *read) {
	// d.After is the end of the last append before the damage.
	if d, found := job.shard.DamageFrom(job.from); found {
		if d.After <= job.from {
			s.addPlaceholders(at, job, d)
			return
		}
		job.upTo = min(job.upTo, d.After)
	}

	if s.leased == len(s.leases) {
		s.leases = append(s.leases, new(lease))
	}
	l := s.leases[s.leased]
	l.shard = job.shard
	l.offset = job.from

	err := job.shard.Reader().ReadForReplica(&l.Stored, job.from, job.upTo, job.most)
	switch {
	case job.shard.State().LeaderEpoch != job.epoch: // the log may have been truncated and refilled since the pull was matched
		l.Release()
		return
	case errors.Is(err, engine.ErrOffsetOutOfRange) || errors.Is(err, engine.ErrShardDeleted):
		// An empty answer makes the follower ask again.
	case err != nil: // the next sweep retries, or finds the fault
		at.postpone()
		return
	}

	cache := job.shard.FollowerCache()
	cache.Cache().Followers.MissBytes.Add(int64(l.Len()))
	// This follower is near the log end, so later appends are worth caching.
	if job.lane == liveLane {
		cache.Want(l.Next())
	}
	s.announce(job, l.Len())
	s.addLease(l) //path: replicate: bulk lane; if s.lane == bulkLane
}

// announce adds the answer that precedes the given number of record bytes, and charges them to the throttles.
func (s *sender) announce(job *read, bytes int) {
	job.bytes = bytes
	s.add(job.answer)
	s.size += job.bytes
	for _, t := range job.throttles {
		if t != nil {
			t.charge(job.bytes, s.r.now())
		}
	}
}

// addLease adds leased records to the frame. A small range of a file is copied and released; endFrame releases any other.
func (s *sender) addLease(l *lease) {
	l.Load() // sendfile would read cold bytes without waiting for its turn at the disk.
	fd, position, isFile := l.File()
	size := l.Len()
	if size == 0 {
		l.Release()
		return
	}
	if isFile && size < s.r.o.Thresholds.CopiedRangeMax {
		copied := s.copyRange(fd, position, size)
		if copied {
			l.Release()
			return
		}
	}

	records := peer.Part{FD: fd, Position: position, Length: int64(size)}
	if !isFile {
		records = peer.Part{Bytes: l.Bytes()}
	}
	s.addPart(records) //path: replicate: from the segment
	s.leased++         //path: replicate: sendfile; if isFile
}

// addPart adds records to the frame without copying them, behind what buf holds so far.
func (s *sender) addPart(records peer.Part) {
	if s.cut < len(s.buf) {
		s.parts = append(s.parts, peer.Part{Bytes: s.buf[s.cut:]})
	}
	s.parts = append(s.parts, records)
	s.cut = len(s.buf)
}

// copyRange appends a range of a file to buf, and reports whether it could read all of it. If not, buf is unchanged.
func (s *sender) copyRange(fd int, position int64, size int) bool {
	grown := slices.Grow(s.buf, size)[:len(s.buf)+size]
	n, _ := sys.Pread(fd, grown[len(s.buf):], position) // on failure, sendfile reports the error
	if n == size {
		s.buf = grown //path: replicate: a range copied
	}
	return n == size
}

// flush sends the frame, if one is begun. It blocks while the link is full.
func (s *sender) flush() error {
	if len(s.buf) == 0 {
		return nil
	}
	if s.cut < len(s.buf) {
		s.parts = append(s.parts, peer.Part{Bytes: s.buf[s.cut:]})
	}
	err := s.send()
	if err == nil && s.size > 0 {
		s.carriedAt.Store(int64(s.r.now()))
	}
	s.endFrame(err)
	return err
}

// endFrame releases what a frame has held, and looks for damage if err suggests it. err is the result of sending the frame. Looking
// for damage blocks on the disk.
func (s *sender) endFrame(err error) {
	clear(s.parts)
	s.cached = tailcache.Release(s.cached)
	for _, l := range s.leases[:s.leased] {
		l.Release()
		if errors.Is(err, syscall.EIO) || errors.Is(err, io.ErrUnexpectedEOF) {
			l.shard.Reader().Verify(l.offset)
		}
	}

	s.r.Metrics.SentBytes.Add(int64(s.size))
	if !s.conn.Encrypted() {
		s.r.Metrics.UnencryptedBytes.Add(int64(s.size))
	}
	s.buf = s.buf[:0]
	s.parts = s.parts[:0]
	s.cut = 0
	s.size = 0
	s.leased = 0
}

// postpone leaves a pull for the next sweep to answer.
func (at *pendingPull) postpone() {
	at.p.locked(func() { at.unanswered = slices.Contains(at.p.pending, at) })
}
