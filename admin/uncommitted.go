package admin

import (
	"maps"
	"slices"

	"millrace/meta/cluster"
)

// extent is the range of offsets that consumers can read in a partition.
type extent struct{ Start, End int64 }

// ledExtents returns the extents of the partitions that this node leads, by the name of their topic.
func (v *view) ledExtents(topics []string) map[string]map[int32]extent {
	led := map[string]map[int32]extent{}
	for _, name := range topics {
		t := v.Image().TopicByName([]byte(name))
		led[name] = map[int32]extent{}
		for i := int32(0); t != nil && t.Partition(i) != nil; i++ {
			if shard := v.Replica(t.ID, i); shard != nil && t.Partition(i).Leader == v.ID {
				s := v.Log(shard).State()
				led[name][i] = extent{s.LogStart, s.HighWatermark}
			}
		}
	}
	return led
}

// extents asks the leaders for the extents of the partitions of some topics. It lacks those whose leader does not answer.
func (v *view) extents(topics map[string]bool) map[string]map[int32]extent {
	extents := map[string]map[int32]extent{}
	for _, led := range survey(v, queryExtents, v.ledExtents, slices.Collect(maps.Keys(topics))) {
		for topic, partitions := range led {
			maps.Copy(partitions, extents[topic])
			extents[topic] = partitions
		}
	}
	return extents
}

// uncommitted returns, by group, the partitions that are assigned to a member but have no committed offset. The member's position
// is not known, so all their records count as lag.
func (v *view) uncommitted() map[string][]groupOffset {
	assigned, topics := v.Kafka.Groups().Uncommitted(), map[string]bool{}
	for _, list := range assigned {
		for _, a := range list {
			topics[a.Topic] = true
		}
	}
	if len(topics) == 0 {
		return nil
	}
	extents := v.extents(topics)
	rows := map[string][]groupOffset{}
	for id, list := range assigned {
		for _, a := range list {
			for _, p := range a.Partitions {
				e, known := extents[a.Topic][p]
				rows[id] = append(rows[id], groupOffset{
					Topic: a.Topic, Partition: p, Offset: e.Start, Lag: e.End - e.Start, End: e.End, unknown: !known,
				})
			}
		}
	}
	return rows
}

// withoutOffset returns the partitions of a topic in which a group has no offset, unless they are known to be empty.
func (v *view) withoutOffset(group string, t *cluster.Topic, extents map[int32]extent) (rows []groupOffset) {
	for p := range int32(len(t.Partitions)) {
		_, committed := v.Kafka.Groups().GroupStore().Offset(group, t.ID, p)
		if e, known := extents[p]; !committed && (!known || e.Start < e.End) {
			rows = append(rows, groupOffset{Topic: t.Name, Partition: p, Offset: e.Start, Lag: e.End - e.Start, End: e.End, unknown: !known})
		}
	}
	return rows
}
