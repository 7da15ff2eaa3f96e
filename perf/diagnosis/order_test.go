package diagnosis

import (
	"slices"
	"testing"
)

func TestFindingsAreOrderedByKeysAndNotByText(t *testing.T) {
	want := []Finding{
		{Text: "e", priority: 1},
		{Text: "d", severity: 1e12},
		{Text: "c", Nodes: []int32{2}, key: key{topic: "a"}},
		{Text: "b", Nodes: []int32{2}, key: key{topic: "b"}},
		{Text: "a", Nodes: []int32{10}},
	}
	got := slices.Clone(want)
	slices.Reverse(got)
	sortFindings(got)
	if !slices.EqualFunc(got, want, func(x, y Finding) bool { return x.Text == y.Text }) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestClientsThatReadAlikeAreToldApart(t *testing.T) {
	check(t, "round_trips tiny_batches", "", func(n []Node) {
		tiny := []Flow{{Topic: "orders", Batches: 900, Records: 900, ProducedBytes: 9e4}}
		n[0].Clients = []Client{
			{User: `b"`, ID: "a", Flows: tiny, Calls: []Call{{API: "Produce", Requests: 900, Prompt: 900}}},
			{ID: `a" of user b`, Flows: tiny},
		}
	})
}
