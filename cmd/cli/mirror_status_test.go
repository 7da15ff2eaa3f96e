package cli

import (
	"strings"
	"testing"

	"millrace/mirror"
)

func TestLongMirrorTopicShiftsOnlyItsRow(t *testing.T) {
	long := strings.Repeat("x", 200)
	got := mirrorTable([]mirror.TopicStatus{
		{Name: "orders", State: "following", Partitions: 3, Progress: mirror.Progress{Copied: 999, Lag: 1}},
		{Name: long, State: "stopped", Partitions: 1},
		{Name: "z", State: "promoted", Partitions: 12},
	})
	want := `TOPIC   STATE      PARTITIONS  COPIED  LAG  PROGRESS
orders  following  3           999     1    99.9%
` + long + `  stopped    1           0       -    -
z       promoted   12          -       -    -
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
