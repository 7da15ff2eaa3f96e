package replication

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"millrace/engine"
	"millrace/internal/invariant"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/node/replica"
)

// following is the state of a partition while another broker leads it.
type following struct {
	follower  replica.Follower
	fetcher   *fetcher   // the fetcher that carries its pulls
	topicLoad *topicLoad // at its fetcher's leader
	lane      lane
	ordinal   int   // among the partitions of its leader; it selects the stripe
	cleaned   int64 // the compaction progress reported in the last pull

	// busy is set while an answer is being applied. Meanwhile the role does not change, and no pull is sent.
	busy    bool
	frame   *frame        // holds the records being written
	marks   replica.Marks // the marks that came with those records
	failure error         // the error from applying the last answer

	logStart int64 // the leader's log start offset
	trimming bool  // a disk job is advancing the log start

	probing  bool          // the outstanding pull is a probe
	probedAt time.Duration // when the last probe was sent
}

// pull queues a pull that reports the log end offset to the leader, unless the replica cannot follow now. It assigns the partition
// a fetcher if necessary. A faulty replica only probes (diskfull.go), and an evacuated one sends nothing.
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
	_, lastEpoch, written := p.shard().Tail()
	if !written { // appends from its time as leader are still being written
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
		out.Pull = out.Probe()
		p.probedAt = p.r.now()
	}

	p.fetcher.queue(&out)
	if p.frame == nil || p.frame.fetcher != p.fetcher { // otherwise releasing the frame sends it
		p.fetcher.sendSoon()
	}
}

// stopFollowing withdraws the outstanding pull, and gives up the partition's fetcher.
func (p *partition) stopFollowing() {
	if f := p.fetcher; f != nil {
		f.queue(&pull{id: p.id, Pull: replica.Pull{Epoch: p.state.LeaderEpoch}, withdrawn: true})
		f.sendSoon()
		p.r.assign(p, cluster.NoLeader)
	}
	p.follower.Cancel()
	p.lane = liveLane
	p.logStart = 0
}

// takeAnswer handles an answer. If it returns true, the caller must append the records in payload, which completes with Stored. It
// ignores an answer to any pull but the outstanding one. Where it pauses, it drops the answer, and the partition pulls again later.
func (p *partition) takeAnswer(a answer, payload []byte, in *frame) bool {
	current := p.follower.Accept(a.Answer)
	if !current {
		return false
	}
	if p.probing || p.fault.err != nil {
		handled := p.takeLogStart(a.Answer)
		if handled {
			return false
		}
	}
	if a.Kind == replica.Watermarks {
		p.adopt(a.Marks)
		return false
	}

	invariant.Check(!p.busy, "a replica takes an answer while its log is being changed")
	invariant.Check(p.leader == nil, "a leader takes an answer")
	p.busy = true
	p.lane = a.lane
	switch {
	case a.Kind != replica.Records && p.trimming: // the old log start must not be applied to the new records
		p.pause(retryPause)
	case a.Kind != replica.Records:
		// The log is truncated or emptied in the background. payload holds producer state here, and must outlive the frame.
		p.cut(a.Answer, slices.Clone(payload))
	case a.bytes == 0:
		p.adopt(a.Marks)
		p.finish(nil)
	case p.lacksRoom(): // Other copies have taken the space since this one pulled.
		p.pause(retryPause)
	default:
		p.shard().ExpectBacklog(a.Marks.HighWatermark) // A replica that is in sync has all that is committed.
		p.topicLoad.bytes.Add(int64(a.bytes))
		p.frame = in.hold()
		p.marks = a.Marks
		return true
	}
	return false
}

// Stored implements engine.Completion. It ends the write that takeAnswer asked for, and lets the partition pull again.
func (p *partition) Stored(err error) {
	p.mu.Lock()
	invariant.Check(p.busy && p.leader == nil, "a follower was free to change its role while its log was being written")
	if err == nil {
		p.adopt(p.marks)
	}
	p.finish(err)
	stored := p.frame
	p.frame = nil
	p.mu.Unlock()

	stored.release()
}

// adopt applies the leader's high watermark, tombstone bound and log start to the log.
func (p *partition) adopt(m replica.Marks) {
	p.follower.Adopt(p.log, m)
	p.shard().SetTombstoneBound(m.TombstoneBound)
	p.logStart = m.LogStart
	p.trim()
}

// finish completes the handling of an answer, and pulls again: at once, or after a pause if it failed.
func (p *partition) finish(err error) {
	transient := errors.Is(err, engine.ErrBackpressure) || errors.Is(err, engine.ErrShardDeleted) || errors.Is(err, engine.ErrClosed)
	firstFailure := err != nil && p.failure == nil
	if firstFailure && !transient && p.r.ctx.Err() == nil {
		p.report(slog.LevelWarn, "replica cannot follow its leader, retrying", "leader", p.state.Leader, "err", err)
	}

	p.failure = err
	if err == nil {
		p.resume()
	} else {
		p.pause(retryPause)
	}
}

// pause cancels the outstanding pull, and keeps the partition busy for d. It does not block.
func (p *partition) pause(d time.Duration) {
	p.busy = true
	p.follower.Cancel()
	p.r.spawn(func() {
		if sleep.For(p.r.ctx, d) {
			p.locked(p.resume)
		}
	})
}

// resume ends a busy period. The partition takes the role that it has been given meanwhile, and pulls if it follows.
func (p *partition) resume() {
	invariant.Check(p.busy, "two changes of a follower's log have overlapped")
	epoch := p.state.LeaderEpoch
	p.busy = false
	p.update()
	if p.state.LeaderEpoch == epoch { // a new epoch has pulled already
		p.pull()
	}
}
