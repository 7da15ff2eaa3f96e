package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/delivery"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// DescribeShareGroupOffsets (90), versions 0 and 1: v1 adds the lag (KIP-1226). Any broker answers, by asking the partitions'
// leaders. As in Kafka, start offset and lag are -1 for a partition that the group has not fetched yet; QueueStatusTag carries
// them even then.

type (
	shareOffsetsTopic     = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	shareOffsetsPartition = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
)

func (s *Server) describeShareGroupOffsets(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DescribeShareGroupOffsetsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	image := s.node.Image()
	var named call.Seen[string]
	var refs []delivery.Ref
	var asked []*shareOffsetsPartition
	details := false
	for _, in := range req.Groups {
		if named.Again(in.GroupID) {
			continue
		}
		if _, wanted := call.Tagged(&in.UnknownTags, QueueStatusTag); wanted {
			details = true
		}
		out := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: in.GroupID}
		switch {
		case !r.May(acl.Group, in.GroupID):
			code, message := r.Denial(acl.Group)
			out.ErrorCode, out.ErrorMessage = code, &message
		case in.Topics == nil:
			out.Topics = s.sharedTopics(r, image, in.GroupID)
		default:
			out.Topics = mapped(in.Topics, func(t kmsg.DescribeShareGroupOffsetsRequestGroupTopic) shareOffsetsTopic {
				return namedSharedTopic(r, image, t)
			})
		}
		for _, t := range out.Topics {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				if _, ok := s.o.Groups.SharePartition(in.GroupID, t.TopicID, p.Partition); ok && p.ErrorCode == errcode.None {
					id := model.ShardID{Topic: t.TopicID, Partition: p.Partition}
					refs = append(refs, delivery.Ref{Group: in.GroupID, ID: id})
					asked = append(asked, p)
				}
			}
		}
		resp.Groups = append(resp.Groups, out)
	}
	for i, status := range s.delivery.Describe(r.Ctx, refs) {
		p := asked[i]
		if status.Unknown {
			p.ErrorCode, p.ErrorMessage = errcode.LeaderNotAvailable, &status.Problem
		} else {
			p.LeaderEpoch = status.LeaderEpoch
			if !status.Unfetched {
				p.StartOffset, p.Lag = status.Start, status.Lag
			}
		}
		if details {
			setQueueStatus(asked[i], status)
		}
	}
	return resp
}

func unbegun(partition int32) shareOffsetsPartition {
	return shareOffsetsPartition{Partition: partition, StartOffset: -1, Lag: -1, LeaderEpoch: -1}
}

// sharedTopics lists all partitions of a group in the topics that the client may describe.
func (s *Server) sharedTopics(r *call.Request, image *cluster.Image, group string) (topics []shareOffsetsTopic) {
	for _, e := range s.o.Groups.SharePartitions(group) {
		t := image.TopicByID(e.Topic)
		if t == nil || r.Session.Restricted() && !r.Session.Rights().Allows(acl.Describe, acl.Topic, t.Name) {
			continue
		}
		if len(topics) == 0 || topics[len(topics)-1].TopicID != t.ID {
			topics = append(topics, shareOffsetsTopic{Topic: t.Name, TopicID: t.ID})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, unbegun(e.Partition))
	}
	return topics
}

func namedSharedTopic(r *call.Request, image *cluster.Image, in kmsg.DescribeShareGroupOffsetsRequestGroupTopic) shareOffsetsTopic {
	out := shareOffsetsTopic{Topic: in.Topic, Partitions: mapped(slices.DeleteFunc(in.Partitions, new(call.Seen[int32]).Again), unbegun)}
	t, allowed := image.TopicByName([]byte(in.Topic)), r.May(acl.Topic, in.Topic)
	if t != nil && allowed {
		out.TopicID = t.ID
	}
	for i := range out.Partitions {
		if p := &out.Partitions[i]; !allowed {
			p.ErrorCode = errcode.TopicAuthorizationFailed
		} else if t != nil && t.Partition(p.Partition) == nil {
			p.ErrorCode = errcode.UnknownTopicOrPartition
		}
	}
	return out
}
