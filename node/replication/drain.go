package replication

import (
	"context"
	"time"

	"millrace/internal/sleep"
	"millrace/node/replica"
)

// A stop first lets followers finish their backlogs, which may take many seconds, and then drains all partitions at once.

const backlogPoll = 10 * time.Millisecond

// AwaitBacklogs returns once no follower copies more than Drain can wait for, or ctx ends. The partitions that have such a backlog refuse
// appends from then on. All others are served as before.
func (r *Replicator) AwaitBacklogs(ctx context.Context) {
	began := r.now()
	for announced := false; ; {
		now := r.now()
		waits, emptying := false, 0
		r.eachPartition(func(p *partition) {
			if p.leader == nil {
				return
			}
			// A light partition also lags while it shares a link with a flood, but one answer holds all that it lacks.
			f := p.leader.Backlog(now, replica.HandoverWait)
			large := f != nil &&
				p.shard().Reader().Behind(f.LogEnd) > int64(r.o.Thresholds.AnswerBytes) //rule: a stop refuses no light partition; off: true
			if large && !p.emptying {
				p.emptying = true
				p.shard().StopAppends() //rule: a backlog stops growing before a stop
			}

			if p.emptying {
				emptying++
				waits = waits || p.leader.CopiesBacklog(now)
			} else { // A burst that has just arrived is no lag yet.
				waits = waits || p.leader.Backlog(now, min(now-began, replica.HandoverWait)) != nil
			}
		})

		if waits && emptying > 0 && !announced {
			announced = true
			r.o.Logger.Info("the stop waits for followers to copy a backlog, whose partitions refuse appends", "partitions", emptying)
		}
		if !waits || !sleep.For(ctx, backlogPoll) {
			return
		}
	}
}

// Drain prepares a clean stop: it returns when the in-sync followers have every record that this broker acknowledged, or ctx ends.
// It polls, and waits for a partition at most replica.HandoverWait. Its leaders hold back acknowledgements from then on.
func (r *Replicator) Drain(ctx context.Context) {
	r.stopping.Store(true)
	for {
		drained := true
		var records, partitions int64
		r.eachPartition(func(p *partition) {
			if p.leader == nil {
				return
			}
			p.leader.Stop(r.now())
			drained = drained && p.leader.Drained()
			if lacking := p.leader.Unconfirmed(); lacking > 0 {
				records += lacking
				partitions++
			}
		})

		if drained || ctx.Err() != nil || !sleep.For(r.ctx, time.Millisecond) {
			if records > 0 {
				r.o.Logger.Warn("the stop leaves records that an in-sync follower lacks: those with acks=0 or acks=1 are lost if it leads",
					"records", records, "partitions", partitions)
			}
			return
		}
	}
}
