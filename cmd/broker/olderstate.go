package broker

// After a repair or a restore, the cluster state may be older than the logs and than what clients remember. The checks in this
// file run at every start, because nothing tells the broker that it went back.

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

const (
	// lostProducerIDsMax bounds how far above the state's next producer id one in a log can be and still be this cluster's.
	// Clients may write any number.
	lostProducerIDsMax = 1 << 30
	// producerIDSpread is the range in which a run begins its producer ids at random.
	producerIDSpread = 1_000_000
	// groupsWarnedMax bounds the lines of warnOfOffsetsBeyondLogs.
	groupsWarnedMax = 100
)

// watchConfigs keeps a single broker from deleting records under configs that its state has forgotten were changed. A node of a
// cluster gets a lost state from the others. It must run before the shards get their configs.
func (b *Broker) watchConfigs() error {
	if err := b.dirs.HoldIfConfigsWereLost(b.machine.Image().Version); err != nil {
		return fmt.Errorf("hold retention, since the cluster state may lack changes of configs: %w", err)
	}
	if b.dirs.RetentionHeld() {
		b.log.Warn("retention and compaction are held: check the configs, which may have gone back, then remove the file",
			"file", b.dirs.HoldPath())
	}
	started := b.machine.Image().Version
	b.machine.OnChange(func(d cluster.Delta) {
		if d.Image.Version == started || !d.BrokerConfigs && !slices.ContainsFunc(d.Topics, changesConfigs) {
			return
		}
		if err := b.dirs.NoteConfigChange(d.Image.Version); err != nil {
			b.log.Warn("a repair of the cluster state would not notice the loss of this change of configs", "err", err)
		}
	})
	return nil
}

func changesConfigs(t cluster.TopicChange) bool {
	return t.Old != nil && t.New != nil && t.Old.ConfigVersion != t.New.ConfigVersion
}

// avoidUsedProducerIDs keeps ids that the state has forgotten from being given out again. The records of a second producer
// with the same id would be acknowledged as repetitions, and not stored. Ids that the logs know are passed for certain. Those that
// only clients know, because the logs went back too, are missed by chance.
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
	warned := 0
	for _, id := range b.groups.IDs() {
		for _, o := range b.groups.Offsets(id) {
			shard := b.dirs.Shard(model.ShardID{Topic: o.Topic, Partition: o.Partition})
			if shard == nil || shard.Fault() != nil || !shard.Leads() || o.Offset.Offset <= shard.State().LogEnd {
				continue
			}
			b.log.Warn("group's offset is beyond the log's end, so it may skip new records: run `millrace group reset-offsets`",
				"group", id, "topic", o.Name, "partition", o.Partition, "offset", o.Offset.Offset, "log_end", shard.State().LogEnd)
			warned++
			if warned == groupsWarnedMax {
				return
			}
		}
	}
}
