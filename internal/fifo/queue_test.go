package fifo

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestQueueAgreesWithASlice(t *testing.T) {
	var q Queue[int]
	var want []int
	random := rand.New(rand.NewPCG(1, 2))
	for step := range 10_000 {
		switch i := random.IntN(len(want) + 1); random.IntN(8) {
		case 0:
			q.Drop(i)
			want = want[i:]
		case 1:
			q.Truncate(i)
			q.Trim(4)
			want = want[:i]
		case 2:
			if i < len(want) {
				if got := q.Take(i); got != want[i] {
					t.Fatalf("step %d: took %d, want %d", step, got, want[i])
				}
				want = slices.Delete(want, i, i+1)
			}
		case 3:
			q.Extend(func(items []int) []int { return append(items, step) })
			want = append(want, step)
		default:
			q.Push(step, -step)
			want = append(want, step, -step)
		}
		if !slices.Equal(q.All(), want) || q.Len() != len(want) {
			t.Fatalf("step %d: got %v, want %v", step, q.All(), want)
		}
	}
	if n := testing.AllocsPerRun(1000, func() { q.Push(1); q.Take(0) }); n > 0 {
		t.Errorf("%v allocations in the steady state", n)
	}
}
