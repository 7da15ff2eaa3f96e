package node

import (
	"time"

	"millrace/engine/footprint"
	"millrace/engine/model"
)

// Footprints estimates the storage footprint of those of the given shards that are on this broker. It blocks for at most about
// limit.
func (n *Node) Footprints(shards []model.ShardID, limit time.Duration) []footprint.Log {
	deadline := time.Now().Add(limit)
	var logs []footprint.Log
	for _, id := range shards {
		if sh := n.Replica(id.Topic, id.Partition); sh != nil && sh.Reader().LogBytes() > 0 {
			logs = append(logs, footprint.Log{
				FS: sh.Store().FS(), DataDir: sh.Store().Dir(), ID: id, LogBytes: sh.Reader().LogBytes(), DiskBytes: sh.Reader().DiskBytes(),
			})
		}
	}
	n.estimating.Lock()
	defer n.estimating.Unlock()
	footprint.Estimate(logs, deadline)
	return logs
}
