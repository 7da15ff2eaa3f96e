package brokertest

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"millrace/engine/model"
)

// Du returns the space of the live segments of a partition's replica, as du counts it.
func (b *Broker) Du(topic Topic, partition int32) (bytes int64) {
	const blockBytes = 512
	dir := filepath.Join(b.DataDir, model.ShardID{Topic: topic.ID, Partition: partition}.String())
	entries, _ := os.ReadDir(dir) // A replica without records has no directory.
	for _, entry := range entries {
		info, err := entry.Info()
		if err == nil && !strings.HasSuffix(entry.Name(), ".deleted") {
			bytes += info.Sys().(*syscall.Stat_t).Blocks * blockBytes
		}
	}
	return bytes
}
