package meta

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// candidate is a member as the leader sees it.
type candidate struct {
	seat
	leader bool
	alive  bool // it answered within the election timeout
	fit    bool // alive and caught up
	lost   bool // silent for SilenceMax
}

func (l *loop) candidates() []candidate {
	o := l.inOffice()
	var list []candidate
	l.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		s := l.roster.find(id)
		if s == nil {
			return
		}
		if _, ok := o.since[id]; !ok {
			o.since[id] = time.Now()
		}
		c := candidate{seat: *s, leader: id == l.self(), alive: l.alive(id)}
		c.Voter, c.fit = !p.IsLearner, c.alive && p.Match >= max(o.mark, 1)
		c.lost = min(l.silence(id), time.Since(o.since[id])) > l.node.options.Cluster.SilenceMax
		list = append(list, c)
	})
	return list
}

// adjustMembers takes the next step towards the desired set of voters. A leaving member is demoted first and removed
// afterwards, so that it can still vote for nodes that have not seen the end of the joint configuration.
func (l *loop) adjustMembers() {
	candidates := l.candidates()
	voters := chooseVoters(candidates, l.roster.votersWanted())
	var changes []*raftpb.ConfChangeSingle
	for _, c := range candidates {
		switch chosen := slices.Contains(voters, c.ID); {
		case c.Leaving && !c.Voter:
			next := l.roster.clone()
			next.Former[c.ID] = c.NodeID
			next.Members = slices.DeleteFunc(next.Members, func(s seat) bool { return s.ID == c.ID })
			l.changeMembers(next, change(raftpb.ConfChangeRemoveNode, c.ID))
			return
		case chosen && !c.Voter:
			changes = append(changes, change(raftpb.ConfChangeAddNode, c.ID))
		case !chosen && c.Voter && voters != nil:
			changes = append(changes, change(raftpb.ConfChangeAddLearnerNode, c.ID))
		}
	}
	if len(changes) > 0 {
		l.changeMembers(l.roster, changes...)
	}
}

// chooseVoters returns the members that should vote, always an odd number, or nil if no change is safe now.
func chooseVoters(candidates []candidate, wanted int) (voters []uint64) {
	var pool []candidate
	current, expected := 0, 0
	for _, c := range candidates {
		current += count(c.Voter)
		if !c.Leaving && (c.Voter || c.fit) {
			pool = append(pool, c)
		} else if !c.Leaving && !c.lost {
			expected++
		}
	}
	size := oddUpTo(min(wanted, len(pool)))
	if size < min(current, oddUpTo(min(wanted, len(pool)+expected))) {
		return nil // a learner is catching up and will fill the gap
	}
	racks, fit := map[string]int{}, 0
	cost := func(c candidate) []int {
		return []int{
			count(!c.leader), count(c.lost), count(size < current && !c.fit), racks[c.Rack],
			count(!c.Voter), count(!c.fit), int(c.NodeID),
		}
	}
	for range size {
		best := slices.MinFunc(pool, func(a, b candidate) int { return slices.Compare(cost(a), cost(b)) })
		pool = slices.DeleteFunc(pool, func(c candidate) bool { return c.ID == best.ID })
		voters, fit = append(voters, best.ID), fit+count(best.fit)
		racks[best.Rack]++
	}
	if fit <= size/2 {
		return nil
	}
	return voters
}

// oddUpTo returns the largest odd number that is at most n, or 0.
func oddUpTo(n int) int { return max(n-1+n%2, 0) }

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}
