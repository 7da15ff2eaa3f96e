package replication

import (
	"log/slog"

	"millrace/internal/invariant"
	"millrace/node/replica"
)

// cut truncates or empties the log. producers is the encoded producer state below the leader's log start. It works in the
// background, and finish then ends the partition's busy period.
func (p *partition) cut(a replica.Answer, producers []byte) {
	offset, reset := replica.Cut(p.log, a)
	_, high, end := p.log.Offsets()
	invariant.Check(p.busy && p.leader == nil, "a log is cut while its replica may lead or pull")

	job := p.shard().Truncate
	message := "replica truncates to match the leader"
	count := &p.r.Metrics.Truncations
	if reset {
		job = func(start int64) error { return p.shard().Restart(start, producers) }
		message = "replica starts over at the leader's log start"
		count = &p.r.Metrics.Resets
	}
	level := slog.LevelInfo
	if offset < high { // Committed records are removed, as after an unclean election.
		level = slog.LevelWarn
	}

	count.Add(1)
	p.report(level, message, "offset", offset, "high_watermark", high, "log_end", end, "leader", p.state.Leader)
	p.diskJob(func() error { return job(offset) }, p.finish)
}

// trim advances the log start offset to the leader's, but not past the high watermark, and deletes the segments below it. It works
// in the background, concurrently with appends, and does nothing while an earlier trim runs. The caller holds p.mu.
func (p *partition) trim() {
	start, high, _ := p.log.Offsets()
	shard := p.shard()
	target := min(p.logStart, high)
	if !p.trimming && target > start && p.r.o.Tier != nil {
		// Records stay until their copy in the object store is verified.
		target = p.r.o.Tier.Follow(shard, target, func() { p.trimAgain(start) })
	}
	if p.trimming || target <= start {
		return
	}

	if invariant.Enabled {
		invariant.Check(target <= min(p.logStart, high), "%s is trimmed to %d, beyond its leader's log start %d or its high watermark %d",
			p.id, target, p.logStart, high)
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

// trimAgain resumes a trim that tiered storage has held back. held is the log start of that time, which tiered storage itself
// may have raised since.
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
