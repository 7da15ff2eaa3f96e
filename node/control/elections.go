package control

import (
	"context"
	"slices"
	"sync"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/meta/controller"
	"millrace/node/rpc"
)

// tailsQuery asks a broker how its logs end. The answer has one tail for each partition, in order.
const tailsQuery rpc.Query[[]model.ShardID, []controller.Tail] = "tails"

// tailEpochsMax limits the leader epochs that a tail lists.
const tailEpochsMax = 8

// runElections runs the elections that the state machine cannot decide by itself: by longest log, and back to preferred
// replicas.
func (t *term) runElections() {
	a := t.a
	rebalancer := controller.NewRebalancer(a.o.Config.LeaderImbalanceCheck, a.now())
	var settled *cluster.Image // the last image in which no partition needed an election
	var waiting standstills
	log := standstillLog{logger: a.o.Logger, due: map[string]time.Duration{}}
	for sleep.For(t.ctx, 2*reviewEvery) {
		image := t.client.Image()
		if image != settled {
			waiting = standstills{}
			pending := t.electOffline(image, waiting)
			if !pending {
				settled = image
			}
		}
		log.report(waiting, a.now())

		if !a.o.Config.AutoLeaderRebalance {
			continue
		}
		if ids := rebalancer.Due(image, a.now()); len(ids) > 0 {
			_, _ = t.client.Operate(t.ctx, cluster.PreferLeaders{IDs: ids}) // the next check retries
		}
	}
}

// electOffline tries to elect leaders for offline partitions by comparing logs. It reports whether any partition was a
// candidate, and adds those that have to wait to waiting.
func (t *term) electOffline(image *cluster.Image, waiting standstills) bool {
	var ids []model.ShardID
	unclean := map[model.TopicID]bool{}
	starting := t.startingBrokers(image)
	waits := false
	for topic := range image.Topics {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			if p.Leader != cluster.NoLeader || !slices.ContainsFunc(p.Replicas, image.Live) {
				continue
			}

			id := model.ShardID{Topic: topic.ID, Partition: int32(i)}
			if _, known := unclean[topic.ID]; !known {
				unclean[topic.ID] = t.a.o.Settings().Topic(topic.Configs).UncleanLeaderElection
			}
			if !controller.Comparable(image, p, unclean[topic.ID]) {
				waiting.add(image, id, controller.Awaited(image, p))
				continue
			}

			if slices.ContainsFunc(p.Replicas, starting) { //rule: logs are compared once starting brokers are back; off: false
				waits = true
			} else {
				ids = append(ids, id)
			}
		}
	}
	if ids == nil {
		return waits
	}

	elections := t.a.compareLogs(t.ctx, image, ids, func(id model.TopicID) bool { return unclean[id] }, waiting)
	elections = slices.DeleteFunc(elections, func(e cluster.Election) bool { return e.Leader.NodeID == cluster.NoLeader })
	if len(elections) > 0 {
		_, _ = t.a.elect(t.ctx, t.client, image, elections) // the next round retries
	}
	return true
}

// startingBrokers returns a test for brokers that may be about to register, after a start of the whole cluster. If that was restored
// from snapshots, a replica that was outside the ISR can have the longest log.
func (t *term) startingBrokers(image *cluster.Image) func(nodeID int32) bool {
	listening := map[int32]bool{} // Each broker is dialed only once.
	return func(nodeID int32) bool {
		if t.a.now() > 2*t.a.o.Config.SessionTimeout || image.Live(nodeID) {
			return false
		}
		if _, known := listening[nodeID]; !known {
			listening[nodeID] = !t.a.refuses(t.ctx, nodeID)
		}
		return listening[nodeID]
	}
}

// ElectUnclean gives each offline partition the live replica with the longest log as its leader.
func (a *Agent) ElectUnclean(ctx context.Context, ids []model.ShardID) ([]cluster.Outcome, error) {
	if err := a.o.Raft.Barrier(ctx); err != nil {
		return nil, err
	}

	image := a.o.Client.Image()
	elections := a.compareLogs(ctx, image, ids, func(model.TopicID) bool { return true }, standstills{})
	return a.elect(ctx, a.o.Client, image, elections)
}

// elect commits elections by longest log, and counts and logs those that succeed.
func (a *Agent) elect(
	ctx context.Context, client *cluster.Client, image *cluster.Image, elections []cluster.Election,
) ([]cluster.Outcome, error) {
	outcomes, err := client.Operate(ctx, cluster.ElectLeaders{Elections: elections})
	for i, outcome := range outcomes {
		if !outcome.Failed() {
			e := elections[i]
			a.UncleanElections.Add(1)
			a.o.Logger.Warn("no eligible replica: the longest log leads, records may be lost",
				"topic", image.TopicByID(e.ID.Topic).Name, "partition", e.ID.Partition, "leader", e.Leader.NodeID)
		}
	}
	return outcomes, err
}

// compareLogs returns an election for each partition, with NoLeader where none can be chosen. It adds the reasons to waiting.
func (a *Agent) compareLogs(
	ctx context.Context, image *cluster.Image, ids []model.ShardID, unclean func(model.TopicID) bool, waiting standstills,
) []cluster.Election {
	tails := a.collectTails(ctx, image, ids)
	elections := make([]cluster.Election, len(ids))
	for i, id := range ids {
		elections[i] = cluster.Election{ID: id, Leader: cluster.Session{NodeID: cluster.NoLeader}}
		_, p := image.Partition(id)
		if p == nil {
			continue
		}

		// The tails are in the order of their arrival, which must not decide between equal logs.
		slices.SortFunc(tails[i], func(a, b controller.Tail) int {
			return slices.Index(p.Replicas, a.NodeID) - slices.Index(p.Replicas, b.NodeID)
		})
		leader, err := controller.Longest(image, p, tails[i], unclean(id.Topic))
		if err != nil {
			waiting.add(image, id, err)
			continue
		}

		// Only an unclean election gives up records that might still be salvaged.
		complete := a.salvage(ctx, image, id, leader, tails[i])
		if complete || unclean(id.Topic) {
			elections[i].Leader = leader
			elections[i].PartitionEpoch = p.PartitionEpoch
		}
	}
	return elections
}

// collectTails asks the live replicas of offline partitions where their logs end. The result is indexed like ids, and lacks the
// replicas that did not answer.
func (a *Agent) collectTails(ctx context.Context, image *cluster.Image, ids []model.ShardID) [][]controller.Tail {
	asked := map[int32][]model.ShardID{} // by node id
	places := map[int32][]int{}          // where each partition of asked is in ids
	for i, id := range ids {
		if _, p := image.Partition(id); p != nil && p.Leader == cluster.NoLeader {
			for _, nodeID := range p.Replicas {
				asked[nodeID] = append(asked[nodeID], id)
				places[nodeID] = append(places[nodeID], i)
			}
		}
	}

	tails := make([][]controller.Tail, len(ids))
	var mu sync.Mutex
	var queries sync.WaitGroup
	for nodeID, ids := range asked {
		queries.Go(func() {
			if !image.Live(nodeID) {
				return
			}
			got, err := tailsQuery.Ask(ctx, a.o.RPC, nodeID, ids)
			if err != nil || len(got) != len(ids) {
				return
			}

			mu.Lock()
			defer mu.Unlock()
			for i, place := range places[nodeID] {
				tails[place] = append(tails[place], got[i])
			}
		})
	}
	queries.Wait()
	return tails
}

// localTails answers tailsQuery. A log that is missing or quarantined ends at -1.
func (a *Agent) localTails(ctx context.Context, ids []model.ShardID) ([]controller.Tail, error) {
	// The logs stop moving once this broker knows that they have no leader.
	if err := a.o.Raft.Barrier(ctx); err != nil {
		return nil, err
	}

	tails := make([]controller.Tail, len(ids))
	for i, id := range ids {
		tails[i] = controller.Tail{Session: a.o.Session, LastEpoch: -1, LogEnd: -1, Past: a.o.Pasts[id]}
		if shard := a.o.Shard(id); shard != nil && !shard.State().Quarantined {
			tails[i].LogEnd, tails[i].LastEpoch, _ = shard.Tail()
			tails[i].LogStart = shard.State().LogStart
			tails[i].CutTails = shard.HasCutTails()
			tails[i].Epochs = lastEpochs(shard, tails[i].LastEpoch)
		}
	}
	return tails, nil
}

// lastEpochs returns where the newest leader epochs of a log begin, from epoch down. An epoch that retention has cut is given
// as beginning at the log start.
func lastEpochs(shard *engine.Shard, epoch int32) (starts []controller.EpochStart) {
	logStart := shard.State().LogStart
	for epoch > 0 && len(starts) < tailEpochsMax {
		// An epoch begins where the one before it ends.
		previous, start := shard.EndOffsetForEpoch(epoch - 1)
		if start < 0 {
			break
		}
		starts = append(starts, controller.EpochStart{Epoch: epoch, Offset: start})
		if start <= logStart {
			break
		}
		epoch = previous
	}
	return starts
}
