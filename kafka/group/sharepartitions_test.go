package group

import (
	"bytes"
	"testing"

	"millrace/engine/model"
)

func TestStateEpochsAreNeverUsedAgain(t *testing.T) {
	s, topic, told := NewStore(), model.TopicID{1}, 0
	s.OnShareChange(func() { told++ })
	put := func(start int64, altered bool) Change {
		return Change{kind: kindPutShare, Group: "g", Topic: topic, Partition: 2,
			Share: SharePartition{Start: start, Since: 9, Altered: altered}}
	}
	f := func(c Change, want SharePartition, wantTold int) {
		t.Helper()
		told = 0
		if result, err := s.Apply(AppendCommand(nil, []Change{c})); err != nil || len(result) > 0 {
			t.Fatal(result, err)
		}
		if got, _ := s.SharePartition("g", topic, 2); got != want || told != wantTold {
			t.Fatalf("%+v, told %d times; want %+v, %d", got, told, want, wantTold)
		}
		snapshot, _ := s.Snapshot(nil)
		s.stateEpoch = 0
		if err := s.Restore(snapshot); err != nil || told != wantTold+1 {
			t.Fatalf("restore: %v, told %d times", err, told)
		}
		if again, _ := s.Snapshot(nil); !bytes.Equal(again, snapshot) {
			t.Fatalf("restored as %x, want %x", again, snapshot)
		}
	}
	f(put(-1, false), SharePartition{1, -1, 9, false}, 0)
	f(put(5, false), SharePartition{1, -1, 9, false}, 0)
	f(put(7, true), SharePartition{2, 7, 9, true}, 1)
	id := model.ShardID{Topic: topic, Partition: 2}
	f(ShareCheckpoint("g", id, 1, 20), SharePartition{2, 7, 9, true}, 0)
	f(ShareCheckpoint("deleted", id, 2, 20), SharePartition{2, 7, 9, true}, 0)
	f(ShareCheckpoint("g", id, 2, 20), SharePartition{2, 20, 9, false}, 0)
	for i, remove := range []byte{kindDeleteShares, kindDeleteGroup, kindDeleteTopic} {
		f(Change{kind: remove, Group: "g", Topic: topic}, SharePartition{}, 1)
		f(put(3, false), SharePartition{int64(3 + i), 3, 9, false}, 0)
	}
}
