package mqtt

import (
	"bytes"
	"math"
	"slices"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/node/partition"
)

// censusBytesMax is how much of the session table one tick examines.
const censusBytesMax = 256 << 10

// OfflineBacklog sums up the offline sessions.
type OfflineBacklog struct {
	Subscriptions int64
	Queued        int64 // messages that were unsent or unacknowledged at the disconnect
	Lag           int64 // messages collected since, and records not yet examined, counted once for each session
	LagMax        int64 // of one session
	Overtaken     int64 // sessions whose next record has been deleted
}

// census computes the OfflineBacklog in repeated passes over the session table. Running totals would not do, because
// retention shortens each backlog by a different amount.
type census struct {
	bucket int // the next; 0 between passes
	sum    OfflineBacklog
	meter  backlogMeter
}

func (c *census) tick(l *loop, t *session.Table) {
	if c.bucket == 0 && l.ticks%ticksPerSweep != 0 {
		return
	}
	for size := 0; c.bucket < tableBuckets && t.Offline() > 0; c.bucket++ {
		if size >= censusBytesMax {
			return
		}
		size += t.Each(c.bucket, func(_ []byte, s session.Record) {
			if s.Token == 0 {
				c.meter.add(&c.sum, l, s.Body)
			}
		})
	}
	l.server.metrics.offlineBacklog.Store(new(c.sum))
	*c = census{}
}

// backlogMeter measures stored sessions against a snapshot of the logs. It allocates nothing per session, since that
// garbage would let the heap grow by the size of the table.
type backlogMeter struct {
	topics      map[model.TopicID]*topicExtent
	openRecords int64 // in all open topics

	// Scratch space.
	outline outline
	named   []*topicExtent // by $kafka/ filters
}

type topicExtent struct {
	partitions []extent
	records    int64
	open       bool
}

// extent is a partition's log start offset and high watermark.
type extent struct{ start, end int64 }

// add adds the backlog of a stored state to sum.
func (m *backlogMeter) add(sum *OfflineBacklog, l *loop, state []byte) {
	if m.topics == nil {
		m.topics = map[model.TopicID]*topicExtent{}
		for _, f := range l.open {
			m.topic(l, f.topic)
		}
	}
	m.outline.parse(state)
	// Subtracting what was read from all records covers the partitions that were added after the disconnect.
	lag, open := m.subscribedRecords(l)
	overtaken := false
	for _, p := range m.outline.positions {
		t := m.topics[p.Shard.Topic]
		if t == nil || int(p.Shard.Partition) >= len(t.partitions) || !(open && t.open || slices.Contains(m.named, t)) {
			continue
		}
		if e := t.partitions[p.Shard.Partition]; p.Offset >= e.start {
			lag -= min(p.Offset, e.end) - e.start
		} else if p.Offset >= 0 {
			overtaken = true
		}
	}
	if m.outline.followed {
		lag, overtaken = 0, false
	}
	lag += int64(m.outline.collected)
	sum.Subscriptions += int64(len(m.outline.subscriptions))
	sum.Queued += int64(m.outline.deliveries - m.outline.collected)
	sum.Lag, sum.LagMax = sum.Lag+lag, max(sum.LagMax, lag)
	if overtaken {
		sum.Overtaken++
	}
}

// subscribedRecords sets m.named, and returns the size of the topics that keep messages for the session in m.outline, and
// whether they include the open ones.
func (m *backlogMeter) subscribedRecords(l *loop) (records int64, open bool) {
	m.named = m.named[:0]
	for _, s := range m.outline.subscriptions {
		if s.options.QoS() == 0 || hasPrefix(s.filter, packet.SharePrefix) {
			continue
		}
		rest, viaKafka := bytes.CutPrefix(s.filter, []byte(kafkaPrefix))
		if !viaKafka {
			records, open = m.openRecords, true
			continue
		}
		name, _, _ := bytes.Cut(rest, []byte("/"))
		if t := l.image.TopicByName(name); t != nil && !slices.Contains(m.named, m.topic(l, t)) {
			m.named = append(m.named, m.topic(l, t))
		}
	}
	for _, t := range m.named {
		if !open || !t.open {
			records += t.records
		}
	}
	return records, open
}

func (m *backlogMeter) topic(l *loop, topic *cluster.Topic) *topicExtent {
	if t := m.topics[topic.ID]; t != nil {
		return t
	}
	t := &topicExtent{open: isOpen(topic)}
	for _, f := range l.appendFeeds(nil, topic) {
		f.refreshExtent()
		e := f.extent()
		t.partitions, t.records = append(t.partitions, e), t.records+e.end-e.start
	}
	m.topics[topic.ID] = t
	if t.open {
		m.openRecords += t.records
	}
	return t
}

// extent returns what this node knows.
func (f *feed) extent() extent {
	if at, ok := f.loop.partitions.ReplicaEnd(f.id); ok {
		return extent{at.LogStart, max(f.end, at.HighWatermark, at.LogStart)}
	}
	return extent{min(f.start, f.end), f.end}
}

// refreshExtent asks the leader in the background if this node has no replica.
func (f *feed) refreshExtent() {
	if _, ok := f.loop.partitions.ReplicaEnd(f.id); ok {
		return
	}
	f.locate(f.at(math.MaxInt64), oneAttempt(), func(at partition.Location, err error) {
		if err == nil {
			f.start = at.LogStart
			f.note(at.HighWatermark, at.LeaderEpoch)
		}
	})
}
