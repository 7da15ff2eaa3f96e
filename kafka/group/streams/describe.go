package streams

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Describe returns the group as StreamsGroupDescribe shows it. Authorized operations are the caller's.
func (g *Group) Describe() kmsg.StreamsGroupDescribeResponseGroup {
	s := g.state
	d := kmsg.NewStreamsGroupDescribeResponseGroup()
	d.Group, d.State, d.Epoch, d.AssignmentEpoch, d.AssignorName = g.id, g.Phase(), s.Epoch(), s.TargetEpoch(), kmsg.StringPtr(assignorName)
	d.Topology = &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: s.topology.Epoch, Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{}}
	for _, sub := range s.topology.Subtopologies {
		d.Topology.Subtopologies = append(d.Topology.Subtopologies, kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID: sub.ID, SourceTopics: sub.Sources, RepartitionSinkTopics: sub.Sinks,
			StateChangelogTopics: g.counted(sub.Changelogs), RepartitionSourceTopics: g.counted(sub.Repartitions)})
	}
	for _, id := range s.MemberIDs() {
		m := s.members[id]
		out := kmsg.StreamsGroupDescribeResponseGroupMember{MemberID: id, MemberEpoch: m.Epoch, InstanceID: optional(m.InstanceID),
			RackID: optional(m.RackID), ClientID: m.ClientID, ClientHost: m.ClientHost, TopologyEpoch: s.topology.Epoch, ProcessID: m.ProcessID,
			TaskOffsets: g.offsets[id].current, TaskEndOffsets: g.offsets[id].end,
			Assignment: described(m.Held().Lists()), TargetAssignment: described(s.target[id])}
		if m.Endpoint != (Endpoint{}) {
			out.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: m.Endpoint.Host, Port: m.Endpoint.Port}
		}
		for _, t := range m.Tags {
			out.ClientTags = append(out.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: t.Key, Value: t.Value})
		}
		d.Members = append(d.Members, out)
	}
	return d
}

// counted returns internal topics with the partition counts that are derived for them.
func (g *Group) counted(topics []kmsg.TopicInfo) []kmsg.TopicInfo {
	topics = slices.Clone(topics)
	for i := range topics {
		topics[i].NumPartitions = max(topics[i].NumPartitions, g.layout().partitions[topics[i].Topic])
	}
	return topics
}

func described(a Assignment) kmsg.StreamsAssignment {
	return kmsg.StreamsAssignment{ActiveTasks: taskIDs(a, Active), StandbyTasks: taskIDs(a, Standby)}
}

func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
