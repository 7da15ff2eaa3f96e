package kafka

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"

	"millrace/engine/model"
	"millrace/engine/topicconfig"
	"millrace/kafka/recordbatch"
	"millrace/node"
	"millrace/packed"
)

const (
	keepAdviceBytes     = 16 << 20 // A topic with fewer such records is not worth a line in the log.
	keepAdviceTopicsMax = 1 << 16  // Deleted topics are forgotten only by starting over.
)

// keepAdvice logs once for each topic that would gain much from millrace.keep.compressed=auto, and once more if a producer with a
// byte quota writes to it.
type keepAdvice struct {
	decoded sync.Map // by adviceKey, an *atomic.Int64: the bytes that auto would have halved, or negative once the line is logged
	topics  atomic.Int32
}

type adviceKey struct {
	topic   model.TopicID
	metered bool
}

// note counts a compressed batch that was appended. metered says that its producer has a byte quota.
func (k *keepAdvice) note(log *slog.Logger, to node.Partition, batch *recordbatch.Batch, contentBytes int, metered bool) {
	config, name := to.Config, to.Topic.Name
	if config.Keep != topicconfig.KeepUnset || !packed.Halved(len(batch.Records), contentBytes) ||
		!packed.KeptByAuto(config, name, batch.Codec()).IfWorthwhile || node.IsOwnTopic(name) {
		return
	}
	key := adviceKey{to.Topic.ID, metered}
	entry, ok := k.decoded.Load(key)
	if !ok {
		if k.topics.Add(1)%keepAdviceTopicsMax == 0 {
			k.decoded.Clear()
		}
		entry, _ = k.decoded.LoadOrStore(key, new(atomic.Int64))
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
	if metered {
		due = min(due, keepAdviceBytes/16)
		level, text = slog.LevelWarn, text+"; producer_byte_rate counts the bytes as sent, and so does not bound the disk"
	}
	if decoded.Add(int64(contentBytes)) < due || decoded.Swap(math.MinInt64) < 0 {
		return
	}
	log.Log(context.Background(), level, text, "topic", name, "compressed_percent", 100*len(batch.Records)/contentBytes,
		"remedy", "millrace config set topic "+name+" millrace.keep.compressed=auto")
}
