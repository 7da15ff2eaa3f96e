package replication

import (
	"testing"

	"millrace/engine/model"
)

func TestMovesOfOneRateShareIt(t *testing.T) {
	toThree, toFour, faster := copying{1, 3, 100}, copying{1, 4, 100}, copying{1, 3, 900}
	m := moveThrottles{byTopic: map[model.TopicID]map[copying]bool{
		{1}: {toThree: true, toFour: true, faster: true},
		{2}: {toThree: true, {2, 3, 100}: true},
	}}
	f := func(c copying, sent, received int64) [2]*throttle {
		t.Helper()
		got := (*m.led.Load())[c]
		if got[0].rate.Load() != sent || got[1].rate.Load() != received {
			t.Errorf("%+v: rates %d and %d, want %d and %d", c, got[0].rate.Load(), got[1].rate.Load(), sent, received)
		}
		return got
	}
	m.divide(1)
	before := f(toThree, 100, 50)
	f(faster, 900, 900)
	if f(toFour, 100, 100)[0] != before[0] {
		t.Error("the leader has its rate once for each follower")
	}

	delete(m.byTopic, model.TopicID{2})
	m.divide(1)
	if f(toThree, 100, 100) != before {
		t.Error("the end of another move has cleared the debt")
	}
}
