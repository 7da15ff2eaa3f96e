package adminapi

import (
	"iter"
	"slices"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/node"
)

// findPartition resolves a partition that a request names.
func findPartition(image *cluster.Image, topic string, index int32) (model.ShardID, *cluster.Partition, error) {
	t, err := node.TopicRef{Name: []byte(topic)}.Find(image)
	switch {
	case err != nil:
		return model.ShardID{}, nil, err
	case t.Partition(index) == nil:
		return model.ShardID{}, nil, node.ErrUnknownPartition
	}
	return model.ShardID{Topic: t.ID, Partition: index}, t.Partition(index), nil
}

// replica returns this broker's copy of a partition, whoever leads it.
func (s *Service) replica(topic string, index int32) (*engine.Shard, int16) {
	id, p, err := findPartition(s.node.Image(), topic, index)
	if err != nil {
		return nil, errcode.Of(err)
	}
	shard := s.node.Replica(id.Topic, index)
	if shard == nil || !slices.Contains(p.Replicas, s.node.ID) {
		return nil, errcode.NotLeaderOrFollower
	}
	_, err = node.Partition{Shard: shard}.State(-1)
	return shard, errcode.Of(err)
}

// partitionsWhere yields each topic that has matching partitions, with their indexes.
func partitionsWhere(image *cluster.Image, match func(*cluster.Partition) bool) iter.Seq2[string, []int32] {
	return func(yield func(string, []int32) bool) {
		for t := range image.Topics {
			var found []int32
			for i := range t.Partitions {
				if match(&t.Partitions[i]) {
					found = append(found, int32(i))
				}
			}
			if found != nil && !yield(t.Name, found) {
				return
			}
		}
	}
}
