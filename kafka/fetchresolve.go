package kafka

import (
	"millrace/access/acl"
	"millrace/engine/tailcache"
	"millrace/kafka/errcode"
	"millrace/node"
)

// resolve finds each partition's shard and validates the request for it. It reports whether any partition has an answer that must
// not wait: an error, a diverging epoch or a preferred read replica.
func (d *fetchReader) resolve(f *fetchRequest) (failed bool) {
	if f.session != nil {
		f.terms = f.currentTerms()
	}

	for i := range f.slots {
		s := &f.slots[i]
		s.spanBytes = 0
		s.divergesEpoch = -1
		s.recordBytes = 0
		s.readReplica = -1
		s.early = false
		s.loading = false

		f.giveWayAt(i)
		s.check(d.lookup, f)
		if f.rack != "" {
			s.selectReplica(f)
		}
		// An early offset is past this follower's log end. The follower may still reach it, so that error waits.
		if !s.serves() && !s.early {
			failed = true
		}
	}
	return failed
}

// serves reports whether the partition's records may be sent.
func (s *fetchSlot) serves() bool {
	return s.code == errcode.None && s.divergesEpoch < 0 && s.readReplica < 0
}

// topicOf names the topic of s for a lookup, which checks that the client may read it.
func (f *fetchRequest) topicOf(s *fetchSlot) node.TopicRef {
	return node.TopicRef{Name: f.name(s), ID: s.topic, ByID: f.usesIDs, Session: f.e.conn.session, Operation: acl.Read}
}

// check sets the slot's error code, log state and servable range.
func (s *fetchSlot) check(lookup *node.Lookup, f *fetchRequest) {
	err := s.locate(lookup, f)
	if err != nil {
		s.code = errcode.Of(err)
		return
	}
	// The request came in a version whose records need conversion, which message.downconversion.enable forbids.
	if f.e.old != nil && s.found.Config.NoDownconversion {
		s.code = errcode.UnsupportedVersion
		return
	}
	if s.found.Topic.Name == node.OffsetsTopic && node.IsInternal(s.found.Topic) {
		f.loop.server.explainEmptyOffsetsTopic()
	}

	// The view is taken before the state, so that a truncation in between invalidates it. The zero view bypasses the cache.
	view := s.found.Shard.ConsumerCache().View()
	s.state, err = s.found.State(max(s.leaderEpoch, -1))
	view.Form = cacheForm(s.found.Config, s.state.LeaderEpoch)
	s.cache = tailcache.View{}
	if !f.uncached && f.e.version >= cachedFetchVersion && !s.found.Log().Remote(s.offset) {
		s.cache = view
	}
	s.codecs.View = view
	f.chooseCodecs(s)

	s.upTo = s.state.HighWatermark
	if f.readCommitted {
		s.upTo = s.state.LastStable //rule: read_committed ends at the stable offset; off: s.upTo
	}

	s.code = errcode.Of(err)
	switch {
	case s.state.Deleted && f.usesIDs:
		s.code = errcode.UnknownTopicID
	case err != nil:
	// The error's code stands.
	case !s.atLeader && s.offset > s.state.LogEnd:
		// Only the leader knows whether the offset is out of range. This follower may still reach it during the wait.
		s.code = errcode.NotLeaderOrFollower
		s.early = true
	case !s.atLeader && s.offset > s.state.HighWatermark:
	// This part of a follower's log may yet be truncated, so the client's epoch is not compared with it.
	case s.followerLacks():
		s.code = errcode.NotLeaderOrFollower
	case s.offset < s.state.LogStart:
		s.code = errcode.OffsetOutOfRange
		s.found.Shard.Throughput().Missed(s.offset, s.state.LogStart)
	default:
		// Check for divergence first, so that a client beyond the end of a truncated log learns where it was truncated.
		if s.lastFetchedEpoch >= 0 {
			s.checkDivergence()
		}
		if s.offset > s.state.LogEnd && s.divergesEpoch < 0 && !s.found.Topic.Mirroring() { // A mirror may still reach that offset.
			s.code = errcode.OffsetOutOfRange
		}
	}
}

// checkDivergence compares the epoch of the client's last record with the log (KIP-595 as of Fetch v12).
func (s *fetchSlot) checkDivergence() {
	epoch, end := s.found.EndOffsetForEpoch(s.lastFetchedEpoch)
	switch {
	case epoch < 0 && !s.atLeader:
		// A follower that has started over at its leader's local log start knows no epoch before its first record arrives.
		s.code = errcode.NotLeaderOrFollower
	case epoch < 0 || end < 0:
		s.code = errcode.OffsetOutOfRange
	case epoch < s.lastFetchedEpoch || end < s.offset:
		s.divergesEpoch, s.divergesAt = epoch, end
	}
}
