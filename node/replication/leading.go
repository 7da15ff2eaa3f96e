package replication

import (
	"log/slog"
	"slices"
	"time"

	"millrace/engine"
	"millrace/internal/invariant"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/node/replica"
)

// leading is the state of a partition while this broker leads it.
type leading struct {
	leader   *replica.Leader    // nil while this broker does not lead
	pending  []*pendingPull     // one for each connected follower
	proposal *cluster.ISRChange // the pending change, also in Replicator.proposals
	emptying bool               // it takes no appends, so that its followers can finish before a stop
}

// pendingPull holds the last pull of one follower. The partition's lock guards it.
type pendingPull struct {
	p      *partition
	feed   *feed // the feed on which the pull arrived
	pull   pull  // its marks are updated to those last sent to the follower
	answer replica.Answer
	sentAt time.Duration // when it was answered with records that the high watermark waits for, or 0

	unanswered   bool // the follower still waits for more than watermarks
	due          bool // queued in the feed
	updateQueued bool // in feed.updates
}

// lead begins a leader epoch, or brings the current one up to date with image. previous is the partition's state before image. If
// the log may lack records that are in the object store, it only starts prepare, and the partition does not lead yet.
func (p *partition) lead(image *cluster.Image, previous cluster.Partition) {
	r := p.r
	begins := p.leader == nil
	stopping := r.stopping.Load()
	if begins && r.o.Tier != nil && !r.o.Tier.Ready(p.shard()) {
		p.prepare()
		return
	}

	if begins {
		invariant.Check(!p.busy, "a leader epoch begins while the log is being changed")
		if stopping { // Lead would acknowledge the appends that Drain holds
			p.shard().Follow(p.state.LeaderEpoch)
		}
		// A replicated end of 0 holds the high watermark where it is, until Update has set its limit.
		epochStart := p.shard().Lead(p.state.LeaderEpoch, 0)
		p.inherited = min(p.inherited, epochStart)
		p.leader = replica.NewLeader(p.id, p.log, epochStart, r.o.Config.ReplicaLagMax, r.stall())
	} else if grown := int64(len(p.state.ISR) - len(previous.ISR)); grown != 0 {
		r.Metrics.ISRExpands.Add(max(grown, 0))
		r.Metrics.ISRShrinks.Add(max(-grown, 0))
		r.Metrics.Exits.count(image, previous.ISR, &p.state)
		p.report(slog.LevelInfo, "ISR changed", "from", previous.ISR, "to", p.state.ISR)
	}
	if len(p.state.Replicas) > 1 && (begins || len(previous.Replicas) == 1) {
		p.shard().SetObserver(p) //rule: wake-up: appends wake the followers
	}

	p.shard().SetAlone(len(p.state.ISR) == 1)
	p.leader.Update(image, r.now())
	if stopping {
		p.leader.Stop(r.now())
	}
	p.review(image)
	if begins {
		r.retry.raise() // Followers may have pulled before this broker knew that it leads.
	}
}

// prepare catches the log up with the object store in the background, and then retries becoming the leader. The shard refuses
// appends meanwhile. After a failure it sleeps for prepareRetry first, and lead then calls it again.
func (p *partition) prepare() {
	r := p.r
	shard := p.shard()
	epoch := p.state.LeaderEpoch
	shard.Follow(epoch)
	if p.trimming { // the old log start must not be applied to a new log
		p.pause(retryPause)
		return
	}

	p.busy = true
	r.spawn(func() {
		if err := r.o.Tier.Prepare(r.ctx, shard, epoch); err != nil {
			if !sleep.For(r.ctx, prepareRetry) {
				return
			}
		}
		p.locked(p.resume)
	})
}

// stopLeading drops the leader's state. The feeds skip the pulls that are still in their queues.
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

// review acts on the leader's current state: it proposes ISR changes, fails appends below min.insync.replicas, and
// answers pulls.
func (p *partition) review(image *cluster.Image) {
	p.propose(p.leader.Review(image, p.r.now()))
	if p.leader.UnderMinISR() {
		p.shard().FailWaiting(ErrISRShrank, func(a *engine.Append) bool { return a.RequireHighWatermark })
	}
	p.shard().SetTombstoneBound(p.leader.Marks().TombstoneBound)
	p.offer()
}

// noteQueued tells the leader which pulls wait only for their turn on a link.
func (p *partition) noteQueued() {
	for _, s := range p.pending {
		if s.unanswered && s.due { //rule: a pull that waits for its turn advances; off: false
			p.leader.Follower(s.feed.from.NodeID).Queued(time.Duration(s.feed.carriedAt.Load()))
		}
	}
}

// LogMoved implements engine.Observer.
func (p *partition) LogMoved() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader != nil {
		p.offer()
	}
}

// offer queues the outstanding pulls for which there are records or newer marks. A pull whose log does not match is queued at once.
func (p *partition) offer() {
	limit := p.leader.ReadLimit()
	marks := p.leader.Marks()
	for _, s := range p.pending {
		if !s.unanswered {
			continue
		}

		sent := s.pull.Marks
		switch {
		case s.answer.Kind != replica.Records || s.pull.Next < limit:
			s.feed.queue(s)
		case s.feed.lane != liveLane: // The follower has caught up, and an empty answer sends it back to the live lane.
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

// holdPull keeps an accepted pull until it is answered. It replaces the follower's previous pull, also one on another link.
func (p *partition) holdPull(f *feed, pulled pull, a replica.Answer) {
	s := p.pendingOf(f.from.NodeID)
	if s == nil || s.feed != f {
		p.dropPull(s)
		s = &pendingPull{p: p, feed: f}
		p.pending = append(p.pending, s)
	}

	f.confirmed.note(s)
	s.pull = pulled
	s.answer = a
	s.unanswered = true
}

// dropPull forgets a pull without answering it. s may be nil.
func (p *partition) dropPull(s *pendingPull) {
	if at := slices.Index(p.pending, s); at >= 0 {
		s.unanswered = false
		p.pending = slices.Delete(p.pending, at, at+1)
	}
}

// disconnect drops the pull that arrived on a feed.
func (p *partition) disconnect(f *feed) {
	if s := p.pendingOf(f.from.NodeID); s != nil && s.feed == f {
		p.dropPull(s)
		p.leader.Disconnect(f.from.NodeID)
	}
}
