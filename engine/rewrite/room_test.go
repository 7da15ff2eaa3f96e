package rewrite

import "testing"

func TestOnlyAJobThatFreesSpaceBorrowsTheReserve(t *testing.T) {
	const reserve = 1600
	f := func(free, wantKeeping, wantFreeing int64) {
		t.Helper()
		keeping, freeing := Room(free, reserve, false), Room(free, reserve, true)
		if keeping != wantKeeping || freeing != wantFreeing {
			t.Errorf("of %d free bytes jobs get %d, and %d if they free space; want %d and %d", free, keeping, freeing, wantKeeping, wantFreeing)
		}
	}
	f(10_000, 8400, 9600)
	f(reserve, 0, 1200)
	f(reserve/2, -800, 400)
	f(100, -1500, 50)
	f(0, -reserve, 0)

	for free := range int64(3 * reserve) {
		keeping, freeing := Room(free, reserve, false), Room(free, reserve, true)
		if free-keeping < reserve || free-freeing < min(free/2, reserve/4) || freeing < Room(max(free-1, 0), reserve, true) {
			t.Fatalf("of %d free bytes jobs get %d, and %d if they free space", free, keeping, freeing)
		}
	}
}
