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

// steer sets the preferred read replica for a client that sent its rack.
func (s *fetchSlot) steer(f *fetchRequest) {
	switch n := f.loop.server.node; {
	case s.code == errcode.NotLeaderOrFollower && !s.atLeader:
		// Redirect to the leader instead of failing: after an error, some clients stay with a follower until the leader
		// changes.
		if s.found.Leader >= 0 && s.found.Leader != n.ID && (s.leaderEpoch < 0 || s.leaderEpoch == s.found.LeaderEpoch) {
			s.code, s.readReplica = errcode.None, s.found.Leader
			if s.found.Shard == nil {
				s.state = engine.State{HighWatermark: -1, LastStable: -1, LogStart: -1}
			}
		}
	case s.serves() && s.atLeader && f.rack != n.Config.Rack && s.offset <= s.state.HighWatermark && !n.CutOff() &&
		!s.found.Log().Remote(s.offset):
		image, p := n.Image(), s.found.Topic.Partition(s.partition)
		for _, id := range p.Replicas {
			if b := image.Broker(id); b != nil && b.Rack == f.rack && slices.Contains(p.ISR, id) {
				if _, reachable := b.Endpoint(f.e.Conn.Listener()); reachable {
					s.readReplica = id
					return
				}
			}
		}
	}
}
