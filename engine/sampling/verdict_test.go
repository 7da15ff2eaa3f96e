package sampling

import "testing"

func TestEachOverrunDoublesTheEstimateUpToTheWholeSize(t *testing.T) {
	var v Verdict
	v.Expect(200)
	for _, want := range []int64{2000, 4000, 8000, 10_000, 10_000} {
		if got := v.NeededBytes(10_000); got != want || !v.Shrinks() {
			t.Fatalf("it needs %d bytes, want %d; shrinks: %t", got, want, v.Shrinks())
		}
		v.Overran()
	}

	v.Expect(1)
	if got := v.NeededBytes(10_000); got != 10 {
		t.Errorf("after a new sample it needs %d bytes", got)
	}
	for range 100 {
		v.Overran()
	}
	if got := v.NeededBytes(10_000); got != 10_000 {
		t.Errorf("after many overruns it needs %d bytes", got)
	}
}

func TestRefusalEndsWhenTheSegmentDoubles(t *testing.T) {
	var v Verdict
	if v.Expect(0); v.Shrinks() || v.Refused(100) {
		t.Fatal("there is a verdict without a sample")
	}
	v.Expect(500)
	v.Refuse(100)
	if v.Shrinks() || !v.Refused(199) {
		t.Error("the refusal does not hold")
	}
	if v.Refused(200) {
		t.Error("the refusal holds for too long")
	}
}

func TestLessThanATenthIsNoShrinking(t *testing.T) {
	for after, want := range map[int64]int64{0: 1, 500: 501, 900: 901, 901: 0, 2000: 0} {
		if got := Permille(after, 1000); got != want {
			t.Errorf("%d of 1000 bytes give %d, want %d", after, got, want)
		}
	}
}
