package coordinator

import "millrace/engine/model"

// GroupLag is how far a group is behind in one partition.
type GroupLag struct {
	Group, Topic string
	Partition    int32
	Offset       int64 // The committed offset.
	Records      int64 // The records between Offset and the high watermark; never negative.
}

// GroupLags returns the lag of every committed offset, sorted by group, topic and partition. Like the other lag functions, it
// omits partitions for which no replica has reported a high watermark.
func (s *Service) GroupLags() []GroupLag {
	s.refreshWatermarks()
	var list []GroupLag
	for _, id := range s.o.Groups.IDs() {
		list = s.appendGroupLags(list, id)
	}
	return list
}

// GroupLagsOf returns the lags of one group, by topic and partition.
func (s *Service) GroupLagsOf(id string) []GroupLag {
	s.refreshWatermarks()
	return s.appendGroupLags(nil, id)
}

// GroupLagSum returns how many offsets a group has committed, and the sums of their lags and of the offsets.
func (s *Service) GroupLagSum(id string) (offsets int, lag, committed int64) {
	s.refreshWatermarks()
	s.o.Groups.EachOffset(id, func(topic model.TopicID, partition int32, offset int64) {
		high, known := s.highWatermark(model.ShardID{Topic: topic, Partition: partition})
		if !known {
			return
		}
		offsets++
		lag += max(high-offset, 0)
		committed += offset
	})
	return offsets, lag, committed
}

func (s *Service) appendGroupLags(list []GroupLag, id string) []GroupLag {
	image := s.node.Image()
	for _, o := range s.o.Groups.Offsets(id) {
		topic := image.TopicByID(o.Topic)
		if topic == nil {
			continue
		}
		if high, known := s.highWatermark(model.ShardID{Topic: o.Topic, Partition: o.Partition}); known {
			list = append(list, GroupLag{Group: id, Topic: topic.Name, Partition: o.Partition, Offset: o.Offset.Offset,
				Records: max(high-o.Offset.Offset, 0)})
		}
	}
	return list
}
