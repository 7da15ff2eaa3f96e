package mirror

import (
	"context"
	"fmt"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
)

// Copied records are not fsynced, since the source can send them again. A promotion ends that, so every in-sync replica fsyncs
// its copy first.

// awaitDurable waits until the copies are settled and fsynced, and returns what the leaders had then. The copying must have ended.
// limit is the time that they have to settle.
func (p *promotion) awaitDurable(ctx context.Context, limit time.Duration, request reportRequest) (survey, error) {
	// Nodes answer a survey in any order, so the followers must have all records before the one that makes them fsync.
	if _, err := p.await(ctx, limit, request, settled); err != nil {
		return survey{}, err
	}

	request.Sync = map[string]bool{}
	for _, t := range p.topics {
		request.Sync[t.Name] = true
	}
	return p.await(ctx, stallTime, request, settled)
}

// lacksFsync names an in-sync replica of a partition that has not confirmed the fsync which the survey asked for, or returns "".
func (s survey) lacksFsync(image *cluster.Image, id model.ShardID) string {
	_, partition := image.Partition(id)
	if partition == nil {
		return "was deleted"
	}
	for _, node := range partition.ISR {
		if failed, answered := s.unsynced[node]; !answered || slices.Contains(failed, id) {
			return fmt.Sprintf("is not fsynced on node %d", node)
		}
	}
	return ""
}

// syncReplicas fsyncs this node's replicas of the named mirror topics, and returns those for which that fails. It blocks.
func (c *copier) syncReplicas(names map[string]bool) (failed []model.ShardID) {
	byStore := map[*engine.Store][]*engine.Shard{}
	for _, t := range topicsWhere(c.node.Image(), func(t *cluster.Topic) bool { return names[t.Name] }) {
		for i := range t.Partitions {
			if shard := c.node.Replica(t.ID, int32(i)); shard != nil {
				byStore[shard.Store()] = append(byStore[shard.Store()], shard)
			}
		}
	}

	for store, shards := range byStore {
		if store.SyncShards(shards) == nil { // A store that fails logs why.
			continue
		}
		for _, shard := range shards {
			failed = append(failed, shard.ID())
		}
	}
	return failed
}
