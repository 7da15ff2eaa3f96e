package kafka

import (
	"testing"
	"time"
)

func TestS65LoginTimeoutSparesAClientThatWaitsForTheBroker(t *testing.T) {
	g := &login{state: awaitsMessage, checking: true, timeout: time.AfterFunc(time.Hour, func() {})}
	g.timeout.Stop() // as if it had fired
	g.RunOnLoop(nil)
	if rearmed := g.timeout.Stop(); g.state != awaitsMessage || !g.timed || !rearmed {
		t.Errorf("state %d; the timeout runs again: %v", g.state, rearmed)
	}
}
