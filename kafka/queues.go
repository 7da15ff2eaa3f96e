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

// Queues asks the leaders about the partitions of share groups, up to most of them, and counts the rest. Each group's are
// ordered by topic and partition; groups of other kinds have none. Those whose leader does not answer before ctx ends are Unknown.
func (s *Server) Queues(ctx context.Context, groups []string, most int) (list []Queue, left int) {
	image := s.node.Image()
	var refs []delivery.Ref
	for _, id := range groups {
		for _, e := range s.o.Groups.SharePartitions(id) {
			if t := image.TopicByID(e.Topic); t != nil && len(list) == most {
				left++
			} else if t != nil {
				list = append(list, Queue{Group: id, Topic: t.Name, Partition: e.Partition})
				refs = append(refs, delivery.Ref{Group: id, ID: model.ShardID{Topic: e.Topic, Partition: e.Partition}})
			}
		}
	}
	for i, status := range s.delivery.Describe(ctx, refs) {
		list[i].Status = status
	}
	slices.SortStableFunc(list, func(a, b Queue) int { return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic)) })
	return list, left
}

// QueueStatusTag is a tagged field of DescribeShareGroupOffsets that only millrace knows. In a group of the request it is empty and
// asks for details; in a partition of the response it holds a delivery.Status as JSON.
const QueueStatusTag = 0x4D52

func setQueueStatus(p *shareOffsetsPartition, status delivery.Status) {
	field, _ := json.Marshal(status) // numbers and strings cannot fail
	p.UnknownTags.Set(QueueStatusTag, field)
}

// QueueStatus returns the details in a partition of a response, if it has any.
func QueueStatus(p *kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) (status delivery.Status, ok bool) {
	field, ok := call.Tagged(&p.UnknownTags, QueueStatusTag)
	ok = ok && json.Unmarshal(field, &status) == nil
	return status, ok
}
