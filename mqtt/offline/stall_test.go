package offline

import (
	"testing"

	"millrace/engine/model"
	"millrace/mqtt/stored"
)

func TestStallAsksForCopiesAtDoublingIntervals(t *testing.T) {
	f := func(offsets []int64, want string) {
		t.Helper()
		var s Stall
		got := ""
		for _, offset := range offsets {
			save := s.Observe(stored.At(model.ShardID{Topic: model.TopicID{1}}, offset))
			if save != s.TakeDue() || s.TakeDue() {
				t.Errorf("at %q, a save that asks for copies is not due exactly once", got)
			}
			got += map[bool]string{false: ".", true: "x"}[save]
		}
		if got != want {
			t.Errorf("%d: got %s, want %s", offsets, got, want)
		}
	}
	f([]int64{0, 1, 2, 3}, "....")
	f([]int64{5, 5, 5, 5, 5, 5, 5, 5, 5}, ".xx.x...x")
	f([]int64{5, 5, 5, 5, 6, 6}, ".xx..x")
}
