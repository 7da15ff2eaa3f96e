package replication

import (
	"slices"

	"millrace/engine"
	"millrace/meta/cluster"
	"millrace/node/replica"
)

// Evacuation says which of this broker's replicas are sick, and where their work can go.
type Evacuation struct {
	// Dirs holds the data directories that are stalled or on probation, each with the brokers that are healthy by contrast.
	// That list is empty while the directory responds.
	Dirs map[*engine.Store][]int32
	// Links lists the brokers that reach each other well, and this one badly.
	Links []int32
}

// Evacuate replaces the evacuation; nil ends it. e must not change afterwards.
func (r *Replicator) Evacuate(e *Evacuation) {
	before := r.evacuation.Swap(e)
	if before == nil && e != nil {
		r.sweepNow.raise()
	}
}

// Stalls is what the last sweep has found in the partitions that this broker leads.
type Stalls struct {
	HeldUp     bool              // an in-sync follower is slow
	AllStalled int               // partitions whose in-sync followers have all stalled
	Ejected    map[int32]Ejected // by follower
}

// Ejected counts the ISRs that a follower has left for stalling.
type Ejected struct{ Partitions, Disconnected int }

// Stalls returns the result of the last sweep, which must not be changed.
func (r *Replicator) Stalls() Stalls { return *r.stalls.Load() }

func (r *Replicator) stall() replica.Stall {
	if !r.o.Config.StallFailover {
		return 0
	}
	return replica.Stall(r.o.Config.StallMax())
}

// countStalls adds the partition to the result of a sweep, if this broker leads it.
func (p *partition) countStalls(s *Stalls) {
	if p.leader == nil {
		return
	}

	s.HeldUp = s.HeldUp || p.leader.HeldUp(p.r.now())
	if p.leader.AllStalled(p.r.now()) {
		s.AllStalled++
	}

	for _, f := range p.leader.Followers() {
		if !f.Ejected {
			continue
		}
		if s.Ejected == nil {
			s.Ejected = map[int32]Ejected{}
		}
		counts := s.Ejected[f.NodeID]
		counts.Partitions++
		if !f.Connected {
			counts.Disconnected++
		}
		s.Ejected[f.NodeID] = counts
	}
}

// evacuate takes a sick replica out of its ISR, and keeps it from pulling for as long as it can be spared. It needs no disk. A follower
// proposes that itself, and withdraws the proposal once it is healthy. A leader is only told to yield, and its review then hands over.
func (p *partition) evacuate(image *cluster.Image) {
	var healthy []int32
	sick := false
	e := p.r.evacuation.Load()
	if e != nil {
		healthy, sick = e.Dirs[p.shard().Store()]
	}

	if p.leader != nil {
		if e != nil && healthy == nil && p.leader.AllStalled(p.r.now()) {
			// All followers have stalled, so this broker's links may be at fault.
			healthy = e.Links
		}
		p.leader.Yield(healthy)
		p.leader.SetSlowDisk(p.shard().Store().Slow())
		return
	}

	self := p.r.o.Session.NodeID
	var change *cluster.ISRChange
	if sick {
		change = replica.Withdrawal(image, p.id, self, healthy)
	}
	p.evacuated = change != nil || (sick && replica.Spared(image, p.id, self))
	if p.evacuated {
		p.stopFollowing()
	}
	p.propose(change)
}

// yieldingLocked reports whether this broker has asked to leave a partition's ISR. It needs the replicator's lock.
func (r *Replicator) yieldingLocked(p *partition) bool {
	change := r.proposals[p]
	return change != nil && slices.Contains(change.Remove, r.o.Session.NodeID)
}
