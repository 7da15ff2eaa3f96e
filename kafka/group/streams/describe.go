package streams

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Describe returns the group for StreamsGroupDescribe. The caller fills in the authorized operations.
func (g *Group) Describe() kmsg.StreamsGroupDescribeResponseGroup {
	s := g.state
	d := kmsg.NewStreamsGroupDescribeResponseGroup()
	d.Group, d.State, d.Epoch, d.AssignmentEpoch, d.AssignorName = g.id, g.Phase(), s.Epoch(), s.TargetEpoch(), kmsg.StringPtr(assignorName)
	d.Topology = &kmsg.StreamsGroupDescribeResponseGroupTopology{
		Epoch:         s.topology.Epoch,
		Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{},
	}
	for _, sub := range s.topology.Subtopologies {
		d.Topology.Subtopologies = append(d.Topology.Subtopologies, kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID: sub.ID, SourceTopics: sub.Sources, RepartitionSinkTopics: sub.Sinks,
			StateChangelogTopics: g.counted(sub.Changelogs), RepartitionSourceTopics: g.counted(sub.Repartitions)})
	}
	for _, id := range s.MemberIDs() {
		m := s.members[id]
		out := kmsg.StreamsGroupDescribeResponseGroupMember{MemberID: id, MemberEpoch: m.Epoch, InstanceID: optional(m.InstanceID),
			RackID: optional(m.RackID), ClientID: m.ClientID, ClientHost: m.ClientHost,
			TopologyEpoch: s.topology.Epoch, ProcessID: m.ProcessID,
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

// Obstacle is the reason why a group is NotReady, as reported to its members.
type Obstacle struct {
	Status string   // The name of the status in KIP-1071.
	Detail string   // A human-readable explanation.
	Topics []string // The topology's topics, which Detail may mention.
}

// String returns status and detail, or "" if there is no obstacle.
func (o Obstacle) String() string {
	if o.Detail == "" {
		return o.Status
	}
	return o.Status + ": " + o.Detail
}

// Obstacle returns why the group is NotReady, or the zero value if it is in another state.
func (g *Group) Obstacle() Obstacle {
	if g.Phase() != phaseNotReady {
		return Obstacle{}
	}
	names := map[int8]string{statusMissingSources: "MISSING_SOURCE_TOPICS", statusWrongPartitions: "INCORRECTLY_PARTITIONED_TOPICS",
		statusMissingInternals: "MISSING_INTERNAL_TOPICS"}
	s := g.obstacle()
	return Obstacle{names[s.StatusCode], s.StatusDetail, g.state.topology.Topics()}
}

// obstacle returns the layout's obstacle, adding the reason why internal topics could not be created.
func (g *Group) obstacle() *status {
	s := g.layout().obstacle
	if s != nil && s.StatusCode == statusMissingInternals && g.failure != "" {
		return newStatus(s.StatusCode, "%s %s", s.StatusDetail, g.failure)
	}
	return s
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
