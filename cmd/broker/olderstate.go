package broker

// After a repair or a restore, the cluster state may be older than the logs and than what clients remember. The checks in this
// file run at every start, because nothing tells the broker that it went back.

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/node/datadir"
)

const (
	// lostProducerIDsMax is how far a producer ID in a log may exceed the state's next ID and still count as issued by this
	// cluster. The limit is needed because clients can write any ID.
	lostProducerIDsMax = 1 << 30
	// producerIDSpread is the size of the range from which each run picks its first producer ID at random.
	producerIDSpread = 1_000_000
	// groupsWarnedMax limits the log lines of warnOfOffsetsBeyondLogs.
	groupsWarnedMax = 100
)

// watchConfigs holds retention on a single broker whose cluster state has lost config changes, since an outdated retention
// could delete records. A cluster member needs no such check, because it gets a lost state from the other nodes. It must run
// before this start changes the state, and before the shards get their configs.
func (b *Broker) watchConfigs(ctx context.Context) error {
	hold := func() error { return b.dirs.HoldIfConfigsWereLost(b.machine.Image().Version) }
	if err := datadir.AwaitSpace(ctx, b.log, hold); err != nil {
		return fmt.Errorf("hold retention, since the cluster state may lack changes of configs: %w", err)
	}
	for _, path := range b.dirs.Holds() {
		b.log.Warn("retention and compaction are held: check the configs, which may have gone back, then remove the file", "file", path)
	}
	started := b.machine.Image().Version
	b.machine.OnChange(func(d cluster.Delta) {
		if d.Image.Version == started || !d.BrokerConfigs && !slices.ContainsFunc(d.Topics, changesConfigs) {
			return
		}
		b.dirs.NoteConfigChange(d.Image.Version)
	})
	return nil
}

func changesConfigs(t cluster.TopicChange) bool {
	return t.Old != nil && t.New != nil && t.Old.ConfigVersion != t.New.ConfigVersion
}

// avoidUsedProducerIDs prevents the reuse of producer IDs that a rolled-back cluster state has forgotten. The records of a
// second producer with the same ID would be acknowledged as duplicates and not stored. IDs that occur in the logs are always
// skipped. A random gap makes it unlikely to reuse one that only a client remembers, because the logs were rolled back too.
func (b *Broker) avoidUsedProducerIDs() {
	image := b.machine.Image()
	if image.Broker(b.config.NodeID) == nil {
		return
	}
	next, used := image.NextProducerID(), int64(0)
	for topic := range image.Topics {
		for partition := range topic.Partitions {
			shard := b.dirs.Shard(model.ShardID{Topic: topic.ID, Partition: int32(partition)})
			if shard == nil {
				continue
			}
			for _, p := range shard.Producers() {
				if above := p.ID - next; above < lostProducerIDsMax {
					used = max(used, above+1)
				}
			}
		}
	}
	b.node.ProducerIDs.Skip(used + rand.Int64N(producerIDSpread))
}

// warnOfOffsetsBeyondLogs names the groups that would skip new records, because a single broker's log has lost what they had read.
// The offsets stay as they are, since clients may commit any.
func (b *Broker) warnOfOffsetsBeyondLogs() {
	ends := map[model.TopicID][]int64{}
	for topic := range b.machine.Image().Topics {
		for partition := range topic.Partitions {
			end := int64(-1)
			shard := b.dirs.Shard(model.ShardID{Topic: topic.ID, Partition: int32(partition)})
			if shard != nil && shard.Fault() == nil && shard.Leads() {
				end = shard.State().LogEnd
			}
			ends[topic.ID] = append(ends[topic.ID], end)
		}
	}
	for _, o := range b.groups.Overruns(ends, groupsWarnedMax) {
		b.log.Warn("group's offset is beyond the log's end, so it may skip new records: run `millrace group reset-offsets`",
			"group", o.Group, "topic", o.Topic, "partition", o.Partition, "offset", o.Offset, "log_end", o.LogEnd)
	}
}
