package groupapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
)

// StreamsGroupDescribe (89), versions 0 to 1 (KIP-1071; v1 the assignor, and descriptions of topologies, which are not stored).

// StreamsStatusTag is a private tagged field of StreamsGroupDescribe. In the request it is empty and asks for the groups'
// statuses. In a group of the response it holds the reason why that group is NotReady.
const StreamsStatusTag = 0x4D52

// StreamsStatus returns the value of StreamsStatusTag, if tags has it.
func StreamsStatus(tags *kmsg.Tags) (text string, found bool) {
	field, found := call.Tagged(tags, StreamsStatusTag)
	return string(field), found
}

// StreamsGroupDescribe shows streams groups with their topologies and members.
func (s *Service) StreamsGroupDescribe(r *call.Request) {
	const descriptionNotStored = 1
	req := r.Body.(*kmsg.StreamsGroupDescribeRequest)
	resp := req.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
	resp.Groups = slices.Grow(resp.Groups, len(req.Groups))
	_, withStatus := StreamsStatus(&req.UnknownTags)
	s.each(req.Groups, func(c *group.Coordinator, id string) {
		out := kmsg.NewStreamsGroupDescribeResponseGroup()
		out.Group, out.ErrorCode = id, errcode.NotCoordinator
		if !r.May(acl.Group, id) {
			out.ErrorCode = errcode.GroupAuthorizationFailed
		} else if c != nil {
			if described := c.StreamsDescribe(id); r.Session.Restricted() && topologyHidden(r, described.Topology) {
				out.ErrorCode, out.ErrorMessage = errcode.TopicAuthorizationFailed, call.TextOrNull(hiddenTopics)
			} else {
				out = described
			}
		}
		if withStatus && out.ErrorCode == errcode.None {
			out.UnknownTags.Set(StreamsStatusTag, []byte(c.StreamsObstacle(id).String()))
		}
		if req.IncludeAuthorizedOperations && out.ErrorCode == errcode.None {
			out.AuthorizedOperations = call.Operations(r.Session.Rights(), acl.Group, id)
		}
		if req.IncludeTopologyDescription && out.ErrorCode == errcode.None {
			out.TopologyDescriptionStatus = descriptionNotStored
		}
		resp.Groups = append(resp.Groups, out)
	}, func() { r.Reply(resp) })
}

func topologyHidden(r *call.Request, t *kmsg.StreamsGroupDescribeResponseGroupTopology) bool {
	hidden := func(topic string) bool { return !r.May(acl.Topic, topic) }
	return t != nil && slices.ContainsFunc(t.Subtopologies, func(s kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology) bool {
		return slices.ContainsFunc(slices.Concat(s.SourceTopics, s.RepartitionSinkTopics), hidden) ||
			slices.ContainsFunc(slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics), func(t kmsg.TopicInfo) bool {
				return hidden(t.Topic)
			})
	})
}
