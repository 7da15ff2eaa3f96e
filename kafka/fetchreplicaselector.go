package kafka

import (
	"slices"

	"millrace/engine"
	"millrace/kafka/errcode"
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

// selectReplica sets the preferred read replica for a client that sent its rack. A broker that cannot serve the client names the
// leader, and a leader in another rack names an in-sync replica in the client's. A partition with a preferred read replica gets no
// records in this response.
func (s *fetchSlot) selectReplica(f *fetchRequest) {
	n := f.loop.server.node
	if s.code == errcode.NotLeaderOrFollower && !s.atLeader {
		// Redirect to the leader instead of failing: after an error, some clients stay with a follower until the leader
		// changes.
		otherLeads := s.found.Leader >= 0 && s.found.Leader != n.ID
		epochMatches := s.leaderEpoch < 0 || s.leaderEpoch == s.found.LeaderEpoch
		if otherLeads && epochMatches {
			s.code = errcode.None
			s.readReplica = s.found.Leader
			if s.found.Shard == nil {
				s.state = engine.State{HighWatermark: -1, LastStable: -1, LogStart: -1}
			}
		}
		return
	}

	if !s.serves() || !s.atLeader || f.rack == n.Config.Rack {
		return
	}
	// Followers serve only committed, local records, and a leader that is cut off may have a stale ISR.
	if s.offset > s.state.HighWatermark || n.CutOff() || s.found.Log().Remote(s.offset) {
		return
	}

	image := n.Image()
	p := s.found.Topic.Partition(s.partition)
	for _, id := range p.Replicas {
		b := image.Broker(id)
		if b == nil || b.Rack != f.rack || !slices.Contains(p.ISR, id) {
			continue
		}
		if _, reachable := b.Endpoint(f.e.Conn.Listener()); reachable {
			s.readReplica = id
			return
		}
	}
}
