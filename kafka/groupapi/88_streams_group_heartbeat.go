package groupapi

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/kafka/group/consumer"
	"millrace/kafka/group/streams"
	"millrace/meta/cluster"
	"millrace/node"
)

// StreamsGroupHeartbeat (88), versions 0 to 1 (KIP-1071; v1 KIP-1331).

// creationTimeout limits how long a heartbeat waits for internal topics to be created. The next heartbeat continues the work.
const creationTimeout = 5 * time.Second

// StreamsGroupHeartbeat responds once the state that the response reveals is replicated.
func (s *Service) StreamsGroupHeartbeat(r *call.Request) {
	req, client := r.Body.(*kmsg.StreamsGroupHeartbeatRequest), clientOf(r)
	if err := authorizeTopology(r, req.Topology); err != nil {
		r.Reply(group.StreamsRefusal(err))
		return
	}
	beat, err := streams.NewRequest(req, client.ID, client.Host)
	if err == nil && beat.Joins() {
		err = s.checkStreamsJoin(beat.Topics())
	}
	if err != nil {
		r.Reply(group.StreamsRefusal(err))
		return
	}
	s.streamsHeartbeat(r, beat)
}

// authorizeTopology refuses a topology, valid or not, that names a topic which the client may not describe. t may be nil.
func authorizeTopology(r *call.Request, t *kmsg.StreamsGroupHeartbeatRequestTopology) error {
	if t == nil {
		return nil
	}
	for _, s := range t.Subtopologies {
		names := slices.Concat(s.SourceTopics, s.RepartitionSinkTopics)
		for _, internal := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			names = append(names, internal.Topic)
		}
		for _, name := range names {
			if !r.Session.Authorize(acl.Describe, acl.Topic, name) {
				return &consumer.Refusal{Code: kerr.TopicAuthorizationFailed,
					Message: fmt.Sprintf("Joining a streams group needs DESCRIBE on topic %.249s.", name)}
			}
		}
	}
	return nil
}

func (s *Service) checkStreamsJoin(topics []string) error {
	for _, name := range topics {
		switch err := cluster.CheckTopicName(name); {
		case err != nil:
			return &consumer.Refusal{Code: kerr.StreamsInvalidTopology, Message: err.Error()}
		case node.IsOwnTopic(name) || name == node.ReservedTopic:
			return &consumer.Refusal{Code: kerr.StreamsInvalidTopology,
				Message: "A topology cannot use the broker's internal topic " + name + "."}
		}
	}
	return nil
}

func (s *Service) streamsHeartbeat(r *call.Request, beat *streams.Request) {
	create := func(topics []kmsg.TopicInfo) {
		s.coordinator.Go(func() {
			beat.Attempted, beat.Failure = true, s.createInternalTopics(r, topics)
			s.streamsHeartbeat(r, beat)
		})
	}
	if !s.coordinator.Run(func(c *group.Coordinator, now group.Now) { c.StreamsHeartbeat(now, beat, r.Reply, create) }) {
		r.Reply(group.StreamsRefusal(&consumer.Refusal{Code: kerr.NotCoordinator, Message: kerr.NotCoordinator.Description}))
	}
}

// createInternalTopics runs CreateTopics on behalf of the client, so its permissions and its controller mutation quota apply.
// It returns the first failure as a sentence.
func (s *Service) createInternalTopics(r *call.Request, topics []kmsg.TopicInfo) (failure string) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = req.MaxVersion(), int32(creationTimeout.Milliseconds())
	for _, t := range topics {
		topic := kmsg.CreateTopicsRequestTopic{
			Topic: t.Topic, NumPartitions: t.NumPartitions, ReplicationFactor: cmp.Or(t.ReplicationFactor, -1),
		}
		for _, c := range t.Configs {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c.Key, Value: &c.Value})
		}
		req.Topics = append(req.Topics, topic)
	}
	creation := *r
	creation.Ctx, creation.Body, creation.Version, creation.Operation = s.coordinator.Context(), req, req.Version, acl.Create
	resp := s.o.CreateTopics(&creation)
	r.Throttle = creation.Throttle
	for _, t := range resp.Topics {
		if t.ErrorCode != errcode.None && t.ErrorCode != errcode.TopicAlreadyExists {
			reason := kerr.TypedErrorForCode(t.ErrorCode)
			return fmt.Sprintf("Creating %s failed with %s: %s", t.Topic, reason.Message, *cmp.Or(t.ErrorMessage, &reason.Description))
		}
	}
	return ""
}
