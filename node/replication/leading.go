package replication

import (
	"log/slog"
	"slices"
	"time"

	"millrace/engine"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/node/replica"
)

// leading is the state of a partition while this broker leads it.
type leading struct {
	leader   *replica.Leader // nil while this broker does not lead
	pending  []*pendingPull
	proposal *cluster.ISRChange // the pending change, also in Replicator.proposals
}

// pendingPull holds the last pull of one follower. The partition's lock guards it.
type pendingPull struct {
	p      *partition
	feed   *feed // the feed on which the pull arrived
	pull   pull  // its marks are updated to those last sent to the follower
	answer replica.Answer
	sentAt time.Duration // when it was answered with records that the high watermark waits for, or 0

	unanswered   bool // not answered yet
	due          bool // queued in the feed
	updateQueued bool // in feed.updates
}

func (p *partition) lead(image *cluster.Image, previous cluster.Partition) {
	r := p.r
	begins, stopping := p.leader == nil, r.stopping.Load()
	if begins && r.o.Tier != nil && !r.o.Tier.Ready(p.shard()) {
		p.prepare()
		return
	}
	if begins {
		if stopping { // Lead would acknowledge the appends that Drain holds
			p.shard().Follow(p.state.LeaderEpoch)
		}
		p.leader = replica.NewLeader(p.id, p.log, p.shard().Lead(p.state.LeaderEpoch, 0), r.o.Config.ReplicaLagMax, r.stall())
	} else if grown := int64(len(p.state.ISR) - len(previous.ISR)); grown != 0 {
		r.Metrics.ISRExpands.Add(max(grown, 0))
		r.Metrics.ISRShrinks.Add(max(-grown, 0))
		r.Metrics.Exits.count(image, previous.ISR, &p.state)
		p.report(slog.LevelInfo, "ISR changed", "from", previous.ISR, "to", p.state.ISR)
	}
	if len(p.state.Replicas) > 1 && (begins || len(previous.Replicas) == 1) {
		p.shard().SetObserver(p) //rule: wake-up: appends wake the followers
	}
	p.leader.Update(image, r.now())
	if stopping {
		p.leader.Stop(r.now())
	}
	p.review(image)
	if begins {
		r.retry.raise()
	}
}

// prepare catches the log up with the object store in the background, and then retries becoming the leader.
func (p *partition) prepare() {
	r, shard, epoch := p.r, p.shard(), p.state.LeaderEpoch
	shard.Follow(epoch)
	if p.trimming { // the old log start must not be applied to a new log
		p.pause(retryPause)
		return
	}
	p.busy = true
	r.spawn(func() {
		if r.o.Tier.Prepare(r.ctx, shard, epoch) == nil || sleep.For(r.ctx, prepareRetry) {
			p.locked(p.resume)
		}
	})
}

func (p *partition) stopLeading() {
	for _, s := range p.pending {
		s.unanswered = false
	}
	p.propose(nil)
	p.leading = leading{}
	p.shard().SetObserver(nil)
}

// propose replaces the partition's pending ISR change; nil withdraws it.
func (p *partition) propose(change *cluster.ISRChange) {
	if change == p.proposal {
		return
	}
	r := p.r
	r.mu.Lock()
	defer r.mu.Unlock()
	p.proposal = change
	if change == nil {
		delete(r.proposals, p)
	} else {
		r.proposals[p] = change
		r.propose.raise()
	}
}

// review acts on the leader's current state: it proposes ISR changes, fails appends below min.insync.replicas and answers
// pulls.
func (p *partition) review(image *cluster.Image) {
	p.propose(p.leader.Review(image, p.r.now()))
	if p.leader.UnderMinISR() {
		p.shard().FailWaiting(ErrISRShrank, func(a *engine.Append) bool { return a.RequireHighWatermark })
	}
	p.shard().SetTombstoneBound(p.leader.Marks().TombstoneBound)
	p.offer()
}

// LogMoved implements engine.Observer.
func (p *partition) LogMoved() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader != nil {
		p.offer()
	}
}

// offer queues the outstanding pulls for which there are records or newer marks.
func (p *partition) offer() {
	limit, marks := p.leader.ReadLimit(), p.leader.Marks()
	for _, s := range p.pending {
		switch sent := s.pull.Marks; {
		case !s.unanswered:
		case s.answer.Kind != replica.Records || s.pull.Next < limit || s.feed.lane != liveLane:
			s.feed.queue(s)
		case marks.HighWatermark > sent.HighWatermark || marks.LogStart > sent.LogStart || marks.TombstoneBound != sent.TombstoneBound:
			s.feed.queueUpdate(s)
		}
	}
}

// pendingOf returns the last pull of a follower, or nil if the follower is not pulling.
func (p *partition) pendingOf(nodeID int32) *pendingPull {
	for _, s := range p.pending {
		if s.feed.from.NodeID == nodeID {
			return s
		}
	}
	return nil
}

func (p *partition) holdPull(f *feed, pulled pull, a replica.Answer) {
	s := p.pendingOf(f.from.NodeID)
	if s == nil || s.feed != f {
		p.dropPull(s)
		s = &pendingPull{p: p, feed: f}
		p.pending = append(p.pending, s)
	}
	f.confirmed.note(s)
	s.pull, s.answer, s.unanswered = pulled, a, true
}

func (p *partition) dropPull(s *pendingPull) {
	if at := slices.Index(p.pending, s); at >= 0 {
		s.unanswered, p.pending = false, slices.Delete(p.pending, at, at+1)
	}
}

// disconnect drops the pull that arrived on a feed.
func (p *partition) disconnect(f *feed) {
	if s := p.pendingOf(f.from.NodeID); s != nil && s.feed == f {
		p.dropPull(s)
		p.leader.Disconnect(f.from.NodeID)
	}
}
