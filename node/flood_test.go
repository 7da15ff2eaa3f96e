package node

import (
	"fmt"
	"testing"
)

func TestFloodNamesTheClientThatAddsMost(t *testing.T) {
	var f Flood
	var reports []string
	note := func(by FloodClient) {
		if report, due := f.Note(by, 1, 0); due {
			reports = append(reports, report.Value.String())
		}
	}
	for i := range 200 {
		if i%4 == 0 {
			note(FloodClient{fmt.Sprint("producer-", i), "app", "10.0.0.1"})
		} else {
			note(FloodClient{"bystander", "app", fmt.Sprint("10.0.1.", i)})
		}
	}
	const want = "[[client_id=producer-96 user=app remote=10.0.0.1 new_by_this_client=25 new_by_all=100 refused=0]]"
	if got := fmt.Sprint(reports); got != want {
		t.Errorf("got %s", got)
	}
}
