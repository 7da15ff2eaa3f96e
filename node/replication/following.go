package replication

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"millrace/engine"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/node/replica"
)

// following is the state of a partition while another broker leads it.
type following struct {
	follower replica.Follower
	fetcher  *fetcher // the fetcher that carries its pulls
	lane     lane
	ordinal  int   // among the partitions of its leader; it selects the stripe
	cleaned  int64 // the compaction progress reported in the last pull

	// busy is set while an answer is being applied. Meanwhile the role does not change, and no pull is sent.
	busy    bool
	frame   *frame        // holds the records being written
	marks   replica.Marks // the marks that came with those records
	failure error         // the error from applying the last answer

	logStart int64 // the leader's log start offset
	trimming bool

	probing  bool          // the outstanding pull is a probe
	probedAt time.Duration // when the last probe was sent
}

// pull queues a pull that reports the log end offset to the leader, unless the replica cannot follow now.
func (p *partition) pull() {
	if p.gone || p.busy || p.leader != nil || p.state.Leader == cluster.NoLeader || p.evacuated {
		return
	}
	if p.fault.err != nil && !p.probeDue() {
		p.stopFollowing()
		return
	}
	if p.fetcher == nil || !p.fetcher.carries(p) {
		p.r.assign(p, p.state.Leader)
	}
	_, lastEpoch, settled := p.shard().Tail()
	if !settled { // appends from its time as leader are still being written
		p.pause(time.Millisecond)
		return
	}
	out := pull{
		id:      p.id,
		Pull:    p.follower.Pull(p.log, p.r.pulls.Add(1), p.state.LeaderEpoch, lastEpoch),
		corrupt: errors.Is(p.failure, engine.ErrCorrupt),
	}
	p.cleaned = out.Cleaned
	p.probing = p.fault.err != nil && !replica.MustMatch(p.log, p.logStart)
	if p.probing {
		out.Pull, p.probedAt = out.Probe(), p.r.now()
	}
	p.fetcher.queue(&out)
	if p.frame == nil || p.frame.fetcher != p.fetcher { // otherwise releasing the frame sends it
		p.fetcher.sendSoon()
	}
}

func (p *partition) stopFollowing() {
	if f := p.fetcher; f != nil {
		f.queue(&pull{id: p.id, Pull: replica.Pull{Epoch: p.state.LeaderEpoch}, withdrawn: true})
		f.sendSoon()
		p.r.assign(p, cluster.NoLeader)
	}
	p.follower.Cancel()
	p.lane, p.logStart = liveLane, 0
}

// takeAnswer handles an answer. If it returns true, the caller must append the records in payload, which completes with Stored.
func (p *partition) takeAnswer(a answer, payload []byte, in *frame) bool {
	if !p.follower.Accept(a.Answer) {
		return false
	}
	if (p.probing || p.fault.err != nil) && p.takeLogStart(a.Answer) {
		return false
	}
	if a.Kind == replica.Watermarks {
		p.adopt(a.Marks)
		return false
	}
	p.busy, p.lane = true, a.lane
	switch {
	case a.Kind != replica.Records && p.trimming: // the old log start must not be applied to the new records
		p.pause(retryPause)
	case a.Kind != replica.Records:
		p.cut(a.Answer, slices.Clone(payload))
	case a.bytes == 0:
		p.adopt(a.Marks)
		p.finish(nil)
	case p.lacksRoom(): // Other copies have taken the space since this one pulled.
		p.pause(retryPause)
	default:
		if p.isNewCopy() {
			p.shard().ExpectBacklog(a.Marks.HighWatermark)
		}
		p.frame, p.marks = in.hold(), a.Marks
		return true
	}
	return false
}

// Stored implements engine.Completion.
func (p *partition) Stored(err error) {
	p.mu.Lock()
	if err == nil {
		p.adopt(p.marks)
	}
	p.finish(err)
	stored := p.frame
	p.frame = nil
	p.mu.Unlock()
	stored.release()
}

func (p *partition) adopt(m replica.Marks) {
	p.follower.Adopt(p.log, m)
	p.shard().SetTombstoneBound(m.TombstoneBound)
	p.logStart = m.LogStart
	p.trim()
}

// trim advances the log start offset to the leader's, concurrently with appends.
func (p *partition) trim() {
	start, high, _ := p.log.Offsets()
	shard, target := p.shard(), min(p.logStart, high)
	if !p.trimming && target > start && p.r.o.Tier != nil {
		target = p.r.o.Tier.Follow(shard, target, func() { p.trimAgain(start) })
	}
	if p.trimming || target <= start {
		return
	}
	p.trimming = true
	p.diskJob(func() error { return shard.FollowLogStart(target) }, func(err error) {
		p.trimming = false
		if err == nil {
			p.pull() // DeleteRecords waits for it
		} else {
			p.cleaned = -1 // makes the next sweep pull, which fetches the log start again
		}
	})
}

// trimAgain goes on after package tier has held the log start back at an offset, which it may have raised since.
func (p *partition) trimAgain(held int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gone || p.busy || p.leader != nil {
		return
	}
	p.trim()
	if start, _, _ := p.log.Offsets(); start > held {
		p.pull() // DeleteRecords waits for it
	}
}

// cut truncates or empties the log. producers is the encoded producer state below the leader's log start.
func (p *partition) cut(a replica.Answer, producers []byte) {
	offset, reset := replica.Cut(p.log, a)
	_, high, end := p.log.Offsets()
	level, job, message, count := slog.LevelInfo, p.shard().Truncate, "replica truncates to match the leader", &p.r.Metrics.Truncations
	if reset {
		job = func(start int64) error { return p.shard().Restart(start, producers) }
		message, count = "replica starts over at the leader's log start", &p.r.Metrics.Resets
	}
	if offset < high { // after an unclean election
		level = slog.LevelWarn
	}
	count.Add(1)
	p.report(level, message, "offset", offset, "high_watermark", high, "log_end", end, "leader", p.state.Leader)
	p.diskJob(func() error { return job(offset) }, p.finish)
}

// finish completes the handling of an answer.
func (p *partition) finish(err error) {
	passing := errors.Is(err, engine.ErrBackpressure) || errors.Is(err, engine.ErrShardDeleted) || errors.Is(err, engine.ErrClosed)
	if err != nil && p.failure == nil && !passing && p.r.ctx.Err() == nil {
		p.report(slog.LevelWarn, "replica cannot follow its leader, retrying", "leader", p.state.Leader, "err", err)
	}
	p.failure = err
	if err == nil {
		p.resume()
	} else {
		p.pause(retryPause)
	}
}

func (p *partition) pause(d time.Duration) {
	p.busy = true
	p.follower.Cancel()
	p.r.spawn(func() {
		if sleep.For(p.r.ctx, d) {
			p.locked(p.resume)
		}
	})
}

func (p *partition) resume() {
	epoch := p.state.LeaderEpoch
	p.busy = false
	p.update()
	if p.state.LeaderEpoch == epoch { // a new epoch has pulled already
		p.pull()
	}
}
