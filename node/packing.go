package node

import (
	"fmt"
	"time"

	"millrace/engine/footprint"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// CheckLevel refuses topic or broker configs that name a feature above the feature level.
// Even a default value is refused, since an older node would reject later changes to configs with a name unknown to it.
func (n *Node) CheckLevel(configs map[string]string) error {
	if _, set := configs[config.MQTTTopics]; set && n.Image().Level < cluster.LevelMQTT {
		return n.Image().Require(cluster.LevelMQTT, config.MQTTTopics)
	}
	if _, set := configs[config.FillOffsetsTopic]; set && n.Image().Level < cluster.LevelOffsetsTopic {
		return n.Image().Require(cluster.LevelOffsetsTopic, config.FillOffsetsTopic)
	}
	if _, set := configs[config.InternalSegmentBytes]; set && n.Image().Level < cluster.LevelLargeState {
		return n.Image().Require(cluster.LevelLargeState, config.InternalSegmentBytes)
	}
	if names := config.OfKafka3(configs); len(names) > 0 && n.Image().Level < cluster.LevelKafka3Configs {
		// `millrace apply` of any release skips the configs for old formats that a refusal calls unknown.
		return n.Image().Require(cluster.LevelKafka3Configs, names[0]+", which is unknown to earlier releases,")
	}
	if name := config.OfShareGroups(configs); name != "" && n.Image().Level < cluster.LevelShareGroups {
		return n.Image().Require(cluster.LevelShareGroups, name)
	}
	if name := config.OfStreamsGroups(configs); name != "" && n.Image().Level < cluster.LevelStreamsGroups {
		return n.Image().Require(cluster.LevelStreamsGroups, name)
	}
	if name := config.OfLaterStreamsGroups(configs); name != "" && n.Image().Level < cluster.LevelLargeState {
		return n.Image().Require(cluster.LevelLargeState, name)
	}
	if config.Tiered(configs) && n.Image().Level < cluster.LevelTiering {
		return n.Image().Require(cluster.LevelTiering, config.RemoteStorage)
	}
	keep, set := configs[config.KeepCompressed]
	if !set {
		return nil
	}
	if config.KeepOf(keep) == config.KeepAuto {
		return n.Image().Require(cluster.LevelKeepAuto, config.KeepCompressed+"=auto")
	}
	return n.Image().Require(cluster.LevelPacked, config.KeepCompressed)
}

// CheckStaticPacking is CheckLevel for a broker's own settings. A cluster that is being founded gets the highest level.
// auto is never refused, since generated files carry it. It takes effect once the level allows packed appends.
func CheckStaticPacking(image *cluster.Image, static *config.Broker) error {
	err := image.Require(cluster.LevelPacked, config.KeepCompressed)
	if err == nil || image.ClusterID == "" || config.NewResolver(static, nil, nil).Topic(nil).Keep != config.KeepAlways {
		return nil
	}
	return fmt.Errorf("%w; until then, start without the setting", err)
}

// Footprints estimates the storage footprint of those of the given shards that are on this broker. It blocks for at most about
// limit.
func (n *Node) Footprints(shards []model.ShardID, limit time.Duration) []footprint.Log {
	deadline, image, settings := time.Now().Add(limit), n.Image(), n.Settings()
	configs := map[model.TopicID]*config.Topic{}
	var logs []footprint.Log
	for _, id := range shards {
		t, sh := image.TopicByID(id.Topic), n.Replica(id.Topic, id.Partition)
		if t == nil || sh == nil || sh.Reader().LogBytes() == 0 {
			continue
		}
		if configs[t.ID] == nil {
			configs[t.ID] = settings.Topic(t.Configs)
		}
		logs = append(logs, footprint.Log{
			FS: sh.Store().FS(), DataDir: sh.Store().Dir(), ID: id, Topic: t.Name, Config: configs[t.ID], Stored: sh.Reader().LogBytes(),
		})
	}
	n.estimating.Lock()
	defer n.estimating.Unlock()
	footprint.Estimate(logs, deadline)
	return logs
}
