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
	keepAdviceBytes     = 16 << 20 // A topic with fewer bytes of well-compressed records is not worth a line in the log.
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
	config := to.Config
	name := to.Topic.Name
	if config.Keep != topicconfig.KeepUnset || !packed.Halved(len(batch.Records), contentBytes) ||
		packed.KeptByAuto(config, name, batch.Codec()).Codec == model.CodecNone || node.IsOwnTopic(name) {
		return
	}

	key := adviceKey{topic: to.Topic.ID, metered: metered}
	entry, ok := k.decoded.Load(key)
	if !ok {
		topics := k.topics.Add(1)
		if topics%keepAdviceTopicsMax == 0 {
			k.decoded.Clear()
		}
		entry, _ = k.decoded.LoadOrStore(key, new(atomic.Int64))
	}
	decoded := entry.(*atomic.Int64)
	if decoded.Load() < 0 {
		return
	}

	due := int64(keepAdviceBytes)
	level := slog.LevelInfo
	text := "topic is stored and fetched decompressed although its producers compress"
	if config.CleanupDelete && config.RetentionBytes >= 0 {
		due = min(due, config.RetentionBytes/2)
		level = slog.LevelWarn
		text += ", so retention.bytes deletes sooner than in Kafka"
	}
	if metered {
		due = min(due, keepAdviceBytes/16)
		level = slog.LevelWarn
		text += "; producer_byte_rate counts the bytes as sent, and so does not bound the disk"
	}

	total := decoded.Add(int64(contentBytes))
	if total < due {
		return
	}
	previous := decoded.Swap(math.MinInt64)
	if previous < 0 { // Another goroutine logs the line.
		return
	}
	log.Log(context.Background(), level, text, "topic", name, "compressed_percent", 100*len(batch.Records)/contentBytes,
		"remedy", "millrace config set topic "+name+" millrace.keep.compressed=auto", "caution", "every consumer then needs the codec")
}
