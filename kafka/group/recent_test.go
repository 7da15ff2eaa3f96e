package group

import (
	"fmt"
	"slices"
	"testing"

	"millrace/engine/model"
)

func TestRecentRanksGroupsByTheirNewestCommit(t *testing.T) {
	const groups, wanted = 3 * scanCostMax, 100
	s := NewStore()
	name := func(i int) string { return fmt.Sprintf("g%d", i*7919%groups) } // The order of the ids is not that of the commits.
	var changes []Change
	for i := range groups {
		changes = append(changes, Change{kind: kindPutOffset, Group: name(i), Topic: model.TopicID{1}, TopicName: "t",
			Offset: Offset{Committed: int64(i + 1), Expires: -1}})
	}
	if _, err := s.Apply(AppendCommand(nil, changes)); err != nil {
		t.Fatal(err)
	}
	var want []string
	for i := range wanted {
		want = append(want, name(groups-1-i))
	}
	if got := s.Recent(wanted); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := s.Recent(2 * groups); len(got) != groups {
		t.Errorf("%d of %d groups", len(got), groups)
	}
}
