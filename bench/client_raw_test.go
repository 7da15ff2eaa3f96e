package bench

import (
	"fmt"
	"testing"
)

func TestEndOffsetsMustMatchAcknowledgements(t *testing.T) {
	f := func(moved bool, acks int, end int64, ok bool) {
		t.Helper()
		l := &rawLoad{topic: &topic{partitions: 1}, settings: Settings{Acks: acks},
			producers: []*producer{{acked: []int64{100}, repeated: []int64{20}}}}
		l.topic.moved.Store(moved)
		if err := new(runner).checkEndOffsets(l, []int64{end}); (err == nil) != ok {
			t.Errorf("moved %v, acks %d, end offset %d for 100 records: got %v, want accepted = %v", moved, acks, end, err, ok)
		}
	}
	f(false, -1, 100, true)
	f(false, -1, 110, false)
	f(false, 1, 90, false)
	f(true, -1, 120, true)
	f(true, -1, 130, false)
	f(true, -1, 90, false)
	f(true, 1, 90, true)
}

func TestAssignmentsCoverThePartitionsOfEachLeader(t *testing.T) {
	f := func(connections int, want string, leaders ...string) {
		t.Helper()
		if text := fmt.Sprint((&topic{partitions: len(leaders), leaders: leaders}).assignments(connections)); text != want {
			t.Errorf("the leaders %v over %d connections: got %s, want %s", leaders, connections, text, want)
		}
	}
	f(1, "[{[0 1 2] true}]", "a", "a", "a")
	f(2, "[{[0 2] true} {[1] true}]", "a", "a", "a")
	f(3, "[{[0] false} {[0] false} {[0] false}]", "a")
	f(2, "[{[0 2] true} {[1] true}]", "a", "b", "a")
	f(1, "[{[0] true} {[1] true}]", "a", "b")
	f(3, "[{[0] true} {[1] true} {[2] true}]", "a", "b", "b")
}
