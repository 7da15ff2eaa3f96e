package node

import (
	"fmt"
	"testing"
)

func TestFloodNamesTheClientThatAddsMost(t *testing.T) {
	var f Flood
	var reports []string
	note := func(by FloodClient) {
		if report, due := f.Note(by, 1, 0, "producer", "x"); due {
			reports = append(reports, report.Value.String())
		}
	}
	for i := range 600 {
		if i%4 == 0 {
			note(FloodClient{fmt.Sprint("producer-", i), "app", "10.0.0.1"})
		} else {
			note(FloodClient{"bystander", "app", fmt.Sprint("10.0.1.", i)})
		}
	}
	const want = "[[client_id=producer-396 user=app remote=10.0.0.1 new_by_this_client=100 new_by_all=397 refused=0 " +
		"remedy=make this client reuse its producer, or raise x and restart the broker]]"
	if got := fmt.Sprint(reports); got != want {
		t.Errorf("got %s", got)
	}
}

func TestD24ClientThatIsOnlyRefusedIsNotBlamed(t *testing.T) {
	f := func(entries, refused int) {
		t.Helper()
		report, due := new(Flood).Note(FloodClient{"bystander", "app", "10.0.0.1"}, entries, refused, "producer", "x")
		want := fmt.Sprintf("[cause=the stored state fills the budget; no client has added much to it lately new_by_all=%d refused=%d "+
			"remedy=wait until some are idle, or raise x and restart the broker]", entries-refused, refused)
		if got := report.Value.String(); !due || got != want {
			t.Errorf("%d entries, %d refused: got %s", entries, refused, got)
		}
	}
	f(1, 1)
	f(1000, 995) // It retries.
}
