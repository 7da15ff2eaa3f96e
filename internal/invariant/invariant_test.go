package invariant

import "testing"

func TestOnlyATaggedBuildPanics(t *testing.T) {
	Check(true, "holds")

	var want any
	if Enabled {
		want = "broken invariant: offset 7"
	}
	defer func() {
		if got := recover(); got != want {
			t.Errorf("a broken invariant panics with %v, want %v", got, want)
		}
	}()
	Check(false, "offset %d", 7)
}
