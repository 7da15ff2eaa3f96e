package control

import (
	"cmp"
	"context"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/controller"
	"millrace/node/rpc"
)

const (
	salvageQuery rpc.Query[logEnd, engine.Salvaged] = "control.salvage"
	extendQuery  rpc.Query[extension, struct{}]     = "control.extend"
)

// logEnd is where one replica's log ends.
type logEnd struct {
	ID        model.ShardID
	End       int64
	LastEpoch int32
}

// extension asks a replica to append Stored, provided that its log still ends at logEnd.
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
	at := logEnd{ID: id, End: longest.LogEnd, LastEpoch: longest.LastEpoch}

	run, err := a.nextRun(ctx, at, tails)
	for err == nil && len(run.Stored) > 0 { //rule: the longest log is completed from cut tails; off: false
		_, err = extendQuery.Ask(ctx, a.o.RPC, leader.NodeID, extension{logEnd: at, Stored: run.Stored})
		if err != nil {
			break
		}
		a.o.Logger.Warn("the longest log is completed from beyond the damage of other replicas", "topic", image.TopicByID(id.Topic).Name,
			"partition", id.Partition, "replica", leader.NodeID, "offset", at.End, "end_offset", run.End)

		at.End = run.End
		at.LastEpoch = run.LastEpoch
		run, err = a.nextRun(ctx, at, tails)
	}

	if err != nil {
		if suppressed, ok := a.salvageWarnings.Allow(time.Now(), 10*time.Second); ok {
			a.o.Logger.Warn("the longest log cannot be completed yet; `millrace topic elect --unclean` elects it as it is",
				"topic", image.TopicByID(id.Topic).Name, "partition", id.Partition, "err", err, "suppressed", suppressed)
		}
	}
	return err == nil
}

// nextRun returns the appends with which one of the replicas' cut tails continues a log. The newest leader epoch wins, and then
// the highest end offset.
func (a *Agent) nextRun(ctx context.Context, at logEnd, tails []controller.Tail) (best engine.Salvaged, err error) {
	for _, t := range tails {
		if !t.CutTails {
			continue
		}
		run, err := salvageQuery.Ask(ctx, a.o.RPC, t.NodeID, at)
		if err != nil {
			return best, err
		}

		order := cmp.Or(cmp.Compare(run.LastEpoch, best.LastEpoch), cmp.Compare(run.End, best.End))
		if len(run.Stored) > 0 && order > 0 {
			best = run
		}
	}
	return best, nil
}

// localSalvage answers salvageQuery.
func (a *Agent) localSalvage(_ context.Context, at logEnd) (run engine.Salvaged, _ error) {
	if shard := a.o.Shard(at.ID); shard != nil {
		run = shard.Salvage(at.End, at.LastEpoch)
	}
	return run, nil
}
