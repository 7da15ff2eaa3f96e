package replication

import (
	"time"

	"millrace/engine"
)

// Delay takes note of so many bytes that were appended to a shard for a producer which does not wait for the high watermark. It returns
// how long that producer must wait, so as not to outrun the followers (node/replica/pace.go). Event loops may call it.
func Delay(shard *engine.Shard, bytes int) time.Duration {
	p, _ := shard.Observer().(*partition)
	if p == nil || !p.paced.Load() {
		return 0
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader == nil {
		return 0
	}
	delay := p.leader.Delay(bytes, p.r.now())
	if delay > 0 {
		p.r.Metrics.PacedBatches.Add(1)
	}
	return delay
}

// noteQueued tells the leader which pulls wait only for their turn on a link.
func (p *partition) noteQueued() {
	for _, s := range p.pending {
		if s.unanswered && s.due { //rule: a pull that waits for its turn advances; off: false
			p.leader.Follower(s.feed.from.NodeID).Queued(time.Duration(s.feed.carriedAt.Load()))
		}
	}
}
