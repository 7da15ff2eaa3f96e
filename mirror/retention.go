package mirror

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"millrace/engine"
	"millrace/engine/topicconfig"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// Retention starts with the promotion, using the source's retention.bytes. But the copy may be larger than the source's log,
// for example if its batches were stored decompressed and are not compressed again yet, and its segments have different boundaries. If
// that would delete records which the source keeps, the promotion raises the limit. It does that through config.RetentionBytesMin,
// because a tool that manages the topic would undo a change of retention.bytes itself.

const retentionBytes = config.RetentionBytes

// logSize holds the sizes on the disk of a partition, which size-based retention depends on.
type logSize struct {
	Bytes int64 // from the log start on
	// Remaining is the size without the oldest segment that has records. That segment is deleted once Remaining reaches the
	// limit.
	Remaining int64
}

// sizeOf returns the sizes of a shard's log, or nil if the log cannot be read. It blocks.
func sizeOf(shard *engine.Shard) *logSize {
	state, reader := shard.State(), shard.Reader()
	if state.LogStart >= state.LogEnd {
		return &logSize{}
	}
	segments := reader.Segments()
	bytes, err := reader.DiskBytesFrom(segments, state.LogStart)
	if err != nil {
		return nil
	}
	remaining := reader.DiskBytes()
	for _, s := range segments[:max(len(segments)-1, 0)] {
		remaining -= s.DiskBytes
		if s.End > state.LogStart {
			return &logSize{bytes, remaining}
		}
	}
	return &logSize{Bytes: bytes}
}

// limitFor returns the retention.bytes under which a partition keeps the records that its source keeps.
// sourceBytes is 0 if it is not known.
func limitFor(limit int64, size logSize, sourceBytes int64) int64 {
	// The two formats differ a little in size, which is no reason to change a config.
	if excess := size.Bytes - sourceBytes; sourceBytes > 0 && excess > limit/10 {
		limit += excess
	}
	if size.Remaining >= limit || size.Bytes-limit >= topicconfig.SlackBytes(limit) {
		return max(size.Bytes, size.Remaining+1)
	}
	return limit
}

// limitsToRaise returns the new retention.bytes by topic name, and adds a note for each. It changes no config.
func (p *promotion) limitsToRaise(ctx context.Context) (map[string]string, error) {
	settings := p.node.Settings()
	bounded := slices.DeleteFunc(slices.Clone(p.topics), func(t *cluster.Topic) bool {
		effective := settings.Topic(t.Configs)
		return !effective.CleanupDelete || effective.RetentionBytes <= 0
	})
	if len(bounded) == 0 {
		return nil, nil
	}
	var sourceSizes map[topicPartition]int64
	if !p.Force {
		sourceSizes, _ = p.src.sizes(ctx) // optional for limitFor
	}
	leaders, err := p.await(ctx, settleTime, reportRequest{Sizes: true}, anyAnswer)
	if err != nil {
		return nil, err
	}
	raised := map[string]string{}
	for _, t := range bounded {
		old := settings.RetentionBytes(t.Configs)
		limit, largest := old, int64(0)
		for i := range t.Partitions {
			at := topicPartition{t.Name, int32(i)}
			report, _ := leaders.of(t, i)
			size := report.Size
			if size == nil {
				unknown := fmt.Sprintf("the leader of %s does not report its size, "+
					"so retention.bytes may delete records that the source keeps", at)
				if !p.Force {
					return nil, refusef("%s: see that node's log for a damaged partition", unknown)
				}
				p.out.Notes = append(p.out.Notes, TopicNote{t.Name, unknown})
				continue
			}
			limit, largest = max(limit, limitFor(old, *size, sourceSizes[at])), max(largest, size.Bytes)
		}
		if limit > old {
			raised[t.Name] = strconv.FormatInt(limit, 10)
			lower := fmt.Sprintf("millrace topic alter %s --delete-config %s", t.Name, config.RetentionBytesMin)
			text := fmt.Sprintf("the promotion raises retention.bytes from %d to %d: a partition takes %s here, "+
				"and would lose records that the source keeps; once they are read, `%s` lowers it again", old, limit, bytesText(largest), lower)
			p.out.Notes = append(p.out.Notes, TopicNote{t.Name, text})
		}
	}
	return raised, nil
}

// raiseLimits stores the new limits, in place of those of an earlier attempt.
func (p *promotion) raiseLimits(ctx context.Context, limits map[string]string) error {
	err := p.editConfigs(ctx, p.topics, func(t *cluster.Topic, configs map[string]string) {
		delete(configs, config.RetentionBytesMin)
		if limit := limits[t.Name]; limit != "" {
			configs[config.RetentionBytesMin] = limit
		}
	})
	if err != nil {
		return fmt.Errorf("raise retention.bytes: %w: repeat the command", err)
	}
	return nil
}
