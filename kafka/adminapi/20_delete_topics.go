package adminapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// DeleteTopics (20), versions 0 to 6: v5 error messages (KIP-599), v6 topics by id (KIP-516).

// namedTopic identifies a topic in a DeleteTopics request. A valid one has either a name or an ID.
type namedTopic struct {
	name *string
	id   model.TopicID
}

// DeleteTopics answers each topic once.
func (s *Service) DeleteTopics(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DeleteTopicsRequest)
	resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
	asked := make([]namedTopic, 0, len(req.TopicNames)+len(req.Topics))
	if r.Version < 6 {
		for i := range req.TopicNames {
			asked = append(asked, namedTopic{name: &req.TopicNames[i]})
		}
	} else {
		for i := range req.Topics {
			asked = append(asked, namedTopic{req.Topics[i].Topic, req.Topics[i].TopicID})
		}
	}
	image := s.node.Image()
	resp.Topics = make([]kmsg.DeleteTopicsResponseTopic, 0, len(asked))
	var command cluster.DeleteTopics
	var at []int
	judged := judgeDeletions(r, image, asked)
	for _, topic := range judged {
		if topic.code != errcode.TopicAuthorizationFailed && !s.node.Config.DeleteTopics {
			topic.refuse(errcode.TopicDeletionDisabled, "topic deletion is disabled")
			if r.Version < 3 {
				topic.code = errcode.InvalidRequest
			}
		}
		if topic.code == errcode.None && !r.Mutates(len(topic.found.Partitions), 5) {
			topic.refuse(errcode.ThrottlingQuotaExceeded, overMutations)
		}
		if topic.code == errcode.None {
			command.IDs = append(command.IDs, topic.found.ID)
			at = append(at, len(resp.Topics))
		}
		resp.Topics = append(resp.Topics, topic.answer())
	}
	if len(at) == 0 {
		return resp
	}
	ctx, cancel := r.Deadline(req.TimeoutMillis)
	defer cancel()
	outcomes, err := s.node.Controller.DeleteTopics(ctx, command)
	for i, index := range at {
		out := &resp.Topics[index]
		switch {
		case err != nil:
			out.ErrorCode, out.ErrorMessage = failure(err)
		case outcomes[i].Failed():
			out.ErrorCode, out.ErrorMessage = errcode.OfOutcome(outcomes[i].Code), call.TextOrNull(outcomes[i].Message)
			// Another deletion came first. A client that gave a name expects the error for names.
			if judged[index].asked.name != nil && out.ErrorCode == errcode.UnknownTopicID {
				out.ErrorCode = errcode.UnknownTopicOrPartition
			}
		}
	}
	return resp
}

// deletion is the result for one topic of the request.
type deletion struct {
	asked   namedTopic
	found   *cluster.Topic
	code    int16
	message string
}

func (d *deletion) refuse(code int16, message string) { d.code, d.message = code, message }

// authorize makes a forbidden topic look the same whether it exists or not, unless the client may describe it.
func (d *deletion) authorize(r *call.Request) {
	name := d.asked.name
	if d.code == errcode.UnknownTopicOrPartition && r.Session.Rights().Allows(acl.Describe, acl.Topic, *name) {
		return
	}
	if d.found != nil {
		name = &d.found.Name
	}
	if name != nil && !r.May(acl.Topic, *name) {
		d.found = nil
		d.refuse(r.Denial(acl.Topic))
	}
}

func (d *deletion) answer() kmsg.DeleteTopicsResponseTopic {
	out := kmsg.NewDeleteTopicsResponseTopic()
	out.Topic, out.TopicID = d.asked.name, d.asked.id
	if d.found != nil {
		out.TopicID = d.found.ID
		if out.Topic == nil && d.code == errcode.None {
			out.Topic = &d.found.Name
		}
	}
	out.ErrorCode, out.ErrorMessage = d.code, call.TextOrNull(d.message)
	return out
}

// judgeDeletions looks up the topics and validates the request. A topic that is listed twice, by name or by ID, is answered
// once and not deleted.
func judgeDeletions(r *call.Request, image *cluster.Image, asked []namedTopic) []deletion {
	list := make([]deletion, 0, len(asked))
	byName, byID := map[string]int{}, map[model.TopicID]int{}
	for _, a := range asked {
		d := deletion{asked: a}
		switch {
		case a.name != nil && !a.id.IsZero():
			d.refuse(errcode.InvalidRequest, "both a topic name and a topic id are given")
		case a.name == nil && a.id.IsZero():
			d.refuse(errcode.InvalidRequest, "neither a topic name nor a topic id is given")
		case a.name != nil:
			if first, twice := byName[*a.name]; twice {
				list[first].refuse(errcode.InvalidRequest, "topic name appears in the request more than once")
				continue
			}
			byName[*a.name] = len(list)
			d.found = image.TopicByName([]byte(*a.name))
			if d.found == nil {
				d.refuse(errcode.UnknownTopicOrPartition, "there is no topic of that name")
			}
		default:
			if first, twice := byID[a.id]; twice {
				list[first].refuse(errcode.InvalidRequest, "topic id appears in the request more than once")
				continue
			}
			byID[a.id] = len(list)
			d.found = image.TopicByID(a.id)
			if d.found == nil {
				d.refuse(errcode.UnknownTopicID, "there is no topic with that id")
			}
		}
		d.authorize(r)
		list = append(list, d)
	}
	refuseNamedBothWays(list)
	return list
}

// refuseNamedBothWays refuses topics that one entry lists by name and another by ID.
func refuseNamedBothWays(list []deletion) {
	first := map[*cluster.Topic]int{}
	for i := range list {
		d := &list[i]
		if d.found == nil {
			continue
		}
		if other, twice := first[d.found]; twice {
			const message = "the request lists the same topic both by name and by id"
			d.refuse(errcode.InvalidRequest, message)
			list[other].refuse(errcode.InvalidRequest, message)
			continue
		}
		first[d.found] = i
	}
}
