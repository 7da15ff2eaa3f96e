package admin

import "testing"

func TestSearchIgnoresCaseOnRequest(t *testing.T) {
	f := func(text, in string, wantExact, wantFolded bool) {
		t.Helper()
		exact, folded := newSearch(text, false).in([]byte(in)), newSearch(text, true).in([]byte(in))
		if exact != wantExact || folded != wantFolded {
			t.Errorf("%q in %q: found %v, and ignoring case %v; want %v and %v", text, in, exact, folded, wantExact, wantFolded)
		}
	}
	f("Oslo", "to Oslo", true, true)
	f("oSLO", "to Oslo", false, true)
	f("zoë", "\xc3ZOË\xff", false, true)
	f("οδος", "ΟΔΟΣ", false, true)
	f("\xff", "\xfe", false, false)
	f("[", "{", false, false)
}

func TestRunOfAnOlderReleaseIsRefusedIfItIgnoredAFilter(t *testing.T) {
	f := func(q browseQuery, body string, wantRefused bool) {
		t.Helper()
		if err := q.parseRun([]byte(body), &run{}); (err != nil) != wantRefused {
			t.Errorf("%+v, answered by %s: got %v, want a refusal: %v", q, body, err, wantRefused)
		}
	}
	f(browseQuery{Search: "a"}, `{}`, false)
	f(browseQuery{Search: "a", IgnoreCase: true}, `{}`, true)
	f(browseQuery{Tombstones: true}, `{}`, true)
	f(browseQuery{Tombstones: true}, `{"KnowsFilters":true}`, false)
}
