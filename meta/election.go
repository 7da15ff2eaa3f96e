package meta

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Raft's election timeout replaces a silent leader. This file starts elections sooner: when the leader's process is gone, and when
// its answers are late. Both begin with a pre-vote, which raises no term, so one node's wrong suspicion cannot depose a leader.

const (
	electionTicks  = 10
	heartbeatTicks = 2
	// campaignStagger is the delay between the early campaigns of different voters, which avoids split votes.
	campaignStagger = 15 * time.Millisecond
	// slowLeaderTicks is how long a leader may take to confirm a barrier. Beyond that, brokers lose their leases.
	slowLeaderTicks = 10
)

// election is the state of an election that began early, because the leader is slow or its process is known to be gone.
type election struct {
	due   <-chan time.Time     // Fires for the next campaign; nil if there is no early election.
	term  uint64               // Term of the lost leader.
	until time.Time            // After this time, only the regular election timeout applies.
	down  map[uint64]time.Time // When each member was last reported down.

	slowIn        uint64 // Term whose leader was last found slow.
	slowUntil     int64  // Tick at which that finding expires.
	nextChallenge int64  // Tick from which a slow leader may be challenged again.
}

// MemberDown reports that a member's process is gone, for example because its port refuses connections. If it was the leader, an
// election begins at once. A wrong report is harmless: voters that still hear the leader ignore the campaign. It only queues the
// report for the loop.
func (n *Node) MemberDown(ctx context.Context, id uint64) {
	_ = n.post(ctx, func(l *loop) {
		l.election.down[id] = time.Now()
		l.updateMajorityDown()
		l.raft.ReportUnreachable(id)
		status := l.raft.BasicStatus()
		if status.Lead != id {
			return
		}

		_ = l.raft.ForgetLeader()
		others := slices.DeleteFunc(slices.Clone(l.conf.Voters), func(v uint64) bool { return v == id })
		if rank := slices.Index(others, l.self()); rank >= 0 {
			l.election.term = status.GetTerm()
			l.election.until = time.Now().Add(l.electionTimeout())
			l.election.due = time.After(time.Duration(rank) * campaignStagger)
		}
	})
}

// MajorityDown reports whether so many voters were reported down, and not heard from since, that the rest cannot form a
// majority.
func (n *Node) MajorityDown() bool { return n.majorityDown.Load() }

func (l *loop) updateMajorityDown() {
	up := slices.DeleteFunc(slices.Clone(l.conf.Voters), l.down)
	// Followers do not hear from each other, so their reports may be stale. Hearing from a leader proves that a majority is up.
	lead := l.raft.BasicStatus().Lead
	led := lead != raft.None && lead != l.self() && !l.down(lead)
	l.node.majorityDown.Store(len(up) <= len(l.conf.Voters)/2 && !led)
}

// down reports whether a member was reported down, and has not been heard from since.
func (l *loop) down(id uint64) bool { return l.election.down[id].After(l.heard[id]) }

// campaignEarly repeats the pre-vote, which voters ignore until they too have noticed that the leader is gone. It stops once
// the term rises, so that it does not disrupt a vote that is waiting for a disk write.
func (l *loop) campaignEarly() {
	status := l.raft.BasicStatus()
	l.election.due = nil

	undecided := status.Lead == raft.None && status.GetTerm() == l.election.term
	if undecided && time.Now().Before(l.election.until) && slices.Contains(l.conf.Voters, l.self()) {
		_ = l.raft.Campaign()
		l.election.due = time.After(time.Duration(len(l.conf.Voters)-1) * campaignStagger)
	}
}

// challengeSlowLeader starts a pre-vote against a leader whose heartbeats still arrive, but whose answers are late. It succeeds
// only if a majority finds the leader slow, and says so before the next heartbeat ends the campaign. So nothing changes if it
// is this node's link that is slow, or if all links are.
func (l *loop) challengeSlowLeader(status raft.BasicStatus) {
	e := &l.election
	if l.barrierOverdue(status.GetTerm()) {
		e.slowIn = status.GetTerm()
		e.slowUntil = l.ticks + 2*electionTicks
	}
	if !l.leaderSlow() || l.ticks < e.nextChallenge {
		return
	}

	// Waiting returns an error while this node's log cannot be written.
	canLead := slices.Contains(l.conf.Voters, l.self()) && l.node.Waiting() == nil
	if canLead {
		e.nextChallenge = l.ticks + electionTicks/2 + rand.Int64N(electionTicks/2)
		l.node.challenged.Store(status.GetTerm())
		_ = l.raft.Campaign()
	}
}

// applyCommitted prepares this node for taking over, and reports whether it could. Raft does not campaign while a change of the
// voters waits to be applied, and the leader would then take no proposal for an election timeout. An error while applying fails the node.
func (l *loop) applyCommitted() bool {
	if l.applied >= l.raft.BasicStatus().GetCommit() {
		return true
	}

	err := l.drive()
	if err != nil {
		l.node.fence.Freeze(err)
	}
	return err == nil
}

// leaderSlow reports whether the current leader has lately left a barrier of this node overdue.
func (l *loop) leaderSlow() bool {
	return l.ticks < l.election.slowUntil && l.election.slowIn == l.raft.BasicStatus().GetTerm()
}

// outranks reports whether this node ignores another's pre-vote. Early candidates with equal logs would grant each other's
// pre-vote and split the vote, so the lower id wins.
func (l *loop) outranks(other uint64, preVote *raftpb.Message) bool {
	term, _ := l.memory.Term(l.lastIndex())
	return l.election.due != nil && l.self() < other && preVote.GetIndex() == l.lastIndex() && preVote.GetLogTerm() == term
}

// SilenceBeforeElection returns the minimum time that the previous leader was without a quorum before this node was elected
// in a term. It does not apply if that leader transferred leadership or was reported down.
func (n *Node) SilenceBeforeElection(term uint64) time.Duration {
	if n.challenged.Load() == term-1 {
		return 0 // A leader that is replaced for being slow may have had its quorum until the election.
	}
	return (electionTicks - 1) * n.options.Cluster.Tick
}

func (l *loop) electionTimeout() time.Duration { return electionTicks * l.node.options.Cluster.Tick }

// silence returns the time since a member's last message, which is very long if there was none.
func (l *loop) silence(id uint64) time.Duration {
	if id == l.self() {
		return 0
	}
	return time.Since(l.heard[id])
}

// alive reports whether a member answered within the election timeout and has not been reported down since.
func (l *loop) alive(id uint64) bool {
	return l.silence(id) < l.electionTimeout() && !l.down(id)
}
