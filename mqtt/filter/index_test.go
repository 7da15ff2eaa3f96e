package filter

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// search collects all matches in parts, and counts the parts.
func search(x *Index[int], filter string, seeksMax, visitsMax int) (names []string, parts int) {
	for from := ""; parts == 0 || from != ""; parts++ {
		visits := 0
		from = x.Search(filter, from, seeksMax, func(name string, _ *int) bool {
			names, visits = append(names, name), visits+1
			return visits < visitsMax
		})
	}
	return names, parts
}

func TestIndexAndMatchAgree(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func(words ...string) string {
		levels := make([]string, 1+random.IntN(3)+8*(random.IntN(8)/7))
		for i := range levels {
			levels[i] = words[random.IntN(len(words))]
		}
		return strings.Join(levels, "/")
	}
	x, names := NewIndex[int](), map[string]int{}
	for i := range 3000 {
		name := text("a", "ab", "a-", "", "$s")
		if want, exists := names[name]; exists {
			if got := *x.Get(name); got != want {
				t.Fatalf("%q has %d, want %d", name, got, want)
			}
			x.Remove(name)
			delete(names, name)
		} else if name != "" {
			*x.Add(name), names[name] = i, i
		}
		filter := text("a", "ab", "", "$s", "+", "+")
		if filter == "" || random.IntN(3) == 0 {
			filter = strings.TrimPrefix(filter+"/#", "/")
		}
		want := slices.DeleteFunc(slices.Sorted(maps.Keys(names)), func(name string) bool { return !Match(filter, []byte(name)) })
		if got, _ := search(x, filter, 1+random.IntN(20), 1+random.IntN(5)); !slices.Equal(got, want) || x.Len() != len(names) {
			t.Fatalf("%q among %d names: got %q, want %q", filter, x.Len(), got, want)
		}
	}
	for name, value := x.Next(""); value != nil; name, value = x.Next(name) {
		x.Remove(name)
	}
	if x.Len() != 0 || x.postings.Len() != 0 {
		t.Errorf("%d names and %d postings are left", x.Len(), x.postings.Len())
	}
}

func TestSearchDoesNotVisitUnrelatedNames(t *testing.T) {
	x := NewIndex[int]()
	for i := range 5000 {
		x.Add(fmt.Sprintf("site/%d/dev%d/config", i, i))
		x.Add(fmt.Sprintf("site/1/dev%d/state", i))
	}
	matches := map[string]int{"site/+/dev11/config": 1, "+/+/dev11/#": 2, "+/+/+": 0, "site/+/+/alarm": 0, "sit/#": 0, "site/40/#": 1}
	for filter, want := range matches {
		if got, parts := search(x, filter, 16, 10); len(got) != want || parts > 1 {
			t.Errorf("%s found %q in %d parts of 16 seeks", filter, got, parts)
		}
	}
}
