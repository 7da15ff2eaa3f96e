package control

import (
	"cmp"
	"context"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/meta/controller"
	"millrace/node/rpc"
)

const (
	salvageQuery rpc.Query[logEnd, engine.Salvaged] = "control.salvage"
	extendQuery  rpc.Query[extension, struct{}]     = "control.extend"
)

const (
	remnantsEvery = 2 * time.Second
	// remnantsKept is how long an operator has to look at records that were set aside and that no log has regained.
	remnantsKept = 24 * time.Hour
)

// logEnd is the end of the log that is about to be elected.
type logEnd struct {
	ID        model.ShardID
	End       int64
	LastEpoch int32
}

type extension struct {
	logEnd
	Stored []byte
}

// ExtendLogsWith sets the function that appends to a replica without a leader; see replication.Replicator.Extend.
func (a *Agent) ExtendLogsWith(extend func(ctx context.Context, id model.ShardID, end int64, lastEpoch int32, stored []byte) error) {
	extendQuery.Answer(a.o.RPC, func(ctx context.Context, e extension) (struct{}, error) {
		return struct{}{}, extend(ctx, e.ID, e.End, e.LastEpoch, e.Stored)
	})
}

// salvage completes the longest log before its election, with the appends that replicas have beyond their damage. It reports
// whether nothing is left to add.
func (a *Agent) salvage(
	ctx context.Context, image *cluster.Image, id model.ShardID, leader cluster.Session, tails []controller.Tail,
) bool {
	longest := tails[slices.IndexFunc(tails, func(t controller.Tail) bool { return t.Session == leader })]
	at := logEnd{id, longest.LogEnd, longest.LastEpoch}
	run, err := a.nextRun(ctx, at, tails)
	for err == nil && len(run.Stored) > 0 {
		if _, err = extendQuery.Ask(ctx, a.o.RPC, leader.NodeID, extension{at, run.Stored}); err == nil {
			a.o.Logger.Warn("the longest log is completed from beyond the damage of other replicas", "topic", image.TopicByID(id.Topic).Name,
				"partition", id.Partition, "replica", leader.NodeID, "offset", at.End, "end_offset", run.End)
			at.End, at.LastEpoch = run.End, run.LastEpoch
			run, err = a.nextRun(ctx, at, tails)
		}
	}
	if err != nil {
		if suppressed, ok := a.salvageWarnings.Allow(time.Now(), 10*time.Second); ok {
			a.o.Logger.Warn("the longest log cannot be completed yet; `millrace topic elect --unclean` elects it as it is",
				"topic", image.TopicByID(id.Topic).Name, "partition", id.Partition, "err", err, "suppressed", suppressed)
		}
	}
	return err == nil
}

// nextRun returns the best of the appends with which the replicas' remnants continue a log.
func (a *Agent) nextRun(ctx context.Context, at logEnd, tails []controller.Tail) (best engine.Salvaged, err error) {
	for _, t := range tails {
		if !t.Remnants {
			continue
		}
		run, err := salvageQuery.Ask(ctx, a.o.RPC, t.NodeID, at)
		if err != nil {
			return best, err
		}
		if len(run.Stored) > 0 && cmp.Or(cmp.Compare(run.LastEpoch, best.LastEpoch), cmp.Compare(run.End, best.End)) > 0 {
			best = run
		}
	}
	return best, nil
}

func (a *Agent) localSalvage(_ context.Context, at logEnd) (run engine.Salvaged, _ error) {
	if shard := a.o.Shard(at.ID); shard != nil {
		run = shard.Salvage(at.End, at.LastEpoch)
	}
	return run, nil
}

// discardRemnants removes what this run's recovery has set aside or found set aside, as each replica gets back in sync.
func (a *Agent) discardRemnants() {
	var ids []model.ShardID
	for topic := range a.o.Client.Image().Topics {
		for i := range topic.Partitions {
			id := model.ShardID{Topic: topic.ID, Partition: int32(i)}
			if shard := a.o.Shard(id); shard != nil && shard.HasRemnants() {
				ids = append(ids, id)
			}
		}
	}
	keptUntil := map[model.ShardID]time.Duration{}
	for len(ids) > 0 && sleep.For(a.ctx, remnantsEvery) {
		ids = slices.DeleteFunc(ids, func(id model.ShardID) bool {
			shard := a.o.Shard(id)
			if shard == nil || a.ctx.Err() != nil {
				return true
			}
			until, judged := keptUntil[id]
			if a.now() < until || !a.inSyncWithOthers(shard) || len(shard.Damage()) > 0 {
				return false
			}
			kept := shard.DiscardRemnants(judged)
			if len(kept) > 0 {
				keptUntil[id] = a.now() + remnantsKept
				a.o.Logger.Warn("segments that were set aside have records that the log lacks: copy them if you need them",
					"segments", kept, "removed_after", remnantsKept)
			}
			return len(kept) == 0
		})
	}
}

// inSyncWithOthers reports whether a replica is in an ISR that is large enough to commit, and not alone there.
func (a *Agent) inSyncWithOthers(shard *engine.Shard) bool {
	image := a.o.Client.Image()
	topic, p := image.Partition(shard.ID())
	return p != nil && a.Leased() && len(p.ISR) > 1 && slices.Contains(p.ISR, a.o.Session.NodeID) && !p.UnderMinISR(image.MinISR(topic))
}
