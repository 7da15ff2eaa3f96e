package diskio

import "testing"

func TestTrafficIsReadFromTheSectorCounts(t *testing.T) {
	got, ok := parseTraffic("    9126     3011   800  4705    51262    20477  3000    61530        2    21944    70318\n")
	if want := (Traffic{800 * 512, 3000 * 512}); !ok || got != want {
		t.Errorf("got %+v %t, want %+v", got, ok, want)
	}
	if _, ok := parseTraffic("1 2 3 4\n"); ok {
		t.Error("a line without the written sectors was accepted")
	}
}
