package kafka

import (
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/kafka/errcode"
	"millrace/kafka/fetchsession"
	"millrace/kafka/wire"
	"millrace/meta/cluster"
	"millrace/node"
)

// roundingFetchVersion is the newest Fetch of kafka-go's Conn, which rounds its deadline down to a max_wait in milliseconds. It can
// take an empty response before that deadline for an empty message, so polls up to this version wait one millisecond more.
const roundingFetchVersion = 10

// maxWaitMax caps the wait that a client may ask for.
const maxWaitMax = 24 * time.Hour

// shrunkWaitMax caps the wait of a request that removes partitions from its session. Java consumers leave out a partition while they
// have records of it buffered, and cannot ask for it again before this request is answered.
const shrunkWaitMax = 5 * time.Millisecond

// fetchParsed is the result of parsing a request.
type fetchParsed uint8

const (
	fetchReady     fetchParsed = iota
	fetchMalformed             // The request is malformed or has too many partitions.
	fetchNotNow                // It does not fit in memory: it was closed, or waits until it fits.
)

// fetchedPartitionBytes is the approximate memory per partition of a request: its slot, and its entries in fetchReader.seen,
// the session and the response.
const fetchedPartitionBytes = 640

// fetchReader parses Fetch requests and resolves their partitions. Each loop has one, and a worker creates one for a wide
// request.
type fetchReader struct {
	server *Server
	lookup *node.Lookup
	seen   map[fetchsession.Key]int // The slot index of each partition in the current request.
}

// parseFetch parses a Fetch request into f, except for its partitions.
func (l *loop) parseFetch(f *fetchRequest, r *wire.Reader) fetchParsed {
	version := f.e.version
	f.usesIDs = version >= 13
	if version < 15 {
		r.Int32() // replica id
	}
	f.maxWait = min(max(time.Duration(r.Int32()), 0)*time.Millisecond, maxWaitMax)
	if f.maxWait > 0 && f.e.version <= roundingFetchVersion {
		f.maxWait += time.Millisecond
	}
	f.minBytes, f.maxBytes = int(r.Int32()), int(r.Int32())
	f.maxBytes = max(min(f.maxBytes, l.server.node.Config.FetchBytesMax), 0)
	f.minBytes = min(f.minBytes, max(f.maxBytes, 1))
	f.readCommitted = r.Int8() == 1
	id, epoch := int32(0), int32(-1)
	if version >= 7 {
		id, epoch = r.Int32(), r.Int32()
	}
	if f.e.conn.session != nil {
		id = f.confine(id)
	}
	topics := *r
	partitions, rack, whole := checkFetch(r, version, int(l.server.node.Config.QueuedRequestBytesMax/2/fetchedPartitionBytes))
	if !whole {
		return fetchMalformed
	}
	partitions += l.server.sessions.Follows(id)
	f.wide = partitions > l.server.thresholds.WideRequest
	if f.wide && !l.afford(f.e, int64(partitions)*fetchedPartitionBytes) {
		return fetchNotNow
	}
	f.slots = slices.Grow(f.slots, partitions) // Growing by append would leave as much again in garbage.
	f.rack = l.server.knownRack(rack)
	f.topics, f.sessionID, f.sessionEpoch = topics, id, epoch
	return fetchReady
}

// checkFetch validates the request from its topics on, and counts its partitions. whole is false if it is malformed or has more
// than most partitions.
func checkFetch(r *wire.Reader, version int16, most int) (partitions int, rack []byte, whole bool) {
	ok := true
	count := func() {
		partitions++
		if partitions > most {
			r.Fail(wire.ErrElements)
		}
	}
	eachFetched(r, version, func([]byte, model.TopicID, fetchedPartition) { count() }, &ok)
	if version >= 7 {
		eachForgotten(r, version, func([]byte, model.TopicID, int32) { count() }, &ok)
	}
	if version >= 11 {
		var present bool
		rack, present = r.NullableString() // which may be empty, but not null
		ok = ok && present
	}
	checkFetchTags(r)
	return partitions, rack, ok && !r.Bad()
}

// checkFetchTags validates the tagged fields of a Fetch request. Only followers send known ones.
func checkFetchTags(r *wire.Reader) {
	for n := r.TagCount(); n > 0 && !r.Bad(); n-- {
		switch tag, value := r.Tag(); tag {
		case 0: // cluster id
			value.NullableString()
			r.EndTag(&value)
		case 1: // replica id and epoch
			value.Take(4 + 8)
			value.SkipTags()
			r.EndTag(&value)
		}
	}
}

// checkPartitionTags validates the tagged fields of a fetched partition.
func checkPartitionTags(r *wire.Reader) {
	for n := r.TagCount(); n > 0 && !r.Bad(); n-- {
		switch tag, value := r.Tag(); tag {
		case 0: // directory id
			value.Take(16)
			r.EndTag(&value)
		case 1: // high watermark
			value.Int64()
			r.EndTag(&value)
		}
	}
}

// fetchedPartition is one partition as the request names it.
type fetchedPartition struct {
	index            int32
	leaderEpoch      int32
	offset           int64
	lastFetchedEpoch int32
	maxBytes         int32
}

func eachFetched(r *wire.Reader, version int16, f func(name []byte, id model.TopicID, p fetchedPartition), ok *bool) {
	for range r.Array(1) {
		name, id := topicRef(r, version, ok)
		for range r.Array(16) {
			p := fetchedPartition{index: r.Int32(), leaderEpoch: -1, lastFetchedEpoch: -1}
			if version >= 9 {
				p.leaderEpoch = r.Int32()
			}
			p.offset = r.Int64()
			if version >= 12 {
				p.lastFetchedEpoch = r.Int32()
			}
			if version >= 5 {
				r.Int64() // the follower's log start
			}
			p.maxBytes = r.Int32()
			checkPartitionTags(r)
			if r.Bad() {
				return
			}
			f(name, id, p)
		}
		r.SkipTags()
	}
}

func eachForgotten(r *wire.Reader, version int16, f func(name []byte, id model.TopicID, index int32), ok *bool) {
	for range r.Array(1) {
		name, id := topicRef(r, version, ok)
		for range r.Array(4) {
			index := r.Int32()
			if r.Bad() {
				return
			}
			f(name, id, index)
		}
		r.SkipTags()
	}
}

// topicRef reads a topic's id or, before v13, its name, which must not be null.
func topicRef(r *wire.Reader, version int16, ok *bool) (name []byte, id model.TopicID) {
	if version >= 13 {
		copy(id[:], r.Take(len(id)))
		return nil, id
	}
	name, present := r.NullableString()
	*ok = *ok && present
	return name, id
}

// openSession finds or creates the request's session (KIP-227) and fills f.slots with the partitions to serve. A session error
// is stored in f.code.
func (d *fetchReader) openSession(f *fetchRequest) {
	sessions := d.server.sessions
	now := d.server.now() / int64(time.Millisecond)
	topics, id, epoch := f.topics, f.sessionID, f.sessionEpoch
	f.topics, f.sessionID = wire.Reader{}, 0
	if epoch == 0 || epoch == -1 {
		f.full = true
		if id != 0 {
			sessions.Close(id)
		}
		d.fillSlots(f, &topics)
		f.e.keepLast(0)
		if epoch == 0 && len(f.slots) > 0 {
			d.createSession(f, now)
		}
		return
	}
	s, err := sessions.Continue(now, id, epoch, f.usesIDs)
	if err != nil {
		f.code = errcode.Of(err)
		return
	}
	defer s.Unlock()
	if f.wide || !s.WatchedBy(f.e.conn.parking) {
		s.WakeAll()
	}
	ok, full := true, false
	eachFetched(&topics, f.e.version, func(name []byte, id model.TopicID, p fetchedPartition) {
		if s.Put(name, id, p.index, p.offset, p.maxBytes, p.leaderEpoch, p.lastFetchedEpoch) == nil {
			full = true
		}
	}, &ok)
	held := s.Len()
	eachForgotten(&topics, f.e.version, s.Forget, &ok)
	if s.Len() < held && f.minBytes == 1 {
		f.maxWait = min(f.maxWait, shrunkWaitMax)
	}
	if full { // The client will start over without a session.
		sessions.Close(s.ID)
		f.code = errcode.FetchSessionIDNotFound
		return
	}
	if s.Len() == 0 {
		sessions.Close(s.ID)
		f.full = true
		return
	}
	f.session, f.sessionID = s, s.ID
	f.partial = !f.wide && s.WatchedBy(f.e.conn.parking)
	f.takeActive(false)
}

// takeActive adds a slot for each active partition of the locked session that has none yet. woken means that they were parked
// when the request began.
func (f *fetchRequest) takeActive(woken bool) {
	for p := range f.session.Take {
		f.addSlot(p.Topic, fetchedPartition{index: p.Index, leaderEpoch: p.LeaderEpoch,
			offset: p.FetchOffset, lastFetchedEpoch: p.LastFetchedEpoch, maxBytes: p.MaxBytes})
		slot := &f.slots[len(f.slots)-1]
		slot.known, slot.atLeader = p, woken && p.AtLeader
		if !f.usesIDs {
			if n := len(f.slots) - 1; n > 0 && f.slots[n-1].known.Name == p.Name {
				slot.nameFrom, slot.nameTo = f.slots[n-1].nameFrom, f.slots[n-1].nameTo
				continue
			}
			slot.nameFrom = len(f.names)
			f.names = append(f.names, p.Name...)
			slot.nameTo = len(f.names)
		}
	}
}

// createSession creates a session for f's partitions, if the cache has room.
func (d *fetchReader) createSession(f *fetchRequest, now int64) {
	s := d.server.sessions.Create(now, f.usesIDs, len(f.slots), f.e.conn.session.User())
	if s == nil {
		return
	}
	s.Lock()
	defer s.Unlock()
	for i := range f.slots {
		t := &f.slots[i]
		t.known = s.Put(f.name(t), t.topic, t.partition, t.offset, int32(t.maxBytes), t.leaderEpoch, t.lastFetchedEpoch)
		if t.known == nil { // too many: go on without a session
			d.server.sessions.Close(s.ID)
			for j := range f.slots[:i] {
				f.slots[j].known = nil
			}
			return
		}
	}
	f.session, f.sessionID = s, s.ID
}

// fillSlots creates a slot for each partition in the request. If a partition is listed twice, the last entry wins.
func (d *fetchReader) fillSlots(f *fetchRequest, topics *wire.Reader) {
	clear(d.seen)
	if len(topics.Rest()) > loopEstimateMax { // growing by append would leave several times as much garbage
		f.names = slices.Grow(f.names, fetchedNameBytes(*topics, f.e.version))
	}
	ok := true
	name, nameFrom, named := []byte(nil), 0, 0
	eachFetched(topics, f.e.version, func(n []byte, id model.TopicID, p fetchedPartition) {
		f.giveWayAt(named)
		named++
		if f.usesIDs {
			if !d.replaceSlot(f, fetchsession.Key{Topic: id, Index: p.index}, p) {
				f.addSlot(id, p)
			}
			return
		}
		if len(f.slots) == 0 || string(n) != string(name) {
			name, nameFrom = n, len(f.names)
			f.names = append(f.names, n...)
		}
		key := fetchsession.Key{Index: p.index}
		if t := d.server.node.Image().TopicByName(n); t != nil && f.mayKnow(t.Name) {
			key.Topic = t.ID
			if d.replaceSlot(f, key, p) {
				return
			}
		}
		f.addSlot(id, p)
		s := &f.slots[len(f.slots)-1]
		s.nameFrom, s.nameTo = nameFrom, nameFrom+len(n)
	}, &ok)
}

// fetchedNameBytes returns the bytes of topic names that fillSlots copies.
func fetchedNameBytes(topics wire.Reader, version int16) (bytes int) {
	last, ok := []byte(nil), true
	eachFetched(&topics, version, func(name []byte, _ model.TopicID, _ fetchedPartition) {
		if string(name) != string(last) {
			bytes += len(name)
		}
		last = name
	}, &ok)
	return bytes
}

// replaceSlot overwrites the slot of a partition that was named before and tells whether there is one.
func (d *fetchReader) replaceSlot(f *fetchRequest, key fetchsession.Key, p fetchedPartition) bool {
	i, again := d.seen[key]
	if !again {
		d.seen[key] = len(f.slots)
		return false
	}
	s := &f.slots[i]
	s.offset, s.maxBytes, s.leaderEpoch, s.lastFetchedEpoch = p.offset, int(p.maxBytes), p.leaderEpoch, p.lastFetchedEpoch
	return true
}

func (f *fetchRequest) addSlot(id model.TopicID, p fetchedPartition) {
	if len(f.slots) < cap(f.slots) {
		f.slots = f.slots[:len(f.slots)+1]
	} else {
		f.slots = append(f.slots, fetchSlot{})
	}
	s := &f.slots[len(f.slots)-1]
	*s = fetchSlot{topic: id, partition: p.index, offset: p.offset, maxBytes: int(p.maxBytes),
		leaderEpoch: p.leaderEpoch, lastFetchedEpoch: p.lastFetchedEpoch, divergesEpoch: -1}
}

// withinQuota lowers f's byte limits to the burst that the client's quota allows.
func (f *fetchRequest) withinQuota() {
	if most, limited := f.e.conn.quota.Burst(cluster.ConsumerByteRate); limited {
		f.maxBytes = int(min(float64(f.maxBytes), most))
		f.minBytes = min(f.minBytes, f.maxBytes)
	}
}
