package kafka

import (
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/kafka/errcode"
	"millrace/kafka/fetchsession"
	"millrace/kafka/wire"
)

// The session epochs of a full fetch, which lists all its partitions and closes the session that it names. Any other epoch makes a
// fetch incremental.
const (
	newSessionEpoch  = 0
	sessionlessEpoch = -1
)

// openSession finds or creates the request's session (KIP-227) and fills f.slots with the partitions to serve. A session error
// is stored in f.code. An incremental fetch that leaves its session without partitions closes it.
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
		// The slots have all that is needed, so the frame's bytes are discarded.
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
	// Parked partitions get no slots (fetchpark.go). That works only on the loop, and only for the connection that watches them.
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
	f.takeActive(false /* woken */)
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
		// A woken partition continues the long poll, which fails if it began on the leader and this broker is now a follower.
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

// createSession creates a session for f's partitions, if the cache has room. Otherwise f stays sessionless, which is no error.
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

// fillSlots creates a slot for each partition in the request. If a partition is listed twice, the last entry wins. Duplicates that
// name an unknown or forbidden topic keep a slot each.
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

// addSlot appends a slot for a partition. If topics go by name, the caller must set the name's range.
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

// shrunkWaitMax caps the wait of a request that removes partitions from its session. Java consumers leave out a partition while they
// have records of it buffered, and cannot ask for it again before this request is answered.
const shrunkWaitMax = 5 * time.Millisecond
