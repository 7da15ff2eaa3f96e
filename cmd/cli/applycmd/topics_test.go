package applycmd

import (
	"slices"
	"testing"

	"millrace/cmd/cli/strimzi"
)

func TestBatches(t *testing.T) {
	partitions := strimzi.Item{Type: strimzi.Partitions}
	cluster := strimzi.NewCluster()
	cluster.Set(strimzi.ID{Kind: strimzi.Topic, Name: "t"}, partitions, "400")
	changes := func(n int, kind strimzi.Kind, action strimzi.Action, items strimzi.Items) []strimzi.Change {
		c := strimzi.Change{ID: strimzi.ID{Kind: kind, Name: "t"}, Action: action, Declared: &strimzi.Declared{Items: items}}
		return slices.Repeat([]strimzi.Change{c}, n)
	}
	created := func(n int, size string) []strimzi.Change {
		return changes(n, strimzi.Topic, strimzi.Add, strimzi.Items{partitions: size})
	}
	f := func(all []strimzi.Change, want ...int) {
		t.Helper()
		var sizes []int
		for batch := range batches(all, cluster) {
			sizes = append(sizes, len(batch))
		}
		if !slices.Equal(sizes, want) {
			t.Errorf("the batches have %v changes, want %v", sizes, want)
		}
	}

	growing := changes(2, strimzi.Topic, strimzi.Alter, nil)
	growing[1].Steps = []strimzi.Step{{Action: strimzi.Alter, Item: partitions}}
	f(slices.Concat(growing, growing), 1, 1, 1, 1)
	f(nil)
	f(created(201, "1"), 100, 100, 1)
	f(slices.Concat(created(1, "5000"), created(3, "500")), 1, 2, 1)
	f(changes(21, strimzi.Topic, strimzi.Add, nil), 20, 1)
	f(slices.Concat(created(2, "1"), changes(3, strimzi.Topic, strimzi.Remove, nil)), 2, 2, 1)
	f(slices.Concat(created(2, "1"), changes(2, strimzi.User, strimzi.Add, nil), created(1, "1")), 2, 1, 1, 1)
}
