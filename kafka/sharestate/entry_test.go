package sharestate

import (
	"encoding/hex"
	"fmt"
	"reflect"
	"testing"

	"millrace/engine/model"
)

func TestGoldenEntry(t *testing.T) {
	id := model.ShardID{Topic: model.TopicID{1, 15: 2}, Partition: 258}
	key, e := Key("g", id), Entry{StateEpoch: 3, Fence: 5, LeaderEpoch: 4, Sequence: 100, Window: []byte{0xc8, 1}}
	const want = "010000000000000000000000000000020000010267 01060a08c801c801"
	if got := hex.EncodeToString(key) + " " + hex.EncodeToString(e.appendValue(nil)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	var parsed Entry
	if group, parsedID, _ := parseKey(key); parsed.parseValue(e.appendValue(nil)) != nil ||
		!reflect.DeepEqual(parsed, e) || group != "g" || parsedID != id {
		t.Errorf("parsed %+v of %s %v", parsed, group, parsedID)
	}
	for _, value := range [][]byte{{}, {2, 0, 0, 0, 0}, {1, 6, 10}} {
		if parsed.parseValue(value) == nil {
			t.Errorf("%x is accepted", value)
		}
	}
}

func TestMerge(t *testing.T) {
	f := func(what string, in Entry, want string) {
		t.Helper()
		e := Entry{StateEpoch: 2, Fence: 5, LeaderEpoch: 5, Sequence: 10, Window: []byte("old")}
		accepted := e.merge(&in)
		if got := fmt.Sprintf("%v %d %d %s", accepted, e.StateEpoch, e.Fence, e.Window); got != want {
			t.Errorf("%s: got %q, want %q", what, got, want)
		}
	}
	write := func(stateEpoch int64, leaderEpoch int32, sequence int64) Entry {
		return Entry{StateEpoch: stateEpoch, Fence: leaderEpoch, LeaderEpoch: leaderEpoch, Sequence: sequence, Window: []byte("new")}
	}
	f("the next write", write(2, 5, 11), "true 2 5 new")
	f("a write that was overtaken", write(2, 5, 9), "true 2 5 old")
	f("a new leader's write", write(2, 6, 1), "true 2 6 new")
	f("a deposed leader's write", write(2, 4, 99), "false 2 5 old")
	f("a write from before a reset", write(1, 9, 99), "false 2 5 old")
	f("a write after a reset", write(3, 5, 1), "true 3 5 new")
	f("a seal", Entry{StateEpoch: 2, Fence: 6}, "true 2 6 old")
	f("a late seal", Entry{StateEpoch: 2, Fence: 4}, "false 2 5 old")
	f("a seal after a reset", Entry{StateEpoch: 3, Fence: 5}, "true 3 5 ")
}
