package replication

import (
	"log/slog"
	"slices"

	"millrace/engine"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/node/replica"
)

// leading is the state of a partition while this broker leads it.
type leading struct {
	leader   *replica.Leader // nil while this broker does not lead
	seats    []*seat
	proposal *cluster.ISRChange // the pending change, also in Replicator.proposals
}

// seat holds the last pull of one follower. The partition's lock guards it.
type seat struct {
	p      *partition
	feed   *feed // the feed on which the pull arrived
	pull   pull  // its marks are updated to those last sent to the follower
	answer replica.Answer

	standing bool // not answered yet
	due      bool // queued in the feed
	news     bool // in feed.news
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
		p.report(slog.LevelInfo, "ISR changed", "from", previous.ISR, "to", p.state.ISR)
	}
	if len(p.state.Replicas) > 1 && (begins || len(previous.Replicas) == 1) {
		p.shard().SetObserver(p)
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
	for _, s := range p.seats {
		s.standing = false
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
	for _, s := range p.seats {
		switch told := s.pull.Marks; {
		case !s.standing:
		case s.answer.Kind != replica.Records || s.pull.Next < limit || s.feed.lane != liveLane:
			s.feed.queue(s)
		case marks.HighWatermark > told.HighWatermark || marks.LogStart > told.LogStart || marks.TombstoneBound != told.TombstoneBound:
			s.feed.queueNews(s)
		}
	}
}

// seatOf returns the seat of a follower, or nil if the follower is not pulling.
func (p *partition) seatOf(nodeID int32) *seat {
	for _, s := range p.seats {
		if s.feed.from.NodeID == nodeID {
			return s
		}
	}
	return nil
}

func (p *partition) takeSeat(f *feed, pulled pull, a replica.Answer) {
	s := p.seatOf(f.from.NodeID)
	if s == nil || s.feed != f {
		p.dropSeat(s)
		s = &seat{p: p, feed: f}
		p.seats = append(p.seats, s)
	}
	s.pull, s.answer, s.standing = pulled, a, true
}

func (p *partition) dropSeat(s *seat) {
	if at := slices.Index(p.seats, s); at >= 0 {
		s.standing, p.seats = false, slices.Delete(p.seats, at, at+1)
	}
}

// disconnect drops the pull that arrived on a feed.
func (p *partition) disconnect(f *feed) {
	if s := p.seatOf(f.from.NodeID); s != nil && s.feed == f {
		p.dropSeat(s)
		p.leader.Disconnect(f.from.NodeID)
	}
}
