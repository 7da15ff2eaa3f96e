package filter

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestTreeAndMatchAgree(t *testing.T) {
	filters := strings.Fields("a a/b a/+ a/# +/b +/+ + # /# $s/# a/+/# a/")
	var tree Tree[string]
	for _, filter := range filters {
		tree.Add(filter, filter)
	}
	for name, want := range map[string]string{
		"a": "a a/# + #", "a/b": "a/b a/+ a/+/# a/# +/b +/+ #", "a/": "a/ a/+ a/+/# a/# +/+ #",
		"/b": "/# +/b +/+ #", "$s/b": "$s/#", "ab": "+ #", "a/b/c": "a/+/# a/# #",
	} {
		got := tree.AppendMatches(nil, []byte(name))
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, want %s", name, got, want)
		}
		for _, filter := range filters {
			if m := Match(filter, []byte(name)); m != slices.Contains(got, filter) || m && !strings.HasPrefix(name, Prefix(filter)) {
				t.Errorf("Match(%s, %s) = %v", filter, name, m)
			}
		}
	}
	for _, filter := range filters {
		tree.Remove(filter, filter)
	}
	if len(tree.exact)+len(tree.edges) > 0 || tree.root.plus != nil || tree.root.hash != nil {
		t.Errorf("left over: %+v", tree)
	}
}

func TestManyValuesOfOneFilterAreRemovedWithoutASearch(t *testing.T) {
	for _, filter := range []string{"a", "a/#"} {
		var tree Tree[int]
		left := rand.New(rand.NewPCG(1, 1)).Perm(3 * searchedMax)
		for value := range left {
			tree.Add(filter, value)
		}
		for ; len(left) > 0; left = left[1:] {
			got := slices.Sorted(slices.Values(tree.AppendMatches(nil, []byte("a"))))
			if !slices.Equal(got, slices.Sorted(slices.Values(left))) || len(tree.places) != max(len(left)-searchedMax, 0) {
				t.Fatalf("%s has %d values and %d places, want %d values", filter, len(got), len(tree.places), len(left))
			}
			tree.Remove(filter, left[0])
		}
	}
}
