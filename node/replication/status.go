package replication

import (
	"cmp"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/node/replica"
)

// Follower is a leader's view of one follower.
type Follower struct {
	NodeID    int32
	InSync    bool
	Connected bool
	LogStart  int64
	LogEnd    int64         // -1 until it has confirmed anything in this leader epoch
	Lag       time.Duration // time since it was last fully caught up
}

// Followers describes the followers of a partition; leads is false if this broker does not lead it.
func (r *Replicator) Followers(id model.ShardID) (followers []Follower, leads bool) {
	p := r.partition(id)
	if p == nil {
		return nil, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader == nil {
		return nil, false
	}

	_, _, end := p.log.Offsets()
	for _, f := range p.leader.Followers() {
		out := Follower{
			NodeID:    f.NodeID,
			InSync:    slices.Contains(p.state.ISR, f.NodeID),
			Connected: f.Connected,
			LogStart:  f.LogStart,
			LogEnd:    f.LogEnd,
		}
		if f.LogEnd < end {
			out.Lag = r.now() - f.CaughtUp
		}
		followers = append(followers, out)
	}
	return followers, true
}

// Backlog is what a follower has yet to copy of a partition whose producers outrun it. It stays in the ISR, but could not replace its leader.
type Backlog struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Follower  int32   `json:"follower"`
	Records   int64   `json:"records"`
	Seconds   float64 `json:"seconds"` // The age of the oldest of them.
}

// Backlogs lists those of the partitions that this broker leads, the oldest first.
func (r *Replicator) Backlogs() (all []Backlog) {
	now := r.now()
	r.eachPartition(func(p *partition) {
		if p.leader == nil {
			return
		}
		if f := p.leader.Backlog(now, replica.BacklogLag); f != nil {
			_, _, end := p.log.Offsets()
			all = append(all, Backlog{p.topic, p.id.Partition, f.NodeID, end - f.LogEnd, (now - f.CaughtUp).Seconds()})
		}
	})
	slices.SortFunc(all, func(a, b Backlog) int { return cmp.Compare(b.Seconds, a.Seconds) })
	return all
}

// Undisputed reports whether no other broker can have become the leader of a partition: every eligible replica still pulls
// from this one. A refused port does not count as a dead replica, since a firewall refuses too.
func (r *Replicator) Undisputed(id model.ShardID) bool {
	p := r.partition(id)
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader == nil {
		return false
	}

	// The controller counts the session from the last heartbeat, which may be an interval older than the last pull.
	recent := r.o.Config.SessionTimeout - r.o.Config.HeartbeatInterval*3/2
	for _, f := range p.leader.Followers() {
		s := p.pendingOf(f.NodeID)
		// heard is the last of this broker's own clock readings that the follower has echoed, so a delayed frame cannot seem recent.
		pulls := s != nil && r.now()-time.Duration(s.feed.heard.Load()) < recent
		if !pulls && (p.state.Eligible(f.NodeID) || p.leader.Awaits(f)) {
			return false
		}
	}
	return true
}

// VouchesFor reports whether this broker leads in the epoch of state, with a high watermark that has reached the log end at which it
// took over. A follower's resignation begins an epoch too, but leaves the high watermark as it is.
func (r *Replicator) VouchesFor(id model.ShardID, state engine.State) (vouches bool) {
	if p := r.partition(id); p != nil {
		p.locked(func() {
			covers := state.HighWatermark >= p.inherited //rule: a new leader's watermark is not vouched for; off: true
			vouches = covers && p.leader != nil && p.state.LeaderEpoch == state.LeaderEpoch
		})
	}
	return vouches
}
