package topics

import (
	"bytes"
	"slices"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/mqtt/filter"
	"millrace/mqtt/mapping"
	"millrace/mqtt/packet"
	"millrace/node/partition"
)

// Place turns a PUBLISH into a record, which is valid until the next call, and chooses its partition. spread selects the
// partition of a record without a key. If the message is refused, the feed is nil. The catalog must be Ready.
func (c *Catalog) Place(p *packet.Publish, spread uint64, r *model.Record) (*Feed, packet.Reason) {
	*r = model.Record{}
	r.Key, r.Value, r.TimestampDelta = p.Name, p.Payload, c.loop.Timestamp()
	topic := c.Default
	if rest, ok := bytes.CutPrefix(p.Name, []byte(mapping.KafkaPrefix)); ok {
		rest, r.Key, _ = bytes.Cut(rest, []byte("/"))
		topic = c.Image.TopicByName(rest)
		if topic == nil {
			return nil, packet.InvalidName
		}
		if isInternal(topic) {
			return nil, packet.NotAuthorized
		}
	} else if mapping.IsReserved(p.Name) {
		return nil, packet.NotAuthorized
	} else if claimant := c.claimant(p.Name); claimant != nil {
		topic = claimant
	}
	c.mapper.SetHeaders(r, p)
	if len(topic.Partitions) > 1 && r.Key != nil {
		spread = uint64(mapping.Murmur2(r.Key) & 0x7FFFFFFF)
	}
	f := c.Feed(model.ShardID{Topic: topic.ID, Partition: int32(spread % uint64(len(topic.Partitions)))})
	switch limit := f.config.MessageBytesMax; {
	case topic.Mirroring():
		c.loop.Warn("MQTT message refused: its Kafka topic is a mirror topic until `millrace mirror promote`", "topic", topic.Name)
		return nil, packet.NotAuthorized
	case partition.RecordSize(r) > limit && p.SentSize() > limit: // A client can only know the size of what it sent.
		return nil, packet.QuotaExceeded
	case f.config.CleanupCompact && r.Key == nil:
		return nil, packet.InvalidName
	case f.config.CleanupCompact && p.Retain && len(p.Payload) == 0:
		r.Value = nil
	}
	return f, packet.Success
}

// claimant returns the topic with the most specific claim on a name, or nil.
func (c *Catalog) claimant(name []byte) *cluster.Topic {
	c.claimed = c.claims.AppendMatches(c.claimed[:0], name)
	if len(c.claimed) > 0 {
		return c.claimed[0]
	}
	return nil
}

// TopicOf returns the Kafka topic that stores a name outside $kafka/.
func (c *Catalog) TopicOf(name []byte) string {
	if t := c.claimant(name); t != nil {
		return t.Name
	}
	return DefaultTopic
}

// TopicsOf returns the Kafka topics that may store names that match a filter.
func (c *Catalog) TopicsOf(text string) (names []string) {
	if topic, ok := mapping.KafkaTopic(text); ok {
		return []string{topic}
	}
	owners := map[string]string{}
	var covering []string
	for _, f := range c.Open {
		if f.ID.Partition != 0 {
			continue
		}
		for claim := range config.MQTTClaims(f.Topic.Configs) {
			if filter.Overlap(claim, text) {
				owners[claim] = f.Topic.Name
			}
			if filter.Covers(claim, text) {
				covering = append(covering, claim)
			}
		}
	}
	for claim, topic := range owners {
		// A narrower claim that covers the whole filter takes all of its names away from this one.
		narrower := func(other string) bool { return filter.Covers(claim, other) && !filter.Covers(other, claim) }
		if !slices.ContainsFunc(covering, narrower) {
			names = append(names, topic)
		}
	}
	if len(covering) == 0 {
		names = append(names, DefaultTopic)
	}
	return names
}
