package control

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/netio/peer"
	"millrace/node/rpc"
)

const endsQuery rpc.Query[[]model.ShardID, logEnds] = "control.ends"

const (
	// rollbackWait is how long a start waits for the log ends of a broker that is starting too.
	rollbackWait = 2 * time.Second
	// rollbackMemory is how long a broker tells the others of a rollback that it has found.
	rollbackMemory = time.Minute
)

// logEnds is a broker's answer to endsQuery. It leaves out the logs that cannot be read.
type logEnds struct {
	Ends       []claimedEnd
	RolledBack bool `json:",omitempty"`
}

type claimedEnd struct {
	logEnd
	Intact bool `json:",omitempty"` // The broker is about to register this log as complete.
}

// RollbackCheck finds out whether brokers that start together were put back to snapshots of different ages. Without a reboot or a
// remount, each of their directories looks as after a kill, and so as complete. But no kill leaves a leader behind its followers.
type RollbackCheck struct {
	rpc    *rpc.Endpoint
	shard  func(model.ShardID) *engine.Shard
	intact func(model.ShardID) bool
	found  atomic.Pointer[time.Time] // when this broker found a rollback, or nil
}

// NewRollbackCheck begins to answer the checks of other brokers. intact must be false once the broker has registered, since the log
// of a leader grows between two answers.
func NewRollbackCheck(endpoint *rpc.Endpoint, shard func(model.ShardID) *engine.Shard, intact func(model.ShardID) bool) *RollbackCheck {
	c := &RollbackCheck{rpc: endpoint, shard: shard, intact: intact}
	endsQuery.AnswerBeforeJoin(endpoint, c.localEnds)
	return c
}

// RolledBack compares the logs of the partitions for which this broker is eligible. It must be called before the broker registers,
// which hides the proof by beginning new leader epochs. Brokers that are down are left out.
func (c *RollbackCheck) RolledBack(ctx context.Context, image *cluster.Image, self int32) bool {
	asked := map[int32][]model.ShardID{}
	for topic := range image.Topics {
		for i := range topic.Partitions {
			if p := &topic.Partitions[i]; len(p.Replicas) > 1 && p.Eligible(self) {
				for _, nodeID := range p.Replicas {
					asked[nodeID] = append(asked[nodeID], model.ShardID{Topic: topic.ID, Partition: int32(i)})
				}
			}
		}
	}
	answers := c.collect(ctx, asked, self)

	rolledBack := false
	leaderEnds := map[model.ShardID]int64{} // of the leaders that take their logs for complete
	for nodeID, answer := range answers {
		rolledBack = rolledBack || answer.RolledBack
		for _, e := range answer.Ends {
			if _, p := image.Partition(e.ID); p != nil && p.Leader == nodeID && e.Intact {
				leaderEnds[e.ID] = e.End
			}
		}
	}

	aheadOfLeader := func(e claimedEnd) bool {
		_, p := image.Partition(e.ID)
		leaderEnd, known := leaderEnds[e.ID]
		return known && e.LastEpoch == p.LeaderEpoch && e.End > leaderEnd
	}
	for _, answer := range answers {
		rolledBack = rolledBack || slices.ContainsFunc(answer.Ends, aheadOfLeader)
	}

	if rolledBack {
		c.found.Store(new(time.Now()))
	}
	return rolledBack
}

// collect asks each broker for its log ends, and returns the answers by node id. It retries for rollbackWait, unless the broker's
// port refuses connections.
func (c *RollbackCheck) collect(ctx context.Context, asked map[int32][]model.ShardID, self int32) map[int32]logEnds {
	ctx, cancel := context.WithTimeout(ctx, rollbackWait)
	defer cancel()

	answers := map[int32]logEnds{}
	var mu sync.Mutex
	var queries sync.WaitGroup
	for nodeID, ids := range asked {
		queries.Go(func() {
			ask := func() (logEnds, error) {
				if nodeID == self {
					return c.localEnds(ctx, ids)
				}
				return endsQuery.AskBeforeJoin(ctx, c.rpc, nodeID, ids)
			}
			answer, err := ask()
			for err != nil && !errors.Is(err, peer.ErrRefused) && sleep.For(ctx, 50*time.Millisecond) {
				answer, err = ask()
			}

			mu.Lock()
			defer mu.Unlock()
			answers[nodeID] = answer
		})
	}
	queries.Wait()
	return answers
}

// localEnds answers endsQuery.
func (c *RollbackCheck) localEnds(_ context.Context, ids []model.ShardID) (answer logEnds, _ error) {
	for _, id := range ids {
		if shard := c.shard(id); shard != nil && !shard.State().Quarantined {
			end, lastEpoch, _ := shard.Tail()
			answer.Ends = append(answer.Ends, claimedEnd{
				logEnd: logEnd{ID: id, End: end, LastEpoch: lastEpoch},
				Intact: c.intact(id),
			})
		}
	}

	found := c.found.Load()
	answer.RolledBack = found != nil && time.Since(*found) < rollbackMemory
	return answer, nil
}
