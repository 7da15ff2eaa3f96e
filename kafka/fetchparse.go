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

	f.minBytes = int(r.Int32())
	f.maxBytes = int(r.Int32())
	f.maxBytes = max(min(f.maxBytes, l.server.node.Config.FetchBytesMax), 0)
	f.minBytes = min(f.minBytes, max(f.maxBytes, 1))
	f.readCommitted = r.Int8() == 1

	sessionID := int32(0)
	sessionEpoch := int32(sessionlessEpoch)
	if version >= 7 {
		sessionID = r.Int32()
		sessionEpoch = r.Int32()
	}
	if f.e.conn.session != nil {
		sessionID = f.confine(sessionID)
	}

	topics := *r // openSession parses them again from here.
	partitionsMax := int(l.server.node.Config.QueuedRequestBytesMax / 2 / fetchedPartitionBytes)
	partitions, rack, valid := checkFetch(r, version, partitionsMax)
	if !valid {
		return fetchMalformed
	}

	partitions += l.server.sessions.Follows(sessionID) // The session's partitions need slots too.
	f.wide = partitions > l.server.thresholds.WideRequest
	if f.wide {
		charged := l.afford(f.e, int64(partitions)*fetchedPartitionBytes)
		if !charged {
			return fetchNotNow
		}
	}

	f.slots = slices.Grow(f.slots, partitions) // Growing by append would leave as much again in garbage.
	f.rack = l.server.knownRack(rack)
	f.topics = topics
	f.sessionID = sessionID
	f.sessionEpoch = sessionEpoch
	return fetchReady
}

// checkFetch validates the request from its topics on, and counts its partitions. valid is false if it is malformed or has more
// than partitionsMax.
func checkFetch(r *wire.Reader, version int16, partitionsMax int) (partitions int, rack []byte, valid bool) {
	ok := true
	count := func() {
		partitions++
		if partitions > partitionsMax {
			r.Fail(wire.ErrElements)
		}
	}

	eachFetched(r, version, func([]byte, model.TopicID, fetchedPartition) { count() }, &ok)
	if version >= 7 {
		eachForgotten(r, version, func([]byte, model.TopicID, int32) { count() }, &ok)
	}
	if version >= 11 {
		var present bool
		rack, present = r.NullableString() // The rack may be empty, but not null.
		ok = ok && present
	}
	checkFetchTags(r)
	return partitions, rack, ok && !r.Bad()
}

// checkFetchTags validates the tagged fields of a Fetch request. Only followers send known ones.
func checkFetchTags(r *wire.Reader) {
	for n := r.TagCount(); n > 0 && !r.Bad(); n-- {
		tag, value := r.Tag()
		switch tag {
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
		tag, value := r.Tag()
		switch tag {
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

// eachFetched reads a request's list of topics and visits each partition. It clears *ok if a topic's name is null.
func eachFetched(r *wire.Reader, version int16, visit func(name []byte, id model.TopicID, p fetchedPartition), ok *bool) {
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
			visit(name, id, p)
		}
		r.SkipTags()
	}
}

// eachForgotten reads and visits the partitions that a request removes from its session. It clears *ok if a topic's name is null.
func eachForgotten(r *wire.Reader, version int16, visit func(name []byte, id model.TopicID, index int32), ok *bool) {
	for range r.Array(1) {
		name, id := topicRef(r, version, ok)
		for range r.Array(4) {
			index := r.Int32()
			if r.Bad() {
				return
			}
			visit(name, id, index)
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

// The session epochs of a full fetch, which lists all its partitions and closes the session that it names. Any other epoch makes a
// fetch incremental.
const (
	newSessionEpoch  = 0
	sessionlessEpoch = -1
)

// openSession finds or creates the request's session (KIP-227) and fills f.slots with the partitions to serve. A session error
// is stored in f.code.
func (d *fetchReader) openSession(f *fetchRequest) {
	sessions := d.server.sessions
	now := d.server.now() / int64(time.Millisecond)
	topics := f.topics
	id := f.sessionID
	epoch := f.sessionEpoch
	f.topics = wire.Reader{}
	f.sessionID = 0

	if epoch == newSessionEpoch || epoch == sessionlessEpoch {
		f.full = true
		if id != 0 {
			sessions.Close(id)
		}
		d.fillSlots(f, &topics)
		f.e.keepLast(0)
		if epoch == newSessionEpoch && len(f.slots) > 0 {
			d.createSession(f, now)
		}
		return
	}

	s, err := sessions.Continue(now, id, epoch, f.usesIDs)
	if err != nil {
		f.code = errcode.Of(err)
		return
	}
	defer s.Unlock() // Continue has locked it.
	if f.wide || !s.WatchedBy(f.e.conn.parking) {
		s.WakeAll()
	}

	ok := true // It stays true, since checkFetch has validated the request.
	overflowed := false
	eachFetched(&topics, f.e.version, func(name []byte, id model.TopicID, p fetchedPartition) {
		entry := s.Put(name, id, p.index, p.offset, p.maxBytes, p.leaderEpoch, p.lastFetchedEpoch)
		if entry == nil {
			overflowed = true
		}
	}, &ok)

	held := s.Len()
	eachForgotten(&topics, f.e.version, s.Forget, &ok)
	if s.Len() < held && f.minBytes == 1 {
		f.maxWait = min(f.maxWait, shrunkWaitMax)
	}

	if overflowed { // The client will start over without a session.
		sessions.Close(s.ID)
		f.code = errcode.FetchSessionIDNotFound
		return
	}
	if s.Len() == 0 {
		sessions.Close(s.ID)
		f.full = true
		return
	}

	f.session = s
	f.sessionID = s.ID
	f.partial = !f.wide && s.WatchedBy(f.e.conn.parking)
	f.takeActive(false)
}

// takeActive adds a slot for each active partition of the locked session that has none yet. woken means that they were parked
// when the request began.
func (f *fetchRequest) takeActive(woken bool) {
	for p := range f.session.Take {
		f.addSlot(p.Topic, fetchedPartition{
			index:            p.Index,
			leaderEpoch:      p.LeaderEpoch,
			offset:           p.FetchOffset,
			lastFetchedEpoch: p.LastFetchedEpoch,
			maxBytes:         p.MaxBytes,
		})
		i := len(f.slots) - 1
		slot := &f.slots[i]
		slot.known = p
		slot.atLeader = woken && p.AtLeader
		if f.usesIDs {
			continue
		}

		if i > 0 && f.slots[i-1].known.Name == p.Name { // Neighbours share one copy of their topic's name.
			slot.nameFrom, slot.nameTo = f.slots[i-1].nameFrom, f.slots[i-1].nameTo
			continue
		}
		slot.nameFrom = len(f.names)
		f.names = append(f.names, p.Name...)
		slot.nameTo = len(f.names)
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
		slot := &f.slots[i]
		slot.known = s.Put(f.name(slot), slot.topic, slot.partition, slot.offset, int32(slot.maxBytes), slot.leaderEpoch, slot.lastFetchedEpoch)
		if slot.known == nil { // There are too many partitions, so the fetch goes on without a session.
			d.server.sessions.Close(s.ID)
			for j := range f.slots[:i] {
				f.slots[j].known = nil
			}
			return
		}
	}

	f.session = s
	f.sessionID = s.ID
}

// fillSlots creates a slot for each partition in the request. If a partition is listed twice, the last entry wins.
func (d *fetchReader) fillSlots(f *fetchRequest, topics *wire.Reader) {
	clear(d.seen)
	if len(topics.Rest()) > loopEstimateMax { // Growing by append would leave several times as much garbage.
		f.names = slices.Grow(f.names, fetchedNameBytes(*topics, f.e.version))
	}

	var lastName []byte
	nameFrom := 0 // The position of lastName in f.names.
	visited := 0
	ok := true
	eachFetched(topics, f.e.version, func(name []byte, id model.TopicID, p fetchedPartition) {
		f.giveWayAt(visited)
		visited++
		if f.usesIDs {
			replaced := d.replaceSlot(f, fetchsession.Key{Topic: id, Index: p.index}, p)
			if !replaced {
				f.addSlot(id, p)
			}
			return
		}

		if len(f.slots) == 0 || string(name) != string(lastName) {
			lastName = name
			nameFrom = len(f.names)
			f.names = append(f.names, name...)
		}

		// Duplicates are found by the topic's ID, so merging them reveals that the topic exists.
		if t := d.server.node.Image().TopicByName(name); t != nil && f.mayKnow(t.Name) {
			replaced := d.replaceSlot(f, fetchsession.Key{Topic: t.ID, Index: p.index}, p)
			if replaced {
				return
			}
		}

		f.addSlot(id, p)
		s := &f.slots[len(f.slots)-1]
		s.nameFrom, s.nameTo = nameFrom, nameFrom+len(name)
	}, &ok)
}

// fetchedNameBytes returns the bytes of topic names that fillSlots copies.
func fetchedNameBytes(topics wire.Reader, version int16) (bytes int) {
	var last []byte
	ok := true
	eachFetched(&topics, version, func(name []byte, _ model.TopicID, _ fetchedPartition) {
		if string(name) != string(last) {
			bytes += len(name)
		}
		last = name
	}, &ok)
	return bytes
}

// replaceSlot overwrites the slot of a partition that was named before, and reports whether there is one. If not, the caller must
// add the partition's slot next.
func (d *fetchReader) replaceSlot(f *fetchRequest, key fetchsession.Key, p fetchedPartition) bool {
	i, again := d.seen[key]
	if !again {
		d.seen[key] = len(f.slots)
		return false
	}

	s := &f.slots[i]
	s.offset = p.offset
	s.maxBytes = int(p.maxBytes)
	s.leaderEpoch = p.leaderEpoch
	s.lastFetchedEpoch = p.lastFetchedEpoch
	return true
}

func (f *fetchRequest) addSlot(id model.TopicID, p fetchedPartition) {
	if len(f.slots) < cap(f.slots) {
		f.slots = f.slots[:len(f.slots)+1]
	} else {
		f.slots = append(f.slots, fetchSlot{})
	}

	s := &f.slots[len(f.slots)-1]
	*s = fetchSlot{
		topic:            id,
		partition:        p.index,
		offset:           p.offset,
		maxBytes:         int(p.maxBytes),
		leaderEpoch:      p.leaderEpoch,
		lastFetchedEpoch: p.lastFetchedEpoch,
		divergesEpoch:    -1,
	}
}

// limitToQuota lowers f's byte limits to the burst that the client's quota allows.
func (f *fetchRequest) limitToQuota() {
	if burst, limited := f.e.conn.quota.Burst(cluster.ConsumerByteRate); limited {
		f.maxBytes = int(min(float64(f.maxBytes), burst))
		f.minBytes = min(f.minBytes, f.maxBytes)
	}
}
