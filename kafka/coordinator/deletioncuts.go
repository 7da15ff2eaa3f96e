package coordinator

import (
	"context"
	"fmt"
	"time"

	"millrace/engine/model"
	"millrace/engine/retention"
	"millrace/kafka/group/progress"
	"millrace/meta/config"
	"millrace/node/rpc"
	"millrace/node/tier"
)

// A leader's part of a preview.

// timeSearchWaitMax bounds the time that a leader spends on the newest timestamps, which a preview can do without.
const timeSearchWaitMax = 5 * time.Second

const cutsQuery rpc.Query[cutsRequest, []cutAnswer] = "deletion preview"

// cutsRequest asks a leader about its partitions.
type cutsRequest struct {
	Topic      model.TopicID
	Partitions []int32
	Before     map[int32]int64
	SearchWait time.Duration

	// The others apply without Before. Configs are those that the topic would have.
	Configs map[string]string
	Offsets map[int32][]int64 // Those for which Expiries are wanted.
	Writes  map[int32]float64 // In records a second.
}

// cutAnswer is what becomes of a partition.
type cutAnswer struct {
	Cut
	Examined bool  `json:"examined,omitempty"` // Always set, since a node of 0.11.0 otherwise calls its preview incomplete.
	End      int64 `json:"end,omitempty"`      // The high watermark.
	// Expiries are the seconds until retention takes the record at each of the Offsets, or progress.Never unless the change brings that
	// forward.
	Expiries []float64 `json:"expiries,omitempty"`
}

// findCuts answers for partitions that this node leads.
func (s *Service) findCuts(ctx context.Context, q cutsRequest) (answers []cutAnswer, _ error) {
	var logs []tier.Log
	var described progress.Log
	for _, number := range q.Partitions {
		shard := s.node.Replica(q.Topic, number)
		if shard == nil {
			return nil, fmt.Errorf("partition %d has just moved; try again", number)
		}
		s.describeLog(&described, shard)
		log := s.node.Log(shard)
		a, err := s.findCut(ctx, &q, log, &described)
		if err != nil {
			return nil, err
		}
		answers = append(answers, a)
		logs = append(logs, log)
	}

	ctx, cancel := context.WithTimeout(ctx, q.SearchWait)
	defer cancel()
	for i := range answers {
		if a := &answers[i]; a.Records > 0 && ctx.Err() == nil {
			a.Newest = newestBelow(ctx, logs[i], a.From+a.Records)
		}
	}
	return answers, nil
}

func (s *Service) findCut(ctx context.Context, q *cutsRequest, log tier.Log, described *progress.Log) (a cutAnswer, err error) {
	shard, state := log.Shard, log.State()
	number := shard.ID().Partition
	a = cutAnswer{Cut: Cut{Partition: number, From: state.LogStart}, Examined: true, End: state.HighWatermark}

	var trimLimit int64
	before, given := q.Before[number]
	switch {
	case !given:
		settings := s.node.Settings().Topic(q.Configs)
		if err := s.cutByRetention(ctx, &a, log, settings); err != nil {
			return a, fmt.Errorf("partition %d: %w", number, err)
		}
		if settings.LimitsBytes() {
			trimLimit = settings.RetentionBytes
		}
		// Only a compaction itself finds out which records later ones supersede.
		if settings.CleanupCompact {
			a.Compactable = a.End - a.To
			a.AtMost = a.AtMost || a.Compactable > 0
		}
		a.Expiries = hastenedExpiries(described, settings, q.Offsets[number], q.Writes[number])
	case before == -1:
		a.To = a.End
	case before < 0 || before > a.End:
		return a, fmt.Errorf("partition %d ends at offset %d, so it has no offset %d", number, a.End, before)
	default:
		a.To = max(before, a.From)
	}
	a.Records = a.To - a.From + a.Compactable
	a.Bytes = described.Bytes(a.From, a.From+a.Records)

	atOnce := a.To - a.Later
	if atOnce > a.From && (shard.Store().Full() || trimLimit > 0) && !shard.Config().RemoteStorage {
		if enough := shard.FreeingStart(trimLimit); atOnce < enough {
			a.FreesFrom = enough
		}
	}
	return a, nil
}

// cutByRetention sets To, Later and AtMost.
func (s *Service) cutByRetention(ctx context.Context, a *cutAnswer, log tier.Log, settings *config.Topic) error {
	start, atMost, err := log.PreviewRetention(ctx, settings)
	if err != nil {
		return err
	}
	a.To = max(min(start, a.End), a.From)
	a.AtMost = atMost

	age, was := retention.Of(settings).Age, retention.Of(new(log.Shard.Config())).Age
	if shortened := age >= 0 && (was < 0 || age < was); !shortened {
		return nil
	}
	switch young, err := log.OffsetForTimestamp(ctx, max(s.o.Now().UnixMilli()-age.Milliseconds(), 0)); {
	case err != nil: // Any of them may be too old.
		a.AtMost = a.AtMost || a.To < a.End
		a.Later = a.End - a.To
	case young != nil:
		a.Later = max(min(young.Offset, a.End)-a.To, 0)
	}
	a.To += a.Later
	return nil
}

// hastenedExpiries returns cutAnswer.Expiries. Writes postpone the end of the active segment, but fill a limit of bytes, so it takes the
// sooner of the times with and without them.
func hastenedExpiries(log *progress.Log, settings *config.Topic, offsets []int64, write float64) (expiries []float64) {
	changed := *log
	changed.SetLimits(retention.Of(settings))
	changed.SegmentBytes = settings.RollBytes()
	soonest := func(l *progress.Log, offset int64) float64 {
		return min(l.Expiry(offset, 0 /* read */, 0 /* write */), l.Expiry(offset, 0 /* read */, write))
	}

	for _, offset := range offsets {
		expiry := soonest(&changed, offset)
		if expiry >= soonest(log, offset) {
			expiry = progress.Never
		}
		expiries = append(expiries, expiry)
	}
	return expiries
}

// newestBelow returns the largest timestamp of the records below an offset, or nil. That is the last time for which a search still
// finds one of them.
func newestBelow(ctx context.Context, log tier.Log, offset int64) (newest *time.Time) {
	last, err := log.MaxTimestamp(ctx)
	if err != nil || last == nil {
		return nil
	}

	// The first search skips the decades before the first record.
	for low, high, at := int64(0), last.Timestamp, int64(0); low <= high; at = low + (high-low)/2 {
		found, err := log.OffsetForTimestamp(ctx, at)
		switch {
		case err != nil || ctx.Err() != nil:
			return nil
		case found == nil || found.Offset >= offset:
			high = at - 1
		case time.UnixMilli(found.Timestamp).UTC().Year() > 9999: // JSON has no such time.
			return nil
		default:
			newest = new(time.UnixMilli(found.Timestamp).UTC())
			low = found.Timestamp + 1
		}
	}
	return newest
}
