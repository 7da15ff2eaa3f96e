package node

import (
	"time"

	"millrace/engine/footprint"
	"millrace/engine/model"
	"millrace/meta/config"
)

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
			FS: sh.Store().FS(), DataDir: sh.Store().Dir(), ID: id, Topic: t.Name, Config: configs[t.ID],
			LogBytes: sh.Reader().LogBytes(), DiskBytes: sh.Reader().DiskBytes(),
		})
	}
	n.estimating.Lock()
	defer n.estimating.Unlock()
	footprint.Estimate(logs, deadline)
	return logs
}
