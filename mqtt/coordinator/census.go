package coordinator

import (
	"bytes"
	"slices"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/mapping"
	"millrace/mqtt/metrics"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

// censusBytesMax is how much of the session table one tick examines.
const censusBytesMax = 256 << 10

// census computes the metrics.OfflineBacklog in repeated passes over the session table. Running totals would not work,
// because retention shortens each session's backlog by a different amount.
type census struct {
	bucket int // The next bucket to examine, which is 0 between passes.
	sum    metrics.OfflineBacklog
	meter  BacklogMeter
}

func (c *census) tick(l *eventloop.Loop, catalog *topics.Catalog, t *session.Table) {
	if c.bucket == 0 && !l.Every(eventloop.SweepTicks) {
		return
	}
	for size := 0; c.bucket < TableBuckets && t.Offline() > 0; c.bucket++ {
		if size >= censusBytesMax {
			return
		}
		size += t.Each(c.bucket, func(_ []byte, s session.Record) {
			if s.Token == 0 {
				c.meter.Add(&c.sum, catalog, s.Body)
			}
		})
	}
	l.Metrics.OfflineBacklog.Store(new(c.sum))
	*c = census{}
}

// BacklogMeter measures stored sessions against a snapshot of the logs, which it takes on first use. The zero value is
// ready. It allocates nothing per session, because that garbage would let the heap grow by the size of the table.
type BacklogMeter struct {
	extents     map[model.TopicID]*topicExtent
	openRecords int64 // The number of records in all open topics.

	// Scratch space.
	overview stored.Overview
	named    []*topicExtent // The topics that the session's $kafka/ filters name.
}

type topicExtent struct {
	partitions []stored.Extent
	records    int64
	open       bool
}

// Add adds the backlog of an encoded stored.State to sum.
func (m *BacklogMeter) Add(sum *metrics.OfflineBacklog, catalog *topics.Catalog, state []byte) {
	if m.extents == nil {
		m.extents = map[model.TopicID]*topicExtent{}
		for _, f := range catalog.Open {
			m.topic(catalog, f.Topic)
		}
	}
	m.overview.Parse(state)
	// Starting from all records and subtracting those that were read also covers partitions added after the disconnect.
	lag, open := m.subscribedRecords(catalog)
	overtaken := false
	for _, p := range m.overview.Positions {
		t := m.extents[p.Shard.Topic]
		if t == nil || int(p.Shard.Partition) >= len(t.partitions) || !(open && t.open || slices.Contains(m.named, t)) {
			continue
		}
		if e := t.partitions[p.Shard.Partition]; p.Offset >= e.Start {
			lag -= min(p.Offset, e.End) - e.Start
		} else if p.Offset >= 0 {
			overtaken = true
		}
	}
	if m.overview.Followed {
		lag, overtaken = 0, false
	}
	lag += int64(m.overview.Collected)
	sum.Subscriptions += int64(len(m.overview.Subscriptions))
	sum.Queued += int64(m.overview.Deliveries - m.overview.Collected)
	sum.Lag, sum.LagMax = sum.Lag+lag, max(sum.LagMax, lag)
	if overtaken {
		sum.Overtaken++
	}
}

// subscribedRecords returns the number of records in the topics from which the session in m.overview can be owed messages,
// and whether those topics include the open ones. It also sets m.named.
func (m *BacklogMeter) subscribedRecords(catalog *topics.Catalog) (records int64, open bool) {
	m.named = m.named[:0]
	for _, s := range m.overview.Subscriptions {
		if s.Options.QoS() == 0 || bytes.HasPrefix(s.Filter, []byte(packet.SharePrefix)) {
			continue
		}
		rest, viaKafka := bytes.CutPrefix(s.Filter, []byte(mapping.KafkaPrefix))
		if !viaKafka {
			records, open = m.openRecords, true
			continue
		}
		name, _, _ := bytes.Cut(rest, []byte("/"))
		if t := catalog.Image.TopicByName(name); t != nil && !slices.Contains(m.named, m.topic(catalog, t)) {
			m.named = append(m.named, m.topic(catalog, t))
		}
	}
	for _, t := range m.named {
		if !open || !t.open {
			records += t.records
		}
	}
	return records, open
}

func (m *BacklogMeter) topic(catalog *topics.Catalog, topic *cluster.Topic) *topicExtent {
	if t := m.extents[topic.ID]; t != nil {
		return t
	}
	t := &topicExtent{open: topics.IsOpen(topic)}
	for _, f := range catalog.AppendFeeds(nil, topic) {
		f.RefreshExtent()
		e := f.Extent()
		t.partitions, t.records = append(t.partitions, e), t.records+e.End-e.Start
	}
	m.extents[topic.ID] = t
	if t.open {
		m.openRecords += t.records
	}
	return t
}
