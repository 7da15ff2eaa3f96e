package fair

import (
	"strconv"
	"testing"
)

func TestOneUserCannotTakeAll(t *testing.T) {
	p := Pool{Max: 100}
	if !p.Take("greedy", 100) || p.Take("greedy", 1) {
		t.Error("a single user does not get exactly the maximum")
	}
	for i := range 10 {
		if user := strconv.Itoa(i); !p.Take(user, 10) || p.Take(user, 1) {
			t.Errorf("user %d does not get exactly a tenth", i)
		}
	}
	if p.Take("late", 1) || p.Total() != 200 {
		t.Errorf("%d entries, and more fit", p.Total())
	}
	p.Add("greedy", -100)
	if !p.Take("greedy", 10) || p.Take("greedy", 1) {
		t.Error("what was given back is not forgotten")
	}
}
