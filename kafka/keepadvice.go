package kafka

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"

	"millrace/engine/topicconfig"
	"millrace/kafka/recordbatch"
	"millrace/node"
	"millrace/packed"
)

const (
	keepAdviceBytes     = 16 << 20 // A topic with fewer such records is not worth a line in the log.
	keepAdviceTopicsMax = 1 << 16  // Deleted topics are forgotten only by starting over.
)

// keepAdvice logs once for each topic that would gain much from millrace.keep.compressed=auto.
type keepAdvice struct {
	decoded sync.Map // by topic id, an *atomic.Int64: the bytes that auto would have halved, or negative once the line is logged
	topics  atomic.Int32
}

// note counts a compressed batch that was appended.
func (k *keepAdvice) note(log *slog.Logger, to node.Partition, batch *recordbatch.Batch, contentBytes int) {
	config, name := to.Config, to.Topic.Name
	if config.Keep != topicconfig.KeepUnset || !packed.Halved(len(batch.Records), contentBytes) ||
		!packed.KeptByAuto(config, name, batch.Codec()).IfWorthwhile || node.IsOwnTopic(name) {
		return
	}
	entry, ok := k.decoded.Load(to.Topic.ID)
	if !ok {
		if k.topics.Add(1)%keepAdviceTopicsMax == 0 {
			k.decoded.Clear()
		}
		entry, _ = k.decoded.LoadOrStore(to.Topic.ID, new(atomic.Int64))
	}
	decoded, due := entry.(*atomic.Int64), int64(keepAdviceBytes)
	if decoded.Load() < 0 {
		return
	}
	level, text := slog.LevelInfo, "topic is stored and fetched decompressed although its producers compress"
	if config.CleanupDelete && config.RetentionBytes >= 0 {
		due = min(due, config.RetentionBytes/2)
		level, text = slog.LevelWarn, text+", so retention.bytes deletes sooner than in Kafka"
	}
	if decoded.Add(int64(contentBytes)) < due || decoded.Swap(math.MinInt64) < 0 {
		return
	}
	log.Log(context.Background(), level, text, "topic", name, "compressed_percent", 100*len(batch.Records)/contentBytes,
		"remedy", "millrace config set topic "+name+" millrace.keep.compressed=auto")
}
