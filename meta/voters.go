package meta

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// The leader chooses the voters at every tick. Their number is odd, since one more would tolerate no further failure. A change is
// proposed only if a majority of the new voters is alive and caught up, since the group could otherwise commit nothing, not even
// the change back.

// candidate is a member as the leader sees it.
type candidate struct {
	seat
	leader  bool
	alive   bool // it answered within the election timeout
	fit     bool // alive and caught up
	lost    bool // silent for SilenceMax
	stopped bool // see ClusterOptions.Stopped
}

// candidates describes all members. It also starts the clock for those that this leader sees for the first time.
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

		c := candidate{seat: *s, leader: id == l.self(), alive: l.alive(id), stopped: l.node.stopped(s.NodeID)}
		c.Voter = !p.IsLearner
		// o.mark is the index that this leader had applied at its last tick.
		c.fit = c.alive && p.Match >= max(o.mark, 1)
		c.lost = l.awaited(id) > l.node.options.Cluster.SilenceMax
		list = append(list, c)
	})
	return list
}

// awaited returns for how long this leader has expected a message from a candidate in vain.
func (l *loop) awaited(id uint64) time.Duration {
	return min(l.silence(id), time.Since(l.office.since[id]))
}

func (n *Node) stopped(nodeID int32) bool {
	c := n.options.Cluster
	return c.Stopped != nil && c.Stopped(nodeID)
}

// PassVote waits until a learner has taken this node's place as a voter, or until none can. ClusterOptions.Stopped must already
// be true of this node. The leader makes the change in any case, but may need this node's vote to commit it.
func (n *Node) PassVote(ctx context.Context) error {
	self := n.Identity().Member
	votes := func(m Member) bool { return m.ID == self && m.Voter }
	runningLearner := func(m Member) bool { return !m.Voter && !n.stopped(m.NodeID) }

	for {
		view := n.Membership()
		canPass := slices.ContainsFunc(view.Members, votes) && slices.ContainsFunc(view.Members, runningLearner)
		if (!canPass && !view.joint) || n.MajorityDown() {
			return nil
		}

		// The leader may be stopping too, so an answer gets little time.
		attempt, cancel := context.WithTimeout(ctx, n.options.Cluster.Tick)
		got := n.attempt(attempt, request{PassVote: &self})
		cancel()
		if got.Done {
			return nil
		}
		if _, err := receive(ctx, n, time.After(callPause)); err != nil {
			return err
		}
	}
}

// passVote takes the next step towards replacing a voter that stops, and is done once the quorum has nothing to gain from its
// staying. Nobody is let go in the middle of a change, which needs a majority of the old voters too. The empty reply makes the
// caller ask again.
func (l *loop) passVote(id uint64) reply {
	candidates := l.candidates()
	l.adjustMembers()

	// A new leader has not heard from the learners yet, so one that is merely silent gets an election timeout.
	learnerCanVote := slices.ContainsFunc(candidates, func(c candidate) bool {
		return !c.Voter && !c.Leaving && !c.stopped && !l.down(c.ID) && l.awaited(c.ID) < l.electionTimeout()
	})
	voterCanLead := slices.ContainsFunc(candidates, func(c candidate) bool { return c.Voter && c.alive && !c.Leaving && !c.stopped })

	switch {
	case l.node.MajorityDown(): // No change can be committed, so waiting is of no use.
	case l.office.changing || l.joint():
		return reply{}
	case learnerCanVote && slices.Contains(l.conf.Voters, id):
		if id == l.self() && voterCanLead { // A leader always votes, so it has to hand over first.
			l.handOver()
		}
		return reply{}
	}
	return reply{Done: true}
}

// adjustMembers takes the next step towards the desired set of voters. A leaving member is demoted first and removed
// afterwards, so that it can still vote for nodes that have not seen the end of the joint configuration. It only proposes the step,
// and does nothing while another change is in progress.
func (l *loop) adjustMembers() {
	candidates := l.candidates()
	voters := chooseVoters(candidates, l.roster.votersWanted())

	var changes []*raftpb.ConfChangeSingle
	for _, c := range candidates {
		chosen := slices.Contains(voters, c.ID)
		switch {
		case c.Leaving && !c.Voter:
			next := l.roster.clone()
			next.Former[c.ID] = c.NodeID
			next.Members = slices.DeleteFunc(next.Members, func(s seat) bool { return s.ID == c.ID })
			l.changeMembers(next, confChange(raftpb.ConfChangeRemoveNode, c.ID))
			return
		case chosen && !c.Voter:
			changes = append(changes, confChange(raftpb.ConfChangeAddNode, c.ID))
		case !chosen && c.Voter && voters != nil:
			changes = append(changes, confChange(raftpb.ConfChangeAddLearnerNode, c.ID))
		}
	}

	if len(changes) > 0 {
		l.changeMembers(l.roster, changes...)
	}
}

// chooseVoters returns the members that should vote, always an odd number, or nil if no change is safe now. A
// voter that has stopped gives way to any learner that runs and is caught up, but is kept rather than have fewer voters.
func chooseVoters(candidates []candidate, wanted int) (voters []uint64) {
	var pool []candidate // The members that could vote now.
	current := 0         // The voters so far.
	expected := 0        // The learners that may yet catch up.
	for _, c := range candidates {
		current += oneIf(c.Voter)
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

	// Voters are picked one by one, at the lowest cost. An earlier line of the cost outweighs all later ones.
	racks := map[string]int{}
	cost := func(c candidate) []int {
		return []int{
			oneIf(!c.leader),
			oneIf(c.lost),
			oneIf(c.stopped),
			oneIf(c.stopped && !c.Voter),    // One stopped member does not replace another.
			oneIf(size < current && !c.fit), // A group that shrinks keeps those that are caught up.
			racks[c.Rack],
			oneIf(!c.Voter), // Between equals, nothing changes.
			oneIf(!c.fit),
			int(c.NodeID),
		}
	}

	fit := 0
	for range size {
		best := slices.MinFunc(pool, func(a, b candidate) int { return slices.Compare(cost(a), cost(b)) })
		pool = slices.DeleteFunc(pool, func(c candidate) bool { return c.ID == best.ID })
		voters = append(voters, best.ID)
		fit += oneIf(best.fit)
		racks[best.Rack]++
	}

	if fit <= size/2 {
		return nil
	}
	return voters
}

// oddUpTo returns the largest odd number that is at most n, or 0.
func oddUpTo(n int) int { return max(n-1+n%2, 0) }

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}
