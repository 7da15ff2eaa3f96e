package adminapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/node"
)

// DescribeTopicPartitions (75), version 0 (KIP-966): lists topics sorted by name, with at most max.request.partition.size.limit
// partitions per response. A truncated response carries the cursor for the next request.

// DescribeTopicPartitions lists all topics if none is named.
func (s *Service) DescribeTopicPartitions(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DescribeTopicPartitionsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeTopicPartitionsResponse)
	d := partitionDescriber{node: s.node, rights: r.Session.Rights(), image: s.node.Image(), resp: resp,
		left: max(1, min(int(req.ResponsePartitionLimit), s.node.Config.DescribedPartitionsMax))}
	if !r.Reserve(min(d.left, d.image.PartitionCount())) {
		return nil
	}
	names := make([]string, 0, len(req.Topics))
	for i := range req.Topics {
		names = append(names, req.Topics[i].Topic)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if c := req.Cursor; c != nil {
		if c.Partition < 0 || len(names) > 0 && !slices.Contains(names, c.Topic) {
			refuseAll(resp, names)
			return resp
		}
		d.first, d.firstPartition = c.Topic, int(c.Partition)
	}
	if len(names) == 0 {
		d.image.TopicsFrom(d.first, func(t *cluster.Topic) bool {
			return !d.rights.Allows(r.Operation, acl.Topic, t.Name) || d.topic(t.Name)
		})
		return resp
	}
	for _, name := range names {
		if name < d.first {
			continue
		}
		if !r.May(acl.Topic, name) {
			out := kmsg.NewDescribeTopicPartitionsResponseTopic()
			out.Topic, out.ErrorCode = &name, errcode.TopicAuthorizationFailed
			resp.Topics = append(resp.Topics, out)
		} else if !d.topic(name) {
			break
		}
	}
	return resp
}

func refuseAll(resp *kmsg.DescribeTopicPartitionsResponse, names []string) {
	for _, name := range names {
		out := kmsg.NewDescribeTopicPartitionsResponseTopic()
		out.Topic, out.ErrorCode = &name, errcode.InvalidRequest
		resp.Topics = append(resp.Topics, out)
	}
}

type partitionDescriber struct {
	node           *node.Node
	rights         acl.Rights
	image          *cluster.Image
	resp           *kmsg.DescribeTopicPartitionsResponse
	left           int    // The number of partitions that still fit in the response.
	first          string // The topic in the request's cursor.
	firstPartition int
}

// topic adds one topic and returns false when the answer is full.
func (d *partitionDescriber) topic(name string) bool {
	if d.left == 0 {
		d.stopAt(name, 0)
		return false
	}
	out := kmsg.NewDescribeTopicPartitionsResponseTopic()
	out.Topic = &name
	out.AuthorizedOperations = call.Operations(d.rights, acl.Topic, name)
	t := d.image.TopicByName([]byte(name))
	if t == nil {
		out.ErrorCode = errcode.UnknownTopicOrPartition
		if cluster.CheckTopicName(name) != nil {
			out.ErrorCode = errcode.InvalidTopic
		}
		d.resp.Topics = append(d.resp.Topics, out)
		return true
	}
	out.TopicID, out.IsInternal = t.ID, d.node.ListedAsInternal(t)
	from := 0
	if name == d.first {
		from = min(d.firstPartition, len(t.Partitions))
	}
	to := min(len(t.Partitions), from+d.left)
	for i := from; i < to; i++ {
		out.Partitions = append(out.Partitions, d.partition(t, i))
	}
	d.left -= to - from
	d.resp.Topics = append(d.resp.Topics, out)
	if to < len(t.Partitions) {
		d.stopAt(name, to)
		return false
	}
	return true
}

func (d *partitionDescriber) partition(t *cluster.Topic, i int) kmsg.DescribeTopicPartitionsResponseTopicPartition {
	p := &t.Partitions[i]
	out := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
	out.Partition, out.LeaderEpoch, out.Replicas, out.ISR = int32(i), p.LeaderEpoch, p.Replicas, p.ISR
	id := model.ShardID{Topic: t.ID, Partition: int32(i)}
	out.LeaderID = d.node.LeaderOf(id, p)
	out.EligibleLeaderReplicas, out.LastKnownELR = append([]int32{}, p.ELR()...), append([]int32{}, p.LastKnownELR()...) // never null
	out.OfflineReplicas = node.OfflineReplicas(d.image, p)
	if out.LeaderID == d.node.ID && d.node.Quarantined(id) {
		// Metadata still names the leader, so that producers and consumers get its storage error instead of waiting.
		out.LeaderID = cluster.NoLeader
		out.OfflineReplicas = append(out.OfflineReplicas, d.node.ID)
	}
	if out.LeaderID < 0 {
		out.ErrorCode = errcode.LeaderNotAvailable
	}
	return out
}

func (d *partitionDescriber) stopAt(topic string, partition int) {
	c := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	c.Topic, c.Partition = topic, int32(partition)
	d.resp.NextCursor = &c
}
