package kafka

import (
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/kafka/fetchsession"
	"millrace/kafka/wire"
	"millrace/node"
)

// roundingFetchVersion is the newest Fetch of kafka-go's Conn, which rounds its deadline down to a max_wait in milliseconds. It can
// take an empty response before that deadline for an empty message, so polls up to this version wait one millisecond more.
const roundingFetchVersion = 10

// maxWaitMax caps the wait that a client may ask for.
const maxWaitMax = 24 * time.Hour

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

// parseFetch parses a Fetch request into f, except for its partitions. It validates and counts those, and charges a request with
// many of them to the memory budget.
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
	// This session is the client's login. It limits the wait, and hides the fetch sessions of other users.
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
	f.consumer = f.e.conn.consumer(rack)
	f.quota = f.e.conn.quota
	f.topics = topics
	f.sessionID = sessionID
	f.sessionEpoch = sessionEpoch
	return fetchReady
}

// checkFetch validates the request from its topics on, and counts its partitions. valid is false if it is malformed or has more
// than partitionsMax. Forgotten partitions count too.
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
