package replication

import (
	"context"
	"time"

	"millrace/internal/sleep"
)

// Drain prepares a clean stop: it returns when the in-sync followers have every record that this broker acknowledged, or ctx ends.
// It polls, and waits for a partition at most replica.HandoverWait. Its leaders hold back acknowledgements from then on.
func (r *Replicator) Drain(ctx context.Context) {
	r.stopping.Store(true)
	for {
		drained := true
		r.eachPartition(func(p *partition) {
			if p.leader != nil {
				p.leader.Stop(r.now())
				drained = drained && p.leader.Drained()
			}
		})

		if drained || ctx.Err() != nil {
			return
		}
		if !sleep.For(r.ctx, time.Millisecond) {
			return
		}
	}
}
