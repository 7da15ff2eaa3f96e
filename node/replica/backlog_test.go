package replica

import (
	"testing"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

const (
	loadStep = 10 * time.Millisecond
	// The speeds are in records per second.
	slow, flood, fast = 2000, 20_000, 1_000_000
)

// loadWorld has one producer that never waits, and followers of limited speeds.
type loadWorld struct {
	*stallWorld
	log      *plainLog
	smallest int // the size of the ISR, at its least in the last load
}

type speeds = map[int32]int64

func newLoadWorld(t *testing.T, minISR int, replicas ...int32) *loadWorld {
	w := &loadWorld{stallWorld: newStallWorld(t, minISR, replicas...)}
	w.log = w.leader.log.(*plainLog)
	w.load(time.Second, 0, speeds{2: fast, 3: fast})
	return w
}

// load offers so many records per second for a while. The followers that are not named hang.
func (w *loadWorld) load(span time.Duration, offered int64, followers speeds) {
	const steps = int64(time.Second / loadStep)
	w.smallest = len(w.partition().ISR)
	for range span / loadStep {
		w.clock += loadStep
		w.log.end += offered / steps

		for _, f := range w.leader.Followers() {
			if speed, pulls := followers[f.NodeID]; pulls {
				w.pulls++
				next := min(max(f.LogEnd, 0)+speed/steps, w.log.end)
				w.leader.Pull(w.image(), w.node(f.NodeID).session, Pull{Number: w.pulls, Next: next}, w.clock)
			}
		}
		if change := w.leader.Review(w.image(), w.clock); change != nil {
			w.commit(cluster.AlterISR{Changes: []cluster.ISRChange{*change}})
			if w.partition().Leader != 1 {
				return
			}
			w.leader.Update(w.image(), w.clock)
		}
		w.smallest = min(w.smallest, len(w.partition().ISR))
	}
}

func TestScriptedFollowersThatAreOutrunStayOnlyIfTheyAreNeeded(t *testing.T) {
	f := func(minISR int, followers speeds, wantISR string, wantSpeed int64) {
		t.Helper()
		w := newLoadWorld(t, minISR, 1, 2, 3)
		w.load(2*time.Minute, flood, followers)
		before := w.log.high
		w.load(time.Minute, flood, followers)
		w.want("under load", wantISR)
		if speed := (w.log.high - before) / 60; speed != wantSpeed {
			t.Errorf("with %v consumers get %d records a second, want %d", followers, speed, wantSpeed)
		}
	}
	f(2, speeds{2: slow, 3: slow}, "1 [1 2]", slow)
	f(2, speeds{2: slow, 3: 2 * slow}, "1 [1 3]", 2*slow)
	f(2, speeds{3: slow}, "1 [1 3]", slow)
	f(3, speeds{2: slow, 3: fast}, "1 [1 2 3]", slow)
	f(2, speeds{2: slow, 3: fast}, "1 [1 3]", flood)
	f(2, nil, "1 [1]", 0)
	f(1, speeds{2: slow, 3: slow}, "1 [1]", flood)
}

func TestScriptedBurstOfAnySizeLeavesTheMinimumInSync(t *testing.T) {
	w := newLoadWorld(t, 2, 1, 2, 3)
	w.log.end += 200 * slow
	w.load(3*time.Minute, 0, speeds{2: slow, 3: slow})
	if w.smallest != 2 || w.log.high < 179*slow {
		t.Errorf("the ISR fell to %d, and the high watermark is at %d", w.smallest, w.log.high)
	}
}

func TestScriptedNeededFollowerThatHangsLeavesAndReturnsUnderTheSameLoad(t *testing.T) {
	w := newLoadWorld(t, 2, 1, 2, 3)
	w.load(time.Minute, flood, speeds{2: slow, 3: slow})
	w.load(31*time.Second, flood, nil)
	w.want("after replica.lag.time.max.ms", "1 [1]")

	stood := w.log.high
	w.load(time.Minute, flood, speeds{2: slow, 3: slow})
	w.want("once the followers copy again", "1 [1 2]")
	if w.log.high < stood+59*slow {
		t.Errorf("the high watermark went from %d to %d", stood, w.log.high)
	}
}

func TestScriptedWaitingForItsTurnIsAnAdvanceUnlessTheFollowerAsksAgain(t *testing.T) {
	w := newLoadWorld(t, 2, 1, 2)
	follower := w.leader.Follower(2)
	wait := func() {
		for range 60 {
			w.load(time.Second, slow, speeds{2: 0})
			follower.Queued(w.clock)
		}
	}
	wait()
	w.want("before its turn", "1 [1 2]")
	follower.Served(w.clock)
	wait()
	w.want("after an answer that it has not stored", "1 [1]")
}

func TestScriptedNoHandoverToAFollowerThatStaysOnlyBecauseItIsNeeded(t *testing.T) {
	w := newLoadWorld(t, 2, 1, 2)
	w.log.end += 100 * slow
	w.load(40*time.Second, 0, speeds{2: slow})
	w.reassignTo(2, 1)
	w.commit(cluster.PreferLeaders{IDs: []model.ShardID{shard}})
	w.leader.Update(w.image(), w.clock)
	w.load(2*time.Minute, 0, speeds{2: slow})
	if lacks := w.log.end - w.leader.Follower(2).LogEnd; w.partition().Leader != 2 || lacks > 0 {
		t.Errorf("node %d leads, and node 2 lacked %d records", w.partition().Leader, lacks)
	}
}
