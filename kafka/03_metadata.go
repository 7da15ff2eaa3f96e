package kafka

import (
	"log/slog"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/node/auth"
)

// Metadata (3), versions 0 to 13: v1 null lists, v4 a flag for auto-creation, v7 leader epochs, v8 authorized operations
// (KIP-430), v10 topic IDs in responses, v12 topics requested by ID (KIP-516), v13 a top-level error code (KIP-1102), which
// this broker never sets.

// notAsked is the value of an authorized-operations field that the client did not request.
const notAsked = math.MinInt32

// autoCreateMax limits the topics that one request creates. The client retries for the rest.
const autoCreateMax = 1000

// metadata describes topics and brokers, and creates missing topics if that is allowed. The response already includes them,
// whereas Kafka needs a second request.
func (s *Server) metadata(r *call.Request) kmsg.Response {
	asked := &r.Body.(*metadataRequest).asked
	asked.rights = r.Session.Rights()
	var created map[string]int16
	creates := !asked.all && asked.mayCreate && s.node.Config.AutoCreateTopics
	if creates {
		created = s.autoCreate(r, asked.missing(r, s.node.Image(), autoCreateMax))
	} else if s.missesOffsetsTopic(asked) {
		s.autoCreate(r, []string{node.OffsetsTopic})
	}
	image := s.node.Image()
	partitions, topics, names := asked.extent(image, r.Session)
	if !r.Reserve(partitions) {
		return nil
	}
	r.ReplyBytes = metadataOnWire + topics*topicOnWire + names + partitions*widePartitionOnWire
	resp := &metadataResponse{
		node: s.node, asked: asked, image: image, brokers: s.node.Endpoints(image, r.Listener),
		topics: topics, creates: creates, created: created, errors: responseErrors{counts: &s.metrics.Requests[keyMetadata].Errors},
	}
	resp.ControllerID = s.node.ControllerAt(image, r.Listener)
	return resp
}

// missesOffsetsTopic reports whether the request expects node.OffsetsTopic, which does not exist. Kafka creates it for the first
// group, so its tools expect it in the list of all topics from then on. That list permits creation when Java asks for it.
func (s *Server) missesOffsetsTopic(asked *metadataAsked) bool {
	expected := asked.offsets
	if asked.all && asked.mayCreate && asked.version >= 4 {
		groups, _ := s.coordinator.GroupStore().Sizes()
		expected = groups > 0
	}
	return expected && asked.sees(node.OffsetsTopic) && s.node.Image().TopicByName([]byte(node.OffsetsTopic)) == nil
}

// extent counts the partitions, topics and name bytes of the response. It also audits denied topics.
func (a *metadataAsked) extent(image *cluster.Image, session *auth.Session) (partitions, topics, names int) {
	count := func(t *cluster.Topic) {
		partitions += len(t.Partitions)
		names += len(t.Name)
	}
	if a.all {
		for t := range image.Topics {
			if a.sees(t.Name) {
				count(t)
				topics++
			}
		}
		return partitions, topics, names
	}
	for t := range a.each {
		topics++
		found := t.find(image)
		if name, hidden := a.hides(t, found); hidden {
			session.AuditDenial(acl.Describe, acl.Topic, name)
			found = nil
		}
		if found != nil {
			count(found)
		} else {
			names += len(t.name)
		}
	}
	return partitions, topics, names
}

// codeOf returns the error code for a topic that was not found. If creates is set, created holds the result for each topic
// whose creation was attempted; the others get a retriable code.
func (t *askedTopic) codeOf(rights acl.Rights, creates bool, created map[string]int16) int16 {
	switch {
	case t.invalid:
		return errcode.InvalidRequest
	case !t.id.IsZero():
		return errcode.UnknownTopicID
	case !cluster.LegalTopicName(t.name):
		return errcode.InvalidTopic
	case creates && string(t.name) != node.ReservedTopic:
		if !rights.Unrestricted() && !rights.Allows(acl.Create, acl.Topic, string(t.name)) {
			return errcode.TopicAuthorizationFailed
		}
		if code, tried := created[string(t.name)]; !tried {
			return errcode.LeaderNotAvailable
		} else if code != errcode.None {
			return code
		}
	}
	return errcode.UnknownTopicOrPartition
}

// autoCreate creates topics with the broker's defaults and returns the code for each attempt. A topic that another request
// created concurrently counts as a success.
func (s *Server) autoCreate(r *call.Request, names []string) map[string]int16 {
	if len(names) == 0 || s.node.CutOff() {
		return nil
	}
	codes := make(map[string]int16, len(names))
	command := cluster.CreateTopics{Time: s.o.Now()}
	for _, name := range names {
		command.Topics = append(command.Topics, s.node.AutoTopic(name))
	}
	ctx, cancel := r.Deadline(5000)
	defer cancel()
	results, err := s.node.CreateTopics(ctx, command, false)
	if err != nil {
		s.o.Logger.Warn("automatic creation of topics failed", slog.Int("topics", len(names)), slog.Any("error", err))
		for _, name := range names {
			codes[name] = errcode.LeaderNotAvailable
		}
		return codes
	}
	made := 0
	for i, result := range results {
		codes[names[i]] = codeOfAutoCreation(result.Code)
		if !result.Failed() {
			r.Audit(errcode.None, acl.Topic, names[i], "created automatically")
			made += len(result.Topic.Partitions)
		} else if result.Code == cluster.ErrInvalidReplicationFactor || result.Code == cluster.ErrTooManyPartitions {
			s.logRefusedTopic(names[i], result.Message)
		}
	}
	r.Mutates(made, math.MaxInt16) // Throttles the client, but never refuses a topic.
	return codes
}

// logRefusedTopic logs why a topic was not created, since a Metadata response has no field for that. Clients retry, so it logs
// once a minute.
func (s *Server) logRefusedTopic(name, reason string) {
	if s.refusedTopics.Due(time.Minute) {
		s.o.Logger.Warn("automatic creation of a topic was refused", "topic", name, "reason", reason)
	}
}

func codeOfAutoCreation(o cluster.Code) int16 {
	switch o {
	case cluster.OK, cluster.ErrTopicExists:
		return errcode.None
	case cluster.ErrInvalidReplicationFactor:
		return errcode.InvalidReplicationFactor // too few brokers for the default, as in Kafka
	case cluster.ErrNameCollision:
		return errcode.InvalidTopic
	default:
		return errcode.UnknownTopicOrPartition
	}
}
