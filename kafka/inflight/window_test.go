package inflight

import (
	"testing"
	"time"
)

const (
	request = 1000
	most    = 1000 // requests that the producer would send at once
)

// settled returns how many requests a producer has in progress after some rounds. Each round takes latency, and perRequest for each.
func settled(latency, perRequest, knownWait time.Duration) int {
	var w Window
	var open []int64
	for range 20 {
		for i, ahead := range open {
			w.Answer(request, ahead, latency+time.Duration(i+1)*perRequest, knownWait)
		}
		for open = nil; len(open) < most && !w.Full(); {
			w.Take(request)
			open = append(open, w.Bytes())
		}
	}
	return len(open)
}

func TestWindowGrowsUnlessRequestsQueue(t *testing.T) {
	const ms = time.Millisecond
	f := func(what string, latency, perRequest, knownWait time.Duration, least, most int) {
		t.Helper()
		if got := settled(latency, perRequest, knownWait); got < least || got > most {
			t.Errorf("%s: %d requests in progress, want %d to %d", what, got, least, most)
		}
	}
	f("a fast node", 5*ms, 0, 0, most, most)
	f("a clock that stands still", 0, 0, 0, most, most)
	f("a distant follower", 100*ms, 0, 50*ms, most, most)
	f("behind the requests of others", 100*ms, 0, 0, 1, 1)
	f("behind its own", 0, 2*ms, 0, 10, 11)
}
