package kafka

import (
	"slices"

	"millrace/engine"
	"millrace/kafka/errcode"
	"millrace/kafka/redirect"
	"millrace/node"
)

// followerFetchVersion is the first version of Fetch that followers answer (KIP-392).
const followerFetchVersion = 11

// knownRack returns a client's rack if the rack selector is on and a broker is in that rack. It does not allocate.
func (s *Server) knownRack(rack []byte) string {
	if len(rack) > 0 && s.node.Clustered() && s.node.Config.Cluster.RackAwareSelector {
		for _, b := range s.node.Image().Brokers() {
			if b.Rack == string(rack) {
				return b.Rack
			}
		}
	}
	return ""
}

// locate finds the replica to read. A long poll that began on the leader fails if this broker becomes a follower.
func (s *fetchSlot) locate(lookup *node.Lookup, f *fetchRequest) (err error) {
	s.found, err = lookup.Partition(f.topicOf(s), s.partition)
	if err == nil {
		s.atLeader = true
	} else if err == node.ErrNotLeader && !s.atLeader && f.e.version >= followerFetchVersion {
		s.found, err = lookup.InSyncReplica(f.topicOf(s), s.partition)
	}
	return err
}

// followerLacks reports whether this broker follows the partition, and its offset is neither in the local log nor known to be in the
// store. Only the leader can call that offset out of range: the cluster state here may not show the latest upload yet, and a follower
// with a threatened disk applies retention.bytes before its leader.
func (s *fetchSlot) followerLacks() bool {
	if s.atLeader {
		return false
	}
	log := s.found.Log()
	if !log.Remote(s.offset) {
		return s.offset < s.state.LogStart
	}
	// A compacted log is never evicted, so what it lacks has been deleted.
	t := log.Tier()
	return s.offset < t.Start || s.offset >= t.End || s.found.Config.CleanupCompact
}

// selectReplica sets the preferred read replica for a client that sent its rack. A broker that cannot serve the client names the
// leader. One that can names a better replica, unless the client has just returned from there. A partition with a preferred read
// replica gets no records in this response.
func (s *fetchSlot) selectReplica(f *fetchRequest) {
	if s.code == errcode.NotLeaderOrFollower && !s.atLeader {
		s.sendToLeader(f)
		return
	}
	if !s.serves() {
		return
	}

	better := s.betterReplica(f)
	if better < 0 {
		return
	}
	server := f.loop.server
	reader := redirect.Reader{Conn: f.e.Conn.ID(), Shard: s.found.Shard.ID()}
	allowed := server.redirects.Allow(reader, s.offset, f.e.Received.Sub(server.started))
	if allowed {
		s.readReplica = better
	}
}

// sendToLeader replaces NOT_LEADER_OR_FOLLOWER by a redirect: after an error, some clients stay with a follower until the leader
// changes.
func (s *fetchSlot) sendToLeader(f *fetchRequest) {
	otherLeads := s.found.Leader >= 0 && s.found.Leader != f.loop.server.node.ID
	epochMatches := s.leaderEpoch < 0 || s.leaderEpoch == s.found.LeaderEpoch
	if !otherLeads || !epochMatches {
		return
	}

	s.code = errcode.None
	s.readReplica = s.found.Leader
	if s.found.Shard == nil {
		s.state = engine.State{HighWatermark: -1, LastStable: -1, LogStart: -1}
	}
}

// betterReplica returns the replica that should serve the client in place of this one, or -1. A follower in maintenance names the
// leader, and a leader in another rack names an in-sync replica in the client's.
func (s *fetchSlot) betterReplica(f *fetchRequest) int32 {
	n := f.loop.server.node
	image := n.Image()
	if !s.atLeader {
		if image.InMaintenance(n.ID) && s.found.Leader != n.ID {
			return s.found.Leader
		}
		return -1
	}
	// Followers serve only committed records, and a leader that is cut off may have a stale ISR.
	if f.rack == n.Config.Rack || s.offset > s.state.HighWatermark || n.CutOff() {
		return -1
	}

	p := s.found.Topic.Partition(s.partition)
	for _, id := range p.Replicas {
		b := image.Broker(id)
		if b == nil || b.Rack != f.rack || b.Maintenance || !slices.Contains(p.ISR, id) {
			continue
		}
		if _, reachable := b.Endpoint(f.e.Conn.Listener()); reachable {
			return id
		}
	}
	return -1
}
