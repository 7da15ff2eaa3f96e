package doctor

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"millrace/diskio"
	"millrace/engine/footprint"
	"millrace/engine/ondisk"
	"millrace/engine/topicconfig"
	"millrace/meta/cluster"
)

const packingTimeMax = 5 * time.Second

// Packing names the topics in the data directories that millrace.keep.compressed=auto would shrink by half or more.
// configOf returns nil for an unknown topic.
func Packing(dataDirs []string, configOf func(topic string) *topicconfig.Topic) (found []Finding) {
	var logs []footprint.Log
	for _, dir := range dataDirs {
		entries, _ := os.ReadDir(dir) // Check reports an unusable directory
		for _, e := range entries {
			id, ok := ondisk.ParseShardName(e.Name())
			if !ok {
				continue
			}
			var shard struct{ Topic string }
			text, err := os.ReadFile(filepath.Join(dir, e.Name(), ondisk.ShardFileName))
			if err == nil && json.Unmarshal(text, &shard) == nil && cluster.CheckTopicName(shard.Topic) == nil {
				logs = append(logs, footprint.Log{
					FS: diskio.Plain(), DataDir: dir, ID: id, Topic: shard.Topic, Config: configOf(shard.Topic),
				})
			}
		}
	}
	footprint.Estimate(logs, time.Now().Add(packingTimeMax))
	sizes := footprint.ByTopic(logs)
	for _, topic := range slices.Sorted(maps.Keys(sizes)) {
		if s := sizes[topic]; s.Advice(topic) != "" {
			found = append(found, Finding{Check: "size of topic " + topic, Level: Note, Repair: s.Advice(topic),
				Found: fmt.Sprintf("%d bytes, stored decompressed although its producers compress", s.Bytes),
				Says: fmt.Sprintf("kept compressed, new records would take about %d%% of the disk and network, and every consumer would need the codec",
					100*s.Packed/s.Bytes)})
		}
	}
	return found
}
