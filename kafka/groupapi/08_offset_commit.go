package groupapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/meta/cluster"
)

// OffsetCommit (8), versions 1 to 10: retention in v2 to v4 only (KIP-211), v6 leader epochs (KIP-320), v7 static
// members (KIP-345), v9 GROUP_ID_NOT_FOUND and KIP-848's errors, v10 topics by id (KIP-848).

// OffsetCommit responds once the offsets are replicated. As in Kafka, an unknown partition is refused without consulting the
// group, and if no partition remains, the group is not checked at all.
func (s *Service) OffsetCommit(r *call.Request) {
	req := r.Body.(*kmsg.OffsetCommitRequest)
	resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
	commit := &group.Commit{Group: req.Group, MemberID: req.MemberID, InstanceID: req.InstanceID,
		Generation: req.Generation, Version: r.Version, Retention: -1, Client: clientOf(r)}
	if r.Version >= 2 && r.Version < 5 {
		commit.Retention = req.RetentionTimeMillis
	}
	image := s.node.Image()
	var at []*int16
	resp.Topics = make([]kmsg.OffsetCommitResponseTopic, len(req.Topics))
	for i := range req.Topics {
		in, out := &req.Topics[i], &resp.Topics[i]
		out.Topic, out.TopicID = in.Topic, in.TopicID
		topic, missing := namedOrIdentified(r, image, in.Topic, in.TopicID)
		out.Partitions = make([]kmsg.OffsetCommitResponseTopicPartition, len(in.Partitions))
		for j := range in.Partitions {
			p, answer := &in.Partitions[j], &out.Partitions[j]
			answer.Partition = p.Partition
			switch {
			case topic == nil:
				answer.ErrorCode = missing
				continue
			case topic.Partition(p.Partition) == nil:
				answer.ErrorCode = errcode.UnknownTopicOrPartition
				continue
			}
			o := group.CommitOffset{
				Topic: topic.ID, Name: topic.Name, Partition: p.Partition, Offset: p.Offset, LeaderEpoch: -1, Metadata: textIn(p.Metadata),
			}
			if r.Version >= 6 {
				o.LeaderEpoch = p.LeaderEpoch
			}
			commit.Offsets = append(commit.Offsets, o)
			at = append(at, &answer.ErrorCode)
		}
	}
	if len(at) == 0 {
		r.Reply(resp)
		return
	}
	done := func(codes []int16) {
		for i, code := range codes {
			*at[i] = code
		}
		r.Reply(resp)
	}
	if !s.coordinator.Run(func(c *group.Coordinator, now group.Now) { c.Commit(now, commit, done) }) {
		for i := range at {
			*at[i] = errcode.NotCoordinator
		}
		r.Reply(resp)
	}
}

// namedOrIdentified looks a topic up by name or, from version 10, by ID. missing is the error code for an unknown or forbidden
// topic.
func namedOrIdentified(r *call.Request, image *cluster.Image, name string, id [16]byte) (topic *cluster.Topic, missing int16) {
	ref := r.Topic(name)
	ref.ID, ref.ByID = id, r.Version >= 10
	topic, err := ref.Find(image)
	return topic, errcode.Of(err)
}

// textIn returns a nullable string's value, or "" for null.
func textIn(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
