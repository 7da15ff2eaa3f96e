package filter

import (
	"slices"
	"strings"
	"testing"
)

func TestSummaryRulesOutOnlyFiltersWithoutAMatch(t *testing.T) {
	var s Summary
	names := strings.Fields("site/dev7/temp site/dev8/cmd a a//b 0/1/2/3/4/5/6/7/8/9 site/dev7/temp")
	for _, name := range names {
		s = s.With(AppendKeys(nil, []byte(name)))
	}
	if !slices.IsSorted(s) || len(slices.Compact(slices.Clone(s))) != len(s) {
		t.Errorf("no sorted set: %v", s)
	}
	const filters = "# + +/dev7/temp +/dev7/cmd +/+/cmd +/dev9/# site/# site/dev8/temp a/# a//+ b/# dev7/# +/1/+/3/4/5/6/7/8/9"
	for _, filter := range strings.Fields(filters) {
		want := slices.ContainsFunc(names, func(name string) bool { return Match(filter, []byte(name)) })
		if got := s.MayMatch(AppendKeys(nil, filter)); got != want {
			t.Errorf("MayMatch(%s) = %v", filter, got)
		}
	}
}
