package wire

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestSessionNamesOnlyWhatHasChanged(t *testing.T) {
	var s Session
	f := func(offsets []int64, wantID, wantEpoch int32, wantPartitions []int32, granted int32) {
		t.Helper()
		var from []Position
		for partition, offset := range offsets {
			from = append(from, Position{int32(partition), offset})
		}
		request := kmsg.FetchRequest{Version: versionFetch}
		if err := request.ReadFrom(checkHeader(t, s.AppendFetch(nil, 5, "topic", from, FetchLimits{}), keyFetch, versionFetch, 5)); err != nil {
			t.Fatal(err)
		}

		var named []int32
		for _, topic := range request.Topics {
			for _, p := range topic.Partitions {
				named = append(named, p.Partition)
			}
		}
		if request.SessionID != wantID || request.SessionEpoch != wantEpoch || !slices.Equal(named, wantPartitions) {
			t.Errorf("session %d, epoch %d, partitions %v", request.SessionID, request.SessionEpoch, named)
		}

		response := kmsg.FetchResponse{Version: versionFetch, SessionID: granted}
		s.Answered(response.AppendTo(make([]byte, 4)))
	}
	f([]int64{0, 0}, 0, 0, []int32{0, 1}, 0)
	f([]int64{0, 0}, 0, 0, []int32{0, 1}, 77)
	f([]int64{0, 9}, 77, 1, []int32{1}, 77)
	f([]int64{0, 9}, 77, 2, nil, 77)
	f([]int64{4, 9, 0}, 77, 3, []int32{0, 2}, 0)
	f([]int64{4, 9, 0}, 0, 0, []int32{0, 1, 2}, 78)
}
