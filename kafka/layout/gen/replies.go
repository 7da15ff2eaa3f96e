package main

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// An element of a request's array is normally answered by an element of the response's array of the same name.
// otherReplies lists the exceptions, by struct and field; nil means that nothing answers an element.
var otherReplies = map[string]any{
	"FindCoordinatorRequest.CoordinatorKeys":      kmsg.FindCoordinatorResponseCoordinator{},
	"CreateTopicsRequestTopic.Configs":            nil, // see configReplies
	"CreateACLsRequest.Creations":                 kmsg.CreateACLsResponseResult{},
	"DeleteACLsRequest.Filters":                   kmsg.DeleteACLsResponseResult{},
	"DescribeUserSCRAMCredentialsRequest.Users":   kmsg.DescribeUserSCRAMCredentialsResponseResult{},
	"AlterUserSCRAMCredentialsRequest.Deletions":  kmsg.AlterUserSCRAMCredentialsResponseResult{},
	"AlterUserSCRAMCredentialsRequest.Upsertions": kmsg.AlterUserSCRAMCredentialsResponseResult{},
	"DeleteTopicsRequest.TopicNames":              kmsg.DeleteTopicsResponseTopic{},
	"AlterReplicaLogDirsRequestDir.Topics":        kmsg.AlterReplicaLogDirsResponseTopic{},
	"DescribeLogDirsRequest.Topics":               kmsg.DescribeLogDirsResponseDirTopic{},
	"ListPartitionReassignmentsRequest.Topics":    nil, // only reassignments in progress are listed
}

// configReplies lists the arrays whose elements are also answered with all their configs, about configsShown each.
var configReplies = map[string]any{
	"CreateTopicsRequest.Topics":       kmsg.CreateTopicsResponseTopicConfig{},
	"DescribeConfigsRequest.Resources": kmsg.DescribeConfigsResponseResourceConfig{},
}

const configsShown = 40

// replyTo returns the response struct that corresponds to each element of a field of request, or nil. response is the struct
// that corresponds to request itself, and may be nil.
func replyTo(request, response reflect.Type, field string) reflect.Type {
	if reply, ok := otherReplies[request.Name()+"."+field]; ok {
		return reflect.TypeOf(reply)
	}
	if response == nil {
		return nil
	}
	if f, ok := response.FieldByName(field); ok && f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct {
		return f.Type.Elem()
	}
	return nil
}
