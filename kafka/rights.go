package kafka

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
)

// right is the ACL permission that an API requires. Every row of the table must have one, or New fails.
type right struct {
	operation acl.Operation // reaches the handler as call.Request.Operation
	whole     acl.Resource  // If set, the dispatcher checks the operation on this resource for the whole request.
	text      string        // for the docs
}

// noRight is for APIs that every client needs to get started.
var noRight = right{text: "none"}

// onTransaction is checked by the handler.
var onTransaction = onEach(acl.Write, "the transactional id")

// onCluster is checked by the dispatcher.
func onCluster(op acl.Operation) right {
	return right{op, acl.Cluster, fmt.Sprint(op, " on the cluster")}
}

// onGroup is checked by the dispatcher, for the request's field Group or GroupID.
func onGroup(op acl.Operation) right { return right{op, acl.Group, fmt.Sprint(op, " on the group")} }

// onEach is checked by the handler, for each resource that it touches.
func onEach(op acl.Operation, what string) right { return right{op, 0, fmt.Sprint(op, " on ", what)} }

// onTopics is onEach for topics.
func onTopics(op acl.Operation) right { return onEach(op, "each topic") }

// and adds a further check that the handler makes. It affects only the documentation.
func (r right) and(more right) right {
	r.text += "; " + more.text
	return r
}

// answer runs the handler of a worker API, unless the client lacks the permission for the whole request.
func (a *api) answer(r *call.Request) kmsg.Response {
	r.Operation = a.needs.operation
	if resource := a.needs.whole; resource != 0 && r.Session.Restricted() {
		name := acl.ClusterName
		if resource == acl.Group {
			isGroup := func(field string) bool { return field == "Group" || field == "GroupID" }
			name = reflect.ValueOf(r.Body).Elem().FieldByNameFunc(isGroup).String()
		}
		if !r.May(resource, name) {
			code, message := r.Denial(resource)
			return refusal(r.Body, code, &message)
		}
	}
	return a.handle(r)
}

// setError sets a response's top-level error fields, and reports whether its version encodes them.
func setError(response kmsg.Response, code int16, message *string) bool {
	before, fields := response.AppendTo(nil), reflect.ValueOf(response).Elem()
	if f := fields.FieldByName("ErrorCode"); f.IsValid() {
		f.SetInt(int64(code))
	}
	if f := fields.FieldByName("ErrorMessage"); f.IsValid() {
		f.Set(reflect.ValueOf(message))
	}
	return !slices.Equal(before, response.AppendTo(nil))
}

func mapped[T, U any](list []T, f func(T) U) []U {
	out := make([]U, len(list))
	for i, v := range list {
		out[i] = f(v)
	}
	return out
}

// refusal answers a whole request with one error. If the response has no top-level code, each item gets the error.
func refusal(request kmsg.Request, code int16, message *string) kmsg.Response {
	response := request.ResponseKind()
	if setError(response, code, message) {
		return response
	}
	switch resp := response.(type) {
	case *kmsg.CreateACLsResponse:
		n := len(request.(*kmsg.CreateACLsRequest).Creations)
		resp.Results = slices.Repeat([]kmsg.CreateACLsResponseResult{{ErrorCode: code, ErrorMessage: message}}, n)
	case *kmsg.DeleteACLsResponse:
		n := len(request.(*kmsg.DeleteACLsRequest).Filters)
		resp.Results = slices.Repeat([]kmsg.DeleteACLsResponseResult{{ErrorCode: code, ErrorMessage: message}}, n)
	case *kmsg.OffsetCommitResponse:
		for _, t := range request.(*kmsg.OffsetCommitRequest).Topics {
			partitions := mapped(t.Partitions, func(p kmsg.OffsetCommitRequestTopicPartition) kmsg.OffsetCommitResponseTopicPartition {
				return kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: code}
			})
			resp.Topics = append(resp.Topics, kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: partitions})
		}
	case *kmsg.AlterReplicaLogDirsResponse:
		for _, dir := range request.(*kmsg.AlterReplicaLogDirsRequest).Dirs {
			for _, t := range dir.Topics {
				partitions := mapped(t.Partitions, func(p int32) kmsg.AlterReplicaLogDirsResponseTopicPartition {
					return kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: p, ErrorCode: code}
				})
				resp.Topics = append(resp.Topics, kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic, Partitions: partitions})
			}
		}
	case *kmsg.ElectLeadersResponse:
		for _, t := range request.(*kmsg.ElectLeadersRequest).Topics {
			partitions := mapped(t.Partitions, func(p int32) kmsg.ElectLeadersResponseTopicPartition {
				return kmsg.ElectLeadersResponseTopicPartition{Partition: p, ErrorCode: code}
			})
			resp.Topics = append(resp.Topics, kmsg.ElectLeadersResponseTopic{Topic: t.Topic, Partitions: partitions})
		}
	case *kmsg.AlterClientQuotasResponse:
		for _, e := range request.(*kmsg.AlterClientQuotasRequest).Entries {
			entity := mapped(e.Entity, func(part kmsg.AlterClientQuotasRequestEntryEntity) kmsg.AlterClientQuotasResponseEntryEntity {
				return kmsg.AlterClientQuotasResponseEntryEntity{Type: part.Type, Name: part.Name}
			})
			resp.Entries = append(resp.Entries, kmsg.AlterClientQuotasResponseEntry{ErrorCode: code, ErrorMessage: message, Entity: entity})
		}
	case *kmsg.AlterUserSCRAMCredentialsResponse:
		req := request.(*kmsg.AlterUserSCRAMCredentialsRequest)
		users := append(mapped(req.Deletions, func(d kmsg.AlterUserSCRAMCredentialsRequestDeletion) string { return d.Name }),
			mapped(req.Upsertions, func(u kmsg.AlterUserSCRAMCredentialsRequestUpsertion) string { return u.Name })...)
		for _, user := range slices.DeleteFunc(users, new(call.Seen[string]).Again) {
			result := kmsg.AlterUserSCRAMCredentialsResponseResult{User: user, ErrorCode: code, ErrorMessage: message}
			resp.Results = append(resp.Results, result)
		}
	}
	return response
}
