package kafka

import (
	"maps"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/errcode"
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
