package compare

import (
	"strings"
	"testing"

	"millrace/bench"
)

func TestUnlikeSidesAreNamed(t *testing.T) {
	f := func(replicas int, note, durability string) {
		t.Helper()
		r := &Report{Brokers: []Broker{{Name: "a"}, {Name: "b"}}}
		for side, n := range []int{3, replicas} {
			result := &bench.Result{Brokers: 3, Replicas: n, Parts: []*bench.Figures{{Durability: "written"}}}
			r.Starts = append(r.Starts, Start{Side: side, Results: []*bench.Result{result}})
		}
		if !strings.Contains(strings.Join(r.notes(), "\n"), note) || !strings.Contains(r.Durability()[0], durability) {
			t.Errorf("%q, %q", r.notes(), r.Durability())
		}
	}
	f(3, "each side has 3 brokers, 3 replicas", "on both sides")
	f(1, "but b has 3 brokers, 1 replica ", "the sides differ")
}
