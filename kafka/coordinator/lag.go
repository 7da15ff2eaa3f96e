package coordinator

import "millrace/engine/model"

// GroupLag is how far a group is behind in one partition.
type GroupLag struct {
	Group, Topic string
	Partition    int32
	Offset       int64 // The committed offset.
	End          int64 // The high watermark.
	Records      int64 // The records between Offset and the high watermark; never negative.
}

// LagSum is a group's lag, summed over its committed offsets.
type LagSum struct {
	Offsets int // Those in partitions whose high watermark is known.
	Unknown int // The others, which are missing from Lag.
	Lag     int64
}

// Lags measures groups against the high watermarks that the replicas have reported.
type Lags struct{ s *Service }

// Lags asks other nodes for their high watermarks, and waits briefly for them. One result serves many groups.
func (s *Service) Lags() Lags {
	s.refreshWatermarks()
	return Lags{s}
}

// Of returns the lags of one group, by topic and partition. It omits partitions for which no in-sync replica has reported a high watermark.
func (l Lags) Of(id string) (list []GroupLag) {
	image := l.s.node.Image()
	for _, o := range l.s.o.Groups.Offsets(id) {
		topic := image.TopicByID(o.Topic)
		if topic == nil {
			continue
		}
		if high, known := l.s.highWatermark(model.ShardID{Topic: o.Topic, Partition: o.Partition}); known {
			list = append(list, GroupLag{Group: id, Topic: topic.Name, Partition: o.Partition, Offset: o.Offset.Offset,
				End: high, Records: max(high-o.Offset.Offset, 0)})
		}
	}
	return list
}

// Sum adds up a group's offsets in the topics that exist and, unless counts is nil, that it accepts.
func (l Lags) Sum(id string, counts func(model.TopicID) bool) (sum LagSum) {
	image := l.s.node.Image()
	l.s.o.Groups.EachOffset(id, func(topic model.TopicID, partition int32, offset int64) {
		if counts != nil && !counts(topic) {
			return
		}
		if high, known := l.s.highWatermark(model.ShardID{Topic: topic, Partition: partition}); known {
			sum.Offsets++
			sum.Lag += max(high-offset, 0)
		} else if image.TopicByID(topic) != nil {
			sum.Unknown++
		}
	})
	return sum
}
