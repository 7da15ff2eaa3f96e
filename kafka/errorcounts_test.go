package kafka

import (
	"maps"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

func TestErrorsAreFoundInEveryResponse(t *testing.T) {
	for key := range int16(kmsg.MaxKey + 1) {
		if response := kmsg.ResponseForKey(key); response != nil && findErrorFields(reflect.TypeOf(response)) == nil {
			t.Errorf("%T has no error code", response)
		}
	}

	const notLeader = errcode.NotLeaderOrFollower
	response := &kmsg.OffsetFetchResponse{Groups: []kmsg.OffsetFetchResponseGroup{{ErrorCode: notLeader}, {ErrorCode: 30_000}, {
		Topics: []kmsg.OffsetFetchResponseGroupTopic{{Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{{}, {ErrorCode: notLeader}}}},
	}}}
	var counts ErrorCounts
	findErrorFields(reflect.TypeOf(response)).count(reflect.ValueOf(response), responseErrors{counts: &counts})
	got := map[string]int64{}
	for code, n := range counts.All {
		got[errcode.Name(code)] = n
	}
	if !maps.Equal(got, map[string]int64{"NOT_LEADER_OR_FOLLOWER": 2, "UNKNOWN_SERVER_ERROR": 1}) {
		t.Error(got)
	}
}

func TestFirstErrorNamesItsTopic(t *testing.T) {
	const denied = errcode.TopicAuthorizationFailed
	f := func(response kmsg.Response, want string) {
		t.Helper()
		var e exchange
		counts := responseErrors{new(ErrorCounts), &e, cluster.NewMachine().Image()}
		findErrorFields(reflect.TypeOf(response)).count(reflect.ValueOf(response), counts)
		if e.code != denied || e.codeTopic != want {
			t.Errorf("%T: got %s for %q, want %q", response, errcode.Name(e.code), e.codeTopic, want)
		}
	}
	type partitions = []kmsg.OffsetCommitResponseTopicPartition
	f(&kmsg.OffsetCommitResponse{Topics: []kmsg.OffsetCommitResponseTopic{
		{Topic: "fine", Partitions: partitions{{}}},
		{Topic: "first", Partitions: partitions{{}, {ErrorCode: denied}}},
		{Topic: "second", Partitions: partitions{{ErrorCode: errcode.CorruptMessage}}},
	}}, "first")

	long := strings.Repeat("x", 30_000)
	f(&kmsg.DeleteTopicsResponse{Topics: []kmsg.DeleteTopicsResponseTopic{{Topic: &long, ErrorCode: denied}}}, long[:refusedNameBytesMax])
	f(&kmsg.DeleteTopicsResponse{Topics: []kmsg.DeleteTopicsResponseTopic{{ErrorCode: denied}}}, "")
	f(&kmsg.OffsetDeleteResponse{ErrorCode: denied, Topics: []kmsg.OffsetDeleteResponseTopic{{Topic: "fine"}}}, "")
}
