package filter

import (
	"strings"
	"testing"
)

func TestOverlapAndCoversAgreeWithMatch(t *testing.T) {
	names := []string{"a", "b", "c", "$a"}
	for i := 0; strings.Count(names[i], "/") < 3; i++ {
		names = append(names, names[i]+"/a", names[i]+"/b", names[i]+"/")
	}
	filters := strings.Fields("# + a b a/ a/# a/+ a/b +/b +/+ a/+/# a/b/# +/a/b $a $a/# $a/+")
	for _, a := range filters {
		for _, b := range filters {
			overlap, covers := false, true
			for _, name := range names {
				if Match(b, []byte(name)) {
					overlap, covers = overlap || Match(a, []byte(name)), covers && Match(a, []byte(name))
				}
			}
			if Overlap(a, b) != overlap || Covers(a, b) != covers {
				t.Errorf("%s and %s: want overlap %t, covers %t", a, b, overlap, covers)
			}
		}
	}
}
