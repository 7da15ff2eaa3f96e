package admin

import "testing"

func TestRunOfAnOlderReleaseIsRefusedIfItIgnoredAFilter(t *testing.T) {
	f := func(q browseQuery, body string, wantRefused bool) {
		t.Helper()
		if err := q.parseRun([]byte(body), &run{}); (err != nil) != wantRefused {
			t.Errorf("%+v, answered by %s: got %v, want a refusal: %v", q, body, err, wantRefused)
		}
	}
	f(browseQuery{Search: "a"}, `{}`, false)
	f(browseQuery{Where: ".a == 1"}, `{"KnowsFilters":true}`, true)
	f(browseQuery{Late: true}, `{"KnowsCommitted":true}`, true)
	f(browseQuery{Export: true}, `{"KnowsFilters":true}`, true)
	f(browseQuery{Where: ".a == 1", Export: true}, `{"ComparesAndExports":true}`, false)
}
