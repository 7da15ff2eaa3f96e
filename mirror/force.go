package mirror

import (
	"context"
	"fmt"
	"slices"

	"millrace/engine/model"
	"millrace/kafka/group"
	"millrace/meta/cluster"
)

const (
	forcedReason = "a forced promotion has begun; repeat it"
	// forced is the Reason of a topic that was promoted without the source.
	forced = "forced"
)

// force promotes without contacting the source. The topics are stopped first: once a log contains a marker written by this
// cluster, it can never follow the source again.
func (p *promotion) force(ctx context.Context) error {
	// Check for leaders first: without all of them the promotion could not finish, and would have stopped the copying for
	// nothing.
	before, err := p.await(ctx, settleTime, reportRequest{}, anyAnswer)
	if err != nil {
		return err
	}
	p.out.Notes = sessionNotes(p.topics)
	for _, t := range p.topics {
		for i := range t.Partitions {
			if r, _ := before.of(t, i); r.OpenTransactions {
				text := fmt.Sprintf("partition %d has open transactions, which --force aborts", i)
				p.out.Notes = append(p.out.Notes, TopicNote{t.Name, text})
			}
		}
	}
	limits, err := p.limitsToRaise(ctx)
	if err != nil {
		return err
	}
	if p.DryRun {
		p.describe(before, 0)
		return nil
	}
	if err := p.inheritKeep(ctx); err != nil {
		return err
	}
	if err := p.raiseLimits(ctx, limits); err != nil {
		return err
	}
	following := slices.DeleteFunc(slices.Clone(p.topics), func(t *cluster.Topic) bool { return !t.Following() })
	if err := p.change(ctx, cluster.MirrorStopped, forcedReason, following); err != nil {
		return err
	}
	abort, ends := map[string]bool{}, map[model.TopicID][]int64{}
	for _, t := range p.topics {
		abort[t.Name] = true
	}
	leaders, err := p.awaitDurable(ctx, stallTime, reportRequest{Abort: abort})
	if err != nil {
		return err
	}
	for _, t := range p.topics {
		ends[t.ID] = mirroredEnds(t, leaders)
	}
	err = p.inGroups(ctx, p.o.Groups.GroupStore().IDs(), func(c *group.Coordinator, now group.Now, id string, done func(error)) {
		c.LowerOffsets(now, id, ends, done)
	})
	if err != nil {
		return err
	}
	return p.finish(ctx, leaders, 0)
}
