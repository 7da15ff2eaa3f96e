package tier

import (
	"cmp"
	"context"
	"sort"
	"time"

	"millrace/engine"
	"millrace/engine/retention"
	"millrace/meta/config"
)

// PreviewRetention returns the log start that retention would now leave under another config. If atMost is set, the start may stay lower,
// since some records do not have their final size. It blocks, and may read manifests from the store.
func (l Log) PreviewRetention(ctx context.Context, c *config.Topic) (start int64, atMost bool, err error) {
	at := logView{id: l.Shard.ID(), shard: l.Shard, state: l.Shard.State(), config: *c}
	at.tier = l.Tier()
	if !c.RemoteStorage || at.backup() { // When tiering is switched off, all before the local log goes.
		return l.Shard.PreviewRetention(c)
	}

	// No record counts for more in an object than in the log.
	m := limits{retention.Of(c), time.Now().UnixMilli()}
	var pending int64
	if m.Bytes > 0 {
		if pending, err = l.Shard.Reader().BytesBetween(at.uploadFrom(), at.state.LogEnd); err != nil {
			return 0, false, err
		}
	}

	t := at.tier
	switch {
	case !t.Holds() || m.takesAll(t, pending):
		start, err = m.cutLocalOnly(at, pending)
	case m.keepsAll(t, pending):
		start = t.Start
	default:
		kept, err := l.tiers.keptObjects(ctx, at, m, pending)
		if err != nil {
			return 0, false, storeFailed(err)
		}
		start = t.End
		if len(kept) > 0 {
			start = max(kept[0].From, t.Start)
		}
	}
	return start, pending > 0 && start > t.LogStart(at.state.LogStart), err
}

// cutLocalOnly returns the highest start that the limits may leave once all objects have gone. pending is the log bytes of the other
// records, whose objects may yet end anywhere.
func (m limits) cutLocalOnly(l logView, pending int64) (start int64, err error) {
	r := l.shard.Reader()
	from := l.uploadFrom()
	if m.Bytes > 0 && m.Exceeded(pending) {
		from += int64(sort.Search(int(l.state.HighWatermark-from), func(i int) bool {
			tail, failed := r.BytesBetween(from+int64(i)+1, l.state.LogEnd)
			err = cmp.Or(err, failed)
			return !m.Exceeded(tail)
		}))
	}
	if m.Bytes > 0 {
		m.Bytes = -1
	}
	return m.cut(r.Segments(), from, l.state.HighWatermark, func(s engine.SegmentInfo) int64 { return s.Time }), err
}
