package kafka

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/delivery"
)

// Queue is one partition of a share group, for operators.
type Queue struct {
	Group, Topic string
	Partition    int32
	delivery.Status
}

// Queues gets the status of up to most partitions of share groups from their leaders, and returns how many it left out. The
// list is sorted by group, topic and partition; groups of other kinds have no entries. A partition whose leader does not answer
// before ctx is done is Unknown.
func (s *Server) Queues(ctx context.Context, groups []string, most int) (list []Queue, left int) {
	return s.queuesWhere(ctx, groups, most, func(model.ShardID) bool { return true })
}

// QueuesIn is Queues for some partitions of one topic, which must be sorted. It leaves none out, however many others the group has.
func (s *Server) QueuesIn(ctx context.Context, group string, topic model.TopicID, partitions []int32) []Queue {
	list, _ := s.queuesWhere(ctx, []string{group}, len(partitions), func(id model.ShardID) bool {
		_, listed := slices.BinarySearch(partitions, id.Partition)
		return id.Topic == topic && listed
	})
	return list
}

func (s *Server) queuesWhere(ctx context.Context, groups []string, most int, wanted func(model.ShardID) bool) (list []Queue, left int) {
	image := s.node.Image()
	var refs []delivery.Ref
	for _, id := range groups {
		for _, e := range s.o.Groups.SharePartitions(id) {
			shard := model.ShardID{Topic: e.Topic, Partition: e.Partition}
			switch t := image.TopicByID(e.Topic); {
			case t == nil || !wanted(shard):
			case len(list) == most:
				left++
			default:
				list = append(list, Queue{Group: id, Topic: t.Name, Partition: e.Partition})
				refs = append(refs, delivery.Ref{Group: id, ID: shard})
			}
		}
	}
	for i, status := range s.delivery.Describe(ctx, refs) {
		list[i].Status = status
	}
	slices.SortStableFunc(list, func(a, b Queue) int { return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic)) })
	return list, left
}

// QueueStatusTag is a private tagged field of DescribeShareGroupOffsets. In a group of the request it is empty and asks for
// details. In a partition of the response it holds a delivery.Status as JSON.
const QueueStatusTag = 0x4D52

func setQueueStatus(p *shareOffsetsPartition, status delivery.Status) {
	field, _ := json.Marshal(status) // Numbers and strings always marshal.
	p.UnknownTags.Set(QueueStatusTag, field)
}

// QueueStatus returns the details in a partition of a response, if it has any.
func QueueStatus(p *kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) (status delivery.Status, ok bool) {
	field, ok := call.Tagged(&p.UnknownTags, QueueStatusTag)
	ok = ok && json.Unmarshal(field, &status) == nil
	return status, ok
}
