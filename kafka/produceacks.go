package kafka

import (
	"context"
	"fmt"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/kafka/errcode"
	"millrace/node"
)

// In a cluster, a Produce request that waits for followers is reviewed at intervals between these bounds.
const (
	produceReviewMin = 10 * time.Millisecond
	produceReviewMax = 100 * time.Millisecond
)

var errNotReplicated = fmt.Errorf("the leader has the records, but an in-sync replica did not confirm them in time: %w",
	context.DeadlineExceeded)

// submitted answers a request whose appends were all handed to their shards, or lets it wait for them. In a cluster it schedules
// review, which enforces the request's timeout.
func (l *loop) submitted(p *produceRequest) {
	p.chargeGrowth()
	if p.pending == 0 {
		l.produced(p)
		return
	}
	n := l.server.node
	if !n.Clustered() {
		return // There are no followers to time out on. The last call of Appended answers.
	}

	if p.acks != acksAll { // It waits only during a leader handover, and clients do not expect their timeout to apply.
		p.timeout = max(p.timeout, n.Config.Cluster.SessionTimeout)
	}
	now := l.now()
	p.deadline = now + int64(p.timeout)
	l.scheduleReview(p, now)
	l.armTimer()
}

func (l *loop) scheduleReview(p *produceRequest, now int64) {
	interval := min(max(p.deadline-now, int64(produceReviewMin)), int64(produceReviewMax))
	p.wait.Owner = p
	l.polls.Add(&p.wait, now+interval, nil)
}

// review fails the appends that should stop waiting for replication; their results arrive through Appended. The timeout of
// appends that wait for the disk is enforced by node/health, also on a single broker. review always schedules itself again, until
// produced removes the wait.
func (l *loop) review(p *produceRequest, now int64) {
	c := p.e.conn
	givesUp := now >= p.deadline || c.net.Closed() || c.draining
	own := func(a *engine.Append) bool { return a.Owner == p }

	for i := range p.slots {
		s := &p.slots[i]
		// A slot has a shard only while its append is in progress.
		if s.shard == nil {
			continue
		}
		if l.server.deposed(&l.lookup, s.shard.ID()) { // A lease expires without any event.
			s.shard.Abandon(engine.ErrNotLeader, own)
		} else if givesUp {
			s.shard.FailUnreplicated(errNotReplicated, own)
		}
	}

	if !p.released && p.written() {
		// The records are in the log now, so release their memory. Otherwise one unresponsive follower could stop all reading
		// of requests.
		p.released = true
		// This frees the frame. Only the slots and names are charged from here on.
		p.e.forget()
		p.e.Charge(int64(len(p.slots)*producedPartitionBytes + len(p.names)))
	}
	l.scheduleReview(p, now)
}

// deposed reports whether a partition exists and this broker does not lead it.
func (s *Server) deposed(lookup *node.Lookup, id model.ShardID) bool {
	_, err := lookup.Partition(node.TopicRef{ID: id.Topic, ByID: true, Session: s.node.Access.Internal()}, id.Partition)
	return err == node.ErrNotLeader
}

// codeOfAppend returns the code for a failed append. A fenced epoch and a replica that was removed from this broker both become
// NOT_LEADER_OR_FOLLOWER: Produce carries no epoch, and in both cases the producer must look up the leader.
func (s *Server) codeOfAppend(shard *engine.Shard, err error) int16 {
	code := errcode.Of(err)
	dropped := code == errcode.UnknownTopicOrPartition && s.node.Clustered() && s.node.Image().TopicByID(shard.ID().Topic) != nil
	if dropped || code == errcode.FencedLeaderEpoch {
		return errcode.NotLeaderOrFollower
	}
	return code
}
