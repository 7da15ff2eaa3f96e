package groupapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/kafka/group/consumer"
	"millrace/meta/cluster"
)

// OffsetFetch (9), versions 1 to 10: v2 all topics by null and a code of the whole, v5 leader epochs, v7
// require_stable (KIP-447), v8 several groups (KIP-709), v9 member id and
// epoch (of KIP-848 groups only), v10 topics by id.

// offsetOnWire is the approximate size of one offset in a response, without its metadata.
const offsetOnWire = 24

// OffsetFetch returns the committed offsets. An unknown group has no offsets, which is not an error. An offset that was never
// committed is -1 with empty metadata.
func (s *Service) OffsetFetch(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.OffsetFetchRequest)
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	code := errcode.None
	if !s.coordinator.Confirmed() {
		code = errcode.NotCoordinator
	}
	if r.Version >= 8 {
		for i := range req.Groups {
			in := &req.Groups[i]
			out := kmsg.NewOffsetFetchResponseGroup()
			out.Group, out.ErrorCode = in.Group, code
			if listsWithoutVerdict(r, in) {
				resp.Groups = append(resp.Groups, out)
				continue
			}
			if !r.May(acl.Group, in.Group) {
				out.ErrorCode = errcode.GroupAuthorizationFailed
			} else if code == errcode.None {
				var memberID *string
				if r.Version >= 9 {
					memberID = in.MemberID
				}
				out.ErrorCode, _ = consumer.CodeOf(s.store.CheckFetch(in.Group, memberID, in.MemberEpoch))
			}
			if out.ErrorCode == errcode.None {
				out.Topics = s.offsetsOf(r, in)
				s.addProgress(r, in, &out)
			}
			resp.Groups = append(resp.Groups, out)
		}
		return resp
	}
	if !r.May(acl.Group, req.Group) {
		code = errcode.GroupAuthorizationFailed
	}
	resp.ErrorCode = code
	if code != errcode.None && (r.Version >= 2 || req.Topics == nil) {
		return resp
	}
	asked := kmsg.NewOffsetFetchRequestGroup()
	asked.Group = req.Group
	if req.Topics != nil {
		asked.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, len(req.Topics))
		for i := range req.Topics {
			asked.Topics[i].Topic, asked.Topics[i].Partitions = req.Topics[i].Topic, req.Topics[i].Partitions
		}
	}
	for _, t := range s.offsetsOf(r, &asked) {
		out := kmsg.NewOffsetFetchResponseTopic()
		out.Topic = t.Topic
		for _, p := range t.Partitions {
			answer := kmsg.NewOffsetFetchResponseTopicPartition()
			answer.Partition, answer.ErrorCode = p.Partition, p.ErrorCode
			answer.Offset, answer.LeaderEpoch, answer.Metadata = p.Offset, p.LeaderEpoch, p.Metadata
			if code != errcode.None {
				answer.ErrorCode, answer.Offset, answer.Metadata = code, -1, new("")
			}
			out.Partitions = append(out.Partitions, answer)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// offsetsOf returns the requested offsets of one group, or all of them if the list of topics is null.
func (s *Service) offsetsOf(r *call.Request, asked *kmsg.OffsetFetchRequestGroup) []kmsg.OffsetFetchResponseGroupTopic {
	image := s.node.Image()
	if asked.Topics == nil {
		list := slices.DeleteFunc(s.allOffsetsOf(r, image, asked.Group), func(t kmsg.OffsetFetchResponseGroupTopic) bool {
			return !r.Session.Rights().Allows(acl.Describe, acl.Topic, t.Topic)
		})
		for i := range list {
			for _, p := range list[i].Partitions {
				r.ReplyBytes += offsetOnWire + len(*p.Metadata)
			}
		}
		return list
	}
	list := make([]kmsg.OffsetFetchResponseGroupTopic, 0, len(asked.Topics))
	for i := range asked.Topics {
		in := &asked.Topics[i]
		out := kmsg.NewOffsetFetchResponseGroupTopic()
		out.Topic, out.TopicID = in.Topic, in.TopicID
		out.Partitions = make([]kmsg.OffsetFetchResponseGroupTopicPartition, len(in.Partitions))
		topic, missing := namedOrIdentified(r, image, in.Topic, in.TopicID)
		for j, p := range in.Partitions {
			if topic != nil {
				out.Partitions[j] = s.offsetOf(r, asked.Group, group.Place{Topic: topic.ID, Name: topic.Name, Partition: p})
				continue
			}
			out.Partitions[j] = fetchedOffset(p, group.Offset{}, false)
			if r.Version >= 10 || missing == errcode.TopicAuthorizationFailed {
				out.Partitions[j].ErrorCode = missing
			}
		}
		list = append(list, out)
	}
	return list
}

// allOffsetsOf returns a group's committed offsets in all topics that still exist.
func (s *Service) allOffsetsOf(r *call.Request, image *cluster.Image, id string) []kmsg.OffsetFetchResponseGroupTopic {
	list := []kmsg.OffsetFetchResponseGroupTopic{}
	var last model.TopicID
	for _, o := range s.store.Offsets(id) {
		if image.TopicByID(o.Topic) == nil {
			continue
		}
		if len(list) == 0 || last != o.Topic {
			out := kmsg.NewOffsetFetchResponseGroupTopic()
			out.Topic, out.TopicID = o.Name, o.Topic
			list, last = append(list, out), o.Topic
		}
		out := &list[len(list)-1]
		out.Partitions = append(out.Partitions, s.offsetOf(r, id, group.Place{Topic: o.Topic, Name: o.Name, Partition: o.Partition}))
	}
	return list
}

// offsetOf checks for a pending transactional offset before it reads the committed one. In the opposite order, a transaction
// could commit between the two reads unnoticed.
func (s *Service) offsetOf(r *call.Request, id string, p group.Place) kmsg.OffsetFetchResponseGroupTopicPartition {
	if r.Body.(*kmsg.OffsetFetchRequest).RequireStable &&
		s.store.Unstable(id, p) { //rule: OffsetFetch is stable; off: false
		unstable := fetchedOffset(p.Partition, group.Offset{}, false)
		unstable.ErrorCode = errcode.UnstableOffsetCommit
		return unstable
	}
	o, found := s.store.Offset(id, p.Topic, p.Partition)
	return fetchedOffset(p.Partition, o, found)
}

func fetchedOffset(partition int32, o group.Offset, found bool) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = partition, -1, -1, kmsg.StringPtr("")
	if found {
		p.Offset, p.LeaderEpoch, p.Metadata = o.Offset, o.LeaderEpoch, kmsg.StringPtr(o.Metadata)
	}
	return p
}
